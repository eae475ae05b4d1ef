// Because of these exports, programs only need `import RaftReplica`.
@_exported import RaftCore
@_exported import RaftStateMachine
