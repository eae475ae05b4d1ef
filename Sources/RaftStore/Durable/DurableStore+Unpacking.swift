import RaftCore

// A stored state and a snapshot take each other's place. A directory has a snapshot instead of the state if it was restored without
// the code of its machine, or if its node has the store `log`.

extension LogBaseRecord {
  /// The value of ``state`` in a directory that was restored without the code of its machine.
  ///
  /// Counter-example to unpacking any snapshot: a machine has become a stored one, and has built its state from the log.
  /// The snapshot from before that change would replace the newer state.
  static var packedState: UInt64 { .max }
}

extension DurableStore {
  /// Returns whether the directory was restored without the code of its machine.
  package func isPacked() throws(StoreError) -> Bool {
    try LogBaseRecord.read(in: consensus)?.state == LogBaseRecord.packedState
  }

  /// Returns whether a start needs no stored state, because a snapshot or the whole log has everything.
  package func startsWithoutState() throws(StoreError) -> Bool {
    guard let base = try LogBaseRecord.read(in: consensus) else { return true }
    return base.state == 0 && (base.snapshot != nil || base.base.index == .zero)
  }

  /// Replaces the snapshot, if there is one, with a state. Call this before ``recover()``. After a crash, it starts over.
  ///
  /// - Parameter fill: Fills a ``newState()`` from the snapshot, flushes it and closes it.
  package mutating func unpack(_ fill: (Snapshot, inout Self) throws(StoreError) -> Void) throws(StoreError) {
    guard let states, try LogBaseRecord.read(in: consensus)?.snapshot != nil,
      let snapshot = try recover(isSparing: true)?.snapshot
    else { return }
    try states.removeAll(but: 0)
    try fill(snapshot, &self)
    (base.state, base.snapshot, base.generation) = (lastState, nil, 0)
    putBase()
    try commitBatch()
  }

  /// Replaces the state with a snapshot of it. Call this after ``recover()``. A crash leaves one or the other.
  ///
  /// - Parameters:
  ///   - write: Writes the snapshot. It returns nil if the state is empty.
  ///   - accept: Gets the snapshot, and a store to read it from. If it throws, the state stays.
  package mutating func pack(
    _ write: (SnapshotDraft) throws(StoreError) -> Snapshot?,
    accept: (Snapshot, Self) throws(StoreError) -> Void
  ) throws(StoreError) {
    try conversion.take()?.run()
    let draft = beginSnapshot()
    let snapshot = try write(draft)
    try change { stores throws(StoreError) in try stores.data.flush() }
    let former = base
    (base.state, base.snapshot, base.generation) = (0, snapshot, snapshot == nil ? 0 : draft.generation)
    do throws(StoreError) {
      if let snapshot { try accept(snapshot, self) }
    } catch {
      base = former
      try draft.discard()
      throw error
    }
    putBase()
    try commitBatch()
  }

  /// Removes all states. Call this only if the store ``startsWithoutState()``.
  package func removeStates() throws(StoreError) { try states?.removeAll(but: 0) }
}
