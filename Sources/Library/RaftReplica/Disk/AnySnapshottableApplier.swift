import RaftCore
import RaftStore

/// An ``Applier`` as the store's tasks see it, whatever its state machine is.
///
/// Counter-example to tasks that name the machine's type: each write to the log asks the runtime for their layout.
package protocol AnySnapshottableApplier: Sendable {
  /// Whether the state machine keeps its state in the node's store.
  var keepsState: Bool { get }

  /// Writes a snapshot of this applier, which must be frozen.
  ///
  /// - Throws: `StoreError` if the snapshot can't be written or the state can't be read.
  func write(to draft: SnapshotDraft, _ configuration: IndexedConfiguration, reading view: MachineStateView?)
    throws(StoreError) -> Snapshot

  /// Returns the applier of a received snapshot. Call this on an applier in its initial state. It reads the whole
  /// snapshot, because one that this version can't read must not replace anything.
  func loading(_ snapshot: Snapshot, from store: inout some LogStore & SnapshotStore) throws(StoreError)
    -> Self
}

extension Applier: AnySnapshottableApplier {
  package var keepsState: Bool { state != nil }

  /// Returns the applier that a replica starts with. It comes from the replica's own state if there is one,
  /// otherwise from the snapshot in the store, and otherwise it is empty.
  ///
  /// - Parameters:
  ///   - blank: An applier in its initial state.
  ///   - recovered: The state recovered from the store. Its applied index is updated.
  ///   - store: The store, after recovery.
  ///   - committedBytesMax: The size of the committed entries that are loaded for the replay. Earlier ones stay in the store.
  ///   - memory: The check for a state in memory; nil if the replica doesn't depend on the real process.
  /// - Throws: `StoreError` if the state or the snapshot can't be read, doesn't match the log, or doesn't fit.
  package static func starting(
    from blank: Applier, _ recovered: inout RecoveredState<Bytes>?,
    in store: inout some LogStore & SnapshotStore, committedBytesMax: Int = 1 << 20,
    memory: StartupMemoryCheck? = nil
  ) throws(StoreError) -> Applier {
    var applier = blank
    if blank.traits.canKeepState, let state = try store.openState() {
      try applier.keep(in: state)
      try applier.checkFit(recovered)
      recovered?.appliedIndex = applier.last.index
    } else if let snapshot = recovered?.snapshot {
      try applier.restore(snapshot, from: store, memory)
    }
    try recovered?.loadUnapplied(
      from: &store, committedBytesMax: committedBytesMax, applier.keepsState ? nil : memory)
    return applier
  }

  package func loading(_ snapshot: Snapshot, from store: inout some LogStore & SnapshotStore)
    throws(StoreError) -> Applier
  {
    var applier = self
    if traits.canKeepState, let state = try store.receivedState(snapshot) {
      try applier.keep(in: state)
      guard applier.last == snapshot.last else {
        throw .corrupt(
          "the files of a snapshot that ends at entry \(snapshot.last) hold the state as of entry \(applier.last)"
        )
      }
      return applier
    }
    if traits.canKeepState, let state = try store.newState() {
      try applier.keep(in: state)
    }
    try applier.restore(snapshot, from: store)
    applier.commit()
    applier.prepareFlush()
    if let failure = applier.failure { throw failure }
    try applier.state?.flush()
    return applier
  }

  package mutating func prepareFlush() {
    if state?.needsLateChanges == true { hosted.prepareFlush() }
  }

  /// Checks that the log continues from the state. If the log ends earlier, it has lost synced entries. If it
  /// begins later, it was compacted too far, or the state belongs to another log.
  private func checkFit(_ recovered: RecoveredState<Bytes>?) throws(StoreError) {
    guard let recovered else {
      guard last == .zero else {
        throw misfit("the data directory has a state, but its Raft log is missing")
      }
      return
    }
    let end = recovered.entries.last?.id ?? recovered.base
    guard last.index >= recovered.base.index, last.index <= end.index else {
      throw misfit(
        "the state ends at entry \(last), but the log begins after entry \(recovered.base), and ends at \(end)"
      )
    }
    let offset = recovered.base.index.distance(to: last.index)
    let here = offset == 0 ? recovered.base : recovered.entries[offset - 1].id
    guard here == last else {
      throw misfit("the state ends at entry \(last), but the log has entry \(here) at that index")
    }
  }

