// Because of these exports, programs only need `import RaftReplica`.
@_exported import RaftClient
@_exported import RaftCore
@_exported import RaftStateMachine
@_exported import RaftTyped
