import RaftCore

// A directory that was restored without the code of its machine. It has a snapshot in place of the machine's stored state.

extension LogBaseRecord {
  /// The value of ``state`` in such a directory.
  ///
  /// Counter-example to unpacking any snapshot: a machine has become a stored one, and has built its state from the log.
  /// The snapshot from before that change would replace the newer state.
  static var packedState: UInt64 { .max }
}

extension DurableStore {
  /// In such a directory, replaces the snapshot with a state. Call this before ``recover()``. After a crash, it starts over.
  ///
  /// - Parameter fill: Fills a ``newState()`` from the snapshot, flushes it and closes it.
  package mutating func unpack(_ fill: (Snapshot, inout Self) throws(StoreError) -> Void) throws(StoreError) {
    guard let states, try LogBaseRecord.read(in: consensus)?.state == LogBaseRecord.packedState,
      let snapshot = try recover()?.snapshot
    else { return }
    try states.removeAll(but: 0)
    try fill(snapshot, &self)
    (base.state, base.snapshot, base.generation) = (lastState, nil, 0)
    putBase()
    try commitBatch()
  }
}