  private func misfit(_ reason: String) -> StoreError {
    let files =
      state?.folder.map { "the state machine's files in \($0.place.path)" } ?? "the files of the state"
    let cause = last == .zero ? "were deleted or emptied" : "do not belong to this log"
    return .corrupt("\(files) \(cause): \(reason). \(MachineFileIdentityCheck.adviceOnFiles)")
  }

  /// Restores a snapshot from a store. Call this on an applier in its initial state.
  mutating func restore(
    _ snapshot: Snapshot, from store: some SnapshotStore, _ memory: StartupMemoryCheck? = nil
  ) throws(StoreError) {
    let state = state
    let source = SnapshotChunkReader(snapshot) { offset, count throws(StoreError) in
      // The chunks can be written early because nothing uses them before the progress record exists, which is
      // written last.
      state?.spillIfFull()
      (store as? MemoryLogStore)?.discardInstalled(fingerprint: snapshot.fingerprint, upTo: offset)
      return try store.read(fingerprint: snapshot.fingerprint, offset: offset, count: count)
    }
    if let memory {
      source.expectRoom = { remaining, blockBytes throws(StoreError) in
        try memory.expectRoom(remaining: remaining + memory.logBytes, blockBytes: blockBytes)
      }
    }
    var reader = SnapshotReader(source)
    do throws(MalformedBytes) {
      try restore(from: &reader, last: snapshot.last)
    } catch {
      throw source.failure ?? failure ?? levelFailure
        ?? .corrupt("the snapshot that ends at entry \(snapshot.last) cannot be read: \(error)")
    }
  }

  package func write(
    to draft: SnapshotDraft, _ configuration: IndexedConfiguration, reading view: MachineStateView?
  ) throws(StoreError) -> Snapshot {
    let outlet = SnapshotSink(draft)
    var writer = SnapshotWriter(to: outlet)
    snapshot(into: &writer)
    writer.finish()
    if let failure = view?.failure ?? outlet.failure { throw failure }
    return Snapshot(
      last: last, configuration: configuration, bytes: draft.bytes, fingerprint: draft.fingerprint)
  }
}

extension RecoveredState<Bytes> {
  /// Reads the commands that a sparing recovery has left in the store, and that must be in memory. The driver fetches the
  /// others when it applies them. Those are all committed, so no leader can replace them.
  ///
  /// Counter-example to reading all: a node is killed twice while it takes a snapshot, so its log has three times the size
  /// of its data. It restarts within the memory that it has always needed, and is killed at each attempt.
  fileprivate mutating func loadUnapplied(
    from store: inout some LogStore, committedBytesMax: Int, _ memory: StartupMemoryCheck?
  ) throws(StoreError) {
    let (start, end) = (base.index, unloadedIndex)
    guard start <= appliedIndex, appliedIndex < end else { return }
    func position(_ index: LogIndex) -> Int { start.distance(to: index) - 1 }
    var keptBytes = 0
    unloadedIndex = min(max(commitIndex, appliedIndex), end)
    while unloadedIndex > appliedIndex {
      keptBytes += Int(entries[position(unloadedIndex)].bytes)
      guard keptBytes <= committedBytesMax else { break }
      unloadedIndex = unloadedIndex.previous
    }
    var through = appliedIndex
    while through < end {
      let after = through
      var bytes = 0
      while through < end, bytes < StartupMemoryCheck.portionBytes {
        through = through.next
        bytes += Int(entries[position(through)].bytes)
      }
      if let memory { try memory.expectRoom(remaining: memory.logBytes, blockBytes: 2 * bytes) }
      guard let portion = try store.entries(after: after, through: through) else {
        throw .corrupt("the entries after \(after) are missing from the log")
      }
      for entry in portion where entry.id.index > unloadedIndex || entry.mattersBeforeApplying {
        entries[position(entry.id.index)] = entry
      }
    }
  }
}

extension Entry where Payload == Bytes {
  /// Whether a starting driver must know it: it decides about an earlier command, or corrects the time.
  fileprivate var mattersBeforeApplying: Bool {
    guard case .payload(let payload) = content, var batch = try? WriteBatchReader(payload) else {
      return false
    }
    while let operation = try? batch.next() {
      if operation.kind == .timeOffset { return true }
    }
    return CommandDecision(in: self) != nil
  }
}
