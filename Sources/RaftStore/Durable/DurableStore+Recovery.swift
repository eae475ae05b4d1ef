import RaftCore

// Recovery after a restart, and the checks on what it finds.

/// A store that can leave the commands of its log on the device when it recovers.
package protocol PayloadSkippingLogStore: LogStore, SnapshotStore {
  /// Like ``LogStore/recover()``. If `isSparing`, the entries come without their commands.
  mutating func recover(isSparing: Bool) throws(StoreError) -> RecoveredState<Bytes>?
}

extension DurableStore: PayloadSkippingLogStore {
  /// Reads the contents of both stores, and removes anything that a crash left unfinished.
  ///
  /// - Throws: ``StoreError/corrupt(_:)`` naming the damage. If a log has a hole, or ends before its own last
  ///   record says it should, this method throws instead of accepting a shorter log. The missing entries may
  ///   have been acknowledged (scenario 63).
  public mutating func recover() throws(StoreError) -> RecoveredState<Bytes>? {
    try recover(isSparing: false)
  }

  package mutating func recover(isSparing: Bool) throws(StoreError) -> RecoveredState<Bytes>? {
    guard let stored = try LogBaseRecord.read(in: consensus) else { return try recoverNothing() }
    base = stored
    guard let state = try HardStateRecord.read(in: consensus) else {
      throw .corrupt("the record of term and vote is missing")
    }
    writes = state.writes
    let entries = try readEntries(from: base.base.index.next, to: nil, withCommands: !isSparing)
    for (offset, entry) in entries.enumerated()
    where entry.id.index != base.base.index.advanced(by: offset + 1) {
      throw .corrupt("entry \(base.base.index.advanced(by: offset + 1)) is missing from the log")
    }
    lastIndex = base.base.index.advanced(by: entries.count)
    configurations = []
    for entry in entries { note(entry) }
    guard lastIndex == state.lastIndex else {
      throw .corrupt("the log ends at entry \(lastIndex), and was written through entry \(state.lastIndex)")
    }
    let applied = base.snapshot?.last.index ?? .zero
    commitIndex = max(state.commitIndex, applied)
    isBootstrapped = true
    hardState = state.hardState
    // Everything is checked before anything is removed, because a snapshot under a damaged key looks like a
    // stray one.
    if let snapshot = base.snapshot { try verify(snapshot) }
    try removeStrayChunks()
    // Opening a volume syncs its log, and the node may now acknowledge a write whose sync was never counted.
    synced?.note(writes)
    var recovered = RecoveredState(
      hardState: state.hardState, base: base.base, baseConfiguration: base.baseConfiguration,
      entries: entries, commitIndex: commitIndex, appliedIndex: applied, snapshot: base.snapshot)
    recovered.mayLackEntries = unsynced?.hasLostWrites ?? false
    if isSparing { recovered.unloadedIndex = lastIndex }
    return recovered
  }

  /// Handles a store without a log. In that case, nothing else may be in it either.
  private mutating func recoverNothing() throws(StoreError) -> RecoveredState<Bytes>? {
    var isEmpty = try consensus.get(ReplicaRecordKeys.state) == nil
    try consensus.scan(from: ReplicaRecordKeys.entry(.zero), to: ReplicaRecordKeys.entriesEnd) { _, _ in
      isEmpty = false
      return false
    }
    guard isEmpty else { throw .corrupt("the record of the log's first index is missing") }
    // Chunks are stored only after the log has been created durably. If there are chunks, a log has been
    // lost.
    try data.scan(from: ReplicaRecordKeys.piece(generation: 0, offset: 0), to: ReplicaRecordKeys.chunksEnd) {
      _, _ in
      isEmpty = false
      return false
    }
    guard isEmpty else { throw .corrupt("the data directory has a snapshot, but its Raft log is missing") }
    return nil
  }

  func readEntries(from lower: LogIndex, to upper: LogIndex?, withCommands: Bool = true) throws(StoreError)
    -> [Entry<Bytes>]
  {
    var entries: [Entry<Bytes>] = []
    var fault: StoreError?
    try consensus.scan(
      from: ReplicaRecordKeys.entry(lower),
      to: upper.map(ReplicaRecordKeys.entry) ?? ReplicaRecordKeys.entriesEnd
    ) { key, record in
      do throws(StoreError) {
        let name = ReplicaRecordKeys.index(of: key).map { "entry \($0)" } ?? "the key of an entry"
        var entry = try ChecksummedValueFormat.read(key, record, name) { reader throws(MalformedBytes) in
          try Entry<Bytes>(from: &reader)
        }
        guard entry.id.index == ReplicaRecordKeys.index(of: key) else {
          throw .corrupt("\(name) holds entry \(entry.id)")
        }
        if !withCommands, case .payload = entry.content { entry.content = .empty }
        entries.append(entry)
        return true
      } catch {
        fault = error
        return false
      }
    }
    if let fault { throw fault }
    return entries
  }
}
