import RaftReplica

/// A replica of the key-value store.
public typealias KeyValueReplica = Replica<KeyValueMachine>
