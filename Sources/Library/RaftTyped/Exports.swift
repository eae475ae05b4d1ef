// Typed machines use the context of a command, and the errors of a replica.
@_exported import RaftStateMachine
