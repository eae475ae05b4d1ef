// Because of these exports, programs only need `import RaftServer`.
@_exported import RaftCore
@_exported import RaftReplica
