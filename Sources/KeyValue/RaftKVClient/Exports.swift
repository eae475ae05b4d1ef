// The store's interface has types from these modules.
@_exported import RaftJSON
@_exported import RaftKVMachine
@_exported import RaftReplica
