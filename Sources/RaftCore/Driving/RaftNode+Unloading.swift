// Support for a driver that reads old entries from its store, so that neither a member that is away nor a long
// replay costs memory.

extension RaftNode {
  /// The index after which the node has its entries in memory. Of the retained ones up to there, it knows only the terms
  /// and sizes. After a restart, it may be beyond the applied index.
  @inlinable package var loadedBase: LogIndex { tail.base }

  /// The size of the entries that are in memory, in bytes.
  package var loadedBytes: UInt64 { engine.log.bytes(after: tail.base, through: engine.log.lastIndex) }

  /// Frees the entries through `index`, as far as they are applied and durable. They stay in the log, so messages still
  /// name them.
  @specialized(where Payload == Bytes)
  package mutating func unload(through index: LogIndex) {
    tail.trim(through: min(index, appliedIndex, durableIndex))
  }
}
