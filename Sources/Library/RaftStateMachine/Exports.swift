// State machines use types from RaftCore: bytes, their readers and writers, and the IDs of nodes and entries.
@_exported import RaftCore
