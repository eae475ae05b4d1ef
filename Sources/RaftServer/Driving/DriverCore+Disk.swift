import RaftCore
import RaftStore
import RaftTransport

// The store's tasks, their order, and the handling of their results.

/// The driver's record of the store's work.
struct DiskWork: Sendable {
  /// The pending work besides writes, in order.
  var waiting: [DiskWorkItem] = []
  /// The payload bytes applied since this process last took a snapshot or flushed the state.
  var bytesSinceSnapshot = 0
  /// Whether the store is writing a chunk of an incoming snapshot.
  var isReceiving = false
  /// Whether the result of that write no longer matters.
  var isReceptionOver = false
  /// Whether a snapshot is being taken.
  var isSaving = false
  /// The last entry that the snapshot is certain to reflect. The log must keep all entries after it.
  var savingFrom: LogIndex?
  /// The fingerprint of the last snapshot that consists of database files.
  var lastOfFiles: UInt64?
  /// Whether the state is being made durable.
  var isFlushing = false
  /// The start time of the last flush.
  var flushingSince = Ticks.zero
  /// The largest size of the data that was flushed since the store was last told that it has shrunk.
  var peakBytes = 0
  /// The time that applying the entries since the last flush took, in milliseconds.
  var applyMilliseconds = 0
  /// Whether applying waits until the planned flush has begun, because it took so long.
  var isFlushUrgent = false
  /// The start time of the current write; nil if there is none.
  var writingSince: Ticks?
  /// Whether other work comes before the next write. They take turns.
  var isWorksTurn = false
  /// The approximate memory used by state changes that aren't being written to disk yet, without ``partBytes``.
  var recentBytes = 0
  /// The size of the parts of large commands that wait for their last part, and that no flush covers. They cause no
  /// flush. Counter-example: a value of 64 MiB is written to the log, to the state as parts, and to the state again.
  var partBytes = 0
  /// At least the size of the other parts that wait.
  var flushedPartBytes = Int.max
  /// The entry after which the store's log begins; nil if the log in memory begins there too.
  var storeBase: LogIndex?
  /// The last entry whose effect is durable in the state; nil if the node doesn't store its state and starts
  /// from snapshots.
  var flushed: LogIndex?
  /// The newest snapshot in the store, either taken by this node or installed from a leader.
  var newest: Snapshot?
  /// The messages that wait for entries from the store, in order, and whether the store is reading some.
  var appends: [WaitingAppend] = []
  var isFetching = false
  /// The last entry that is stored with the backups; nil if the log isn't stored there.
  var backedUp: LogIndex?
  /// The situation in which the last plans were made.
  var plannedIn: DiskSituation?
  /// Whether the log may only be compacted up to a saved snapshot.
  let keepsLogBehindSnapshot: Bool

  static var flushMilliseconds: Int { 10_000 }
  /// The time between two flushes that only shorten the log. It's longer while a large command arrives.
  var patienceMilliseconds: Int { (partBytes > 0 ? 2 : 1) * Self.flushMilliseconds }

  /// Records the sizes of the state's recent changes, and of all parts that wait.
  mutating func note(changes: Int, parts: Int) {
    flushedPartBytes = min(flushedPartBytes, parts)
    partBytes = parts - flushedPartBytes
    recentBytes = max(changes - partBytes, 0)
  }

  /// Whether the data has become so much smaller that the store may have space to return.
  func hasShrunk(to bytes: Int) -> Bool { peakBytes - bytes >= max(peakBytes / 8, 4 << 20) }

  /// Records that all changes are being written to disk, and returns whether the data has shrunk.
  mutating func didSeal(dataBytes: Int) -> Bool {
    (flushedPartBytes, partBytes) = (flushedPartBytes + partBytes, 0)
    (recentBytes, applyMilliseconds, isFlushUrgent) = (0, 0, false)
    let isSmaller = hasShrunk(to: dataBytes)
    peakBytes = isSmaller ? dataBytes : max(peakBytes, dataBytes)
    return isSmaller
  }
}

/// The inputs that determine whether a snapshot is due and how far the log can be compacted.
struct DiskSituation: Hashable, Sendable {
  var base: LogIndex
  var applied: LogIndex
  var held: LogIndex
  var snapshot: LogIndex
  var flushed: LogIndex?
  var backedUp: LogIndex?
}

extension DriverCore {
  /// Returns whether there is any work for the store.
  ///
  /// All work is planned, even if there are entries to write. Counter-example: clients return faster than a
  /// sync takes, so there is always something to write. If writes came first, the state would never be
  /// flushed and the log never compacted.
  mutating func hasDiskTask() -> Bool {
    if disk.newest != nil { planWithdrawal() }
    let situation = DiskSituation(
      base: node.baseIndex, applied: lastApplied.index, held: node.compactableIndex,
      snapshot: disk.newest?.last.index ?? .zero,
      flushed: disk.flushed, backedUp: disk.backedUp)
    if situation != disk.plannedIn || node.wantsSnapshot || hasSpaceToReturn {
      disk.plannedIn = situation
      planSnapshot()
      planFlush()
      planCompaction()
      planStoreCompaction()
      unloadOldEntries()
    }
    return node.hasUnsavedChanges || !disk.waiting.isEmpty
  }

  /// Whether the next work item concerns the state, which must then be between two entries.
  var isStateNext: Bool {
    switch disk.waiting.first {
    case .flush, .save, .lend: true
    default: false
    }
  }

  /// Whether the state machine reflects entries that this node hasn't written yet. If so, its state must not
  /// be stored.
  ///
  /// Counter-example to storing it: the node crashes before it has written entry 9. Its state includes entry
  /// 9, but its log ends with entry 8.
  var isAheadOfDisk: Bool { lastApplied.index > node.durableIndex }

  /// Returns the next work item besides writes, or nil if there is none.
  mutating func takeWork() -> DiskWorkItem? {
    guard !disk.waiting.isEmpty else { return nil }
    let work = disk.waiting.removeFirst()
    if case .receive = work { disk.isReceiving = true }
    return work
  }

  /// Whether every member that may need a snapshot can use database files.
  var sendsFiles: Bool { node.configuration.members.allSatisfy { $0.store == .durable } }

  /// Handles a finished copy of the state's files, as of entry `last`.
  mutating func didCopy(_ files: SnapshotFolder, _ last: EntryID) {
    // In the meantime, a more recent snapshot may have replaced the log.
    guard node.term(at: last.index) == last.term, let configuration = node.configuration(at: last.index)
    else { return didNotSave() }
    disk.lastOfFiles = files.fingerprint
    disk.waiting.append(
      .keep(
        Snapshot(
          last: last, configuration: configuration, bytes: files.bytes, fingerprint: files.fingerprint),
        files))
  }

  /// Records that no snapshot is being taken.
  mutating func didNotSave() {
    disk.isSaving = false
    disk.savingFrom = nil
  }

  mutating func didSave(_ snapshot: Snapshot) {
    didNotSave()
    // In the meantime, a more recent snapshot may have replaced the log.
    if node.term(at: snapshot.last.index) == snapshot.last.term { offer(snapshot) }
  }

  /// Records that the state is durable up to `index`.
  mutating func didFlush(through index: LogIndex) {
    disk.isFlushing = false
    disk.flushed = max(disk.flushed ?? .zero, index)
  }

  mutating func didReceive(_ piece: InstallSnapshot, isSound: Bool) {
    disk.isReceiving = false
    let isOver = disk.isReceptionOver
    disk.isReceptionOver = false
    if isOver || didStoreForRepair(piece, isSound: isSound) { return }
    if isSound {
      node.didStoreChunk(fingerprint: piece.fingerprint, through: piece.end, into: &outputs)
    } else {
      node.didFailToStore(fingerprint: piece.fingerprint, into: &outputs)
    }
  }

  mutating func didPersist(_ proof: consuming DurableWrite) {
    disk.writingSince = nil
    node.didPersist(proof, into: &outputs)
  }

  private mutating func offer(_ snapshot: Snapshot) {
    disk.newest = snapshot
    node.didTakeSnapshot(snapshot, into: &outputs)
    disk.waiting.append(
      .retain(fingerprints: [snapshot.fingerprint] + node.snapshotsInUse.map(\.fingerprint)))
  }

  /// Handles a snapshot that has replaced the state machine.
  mutating func didInstall(_ snapshot: Snapshot, time: UInt64) {
    lastApplied = snapshot.last
    appliedTime = time
    keepUp(with: time)
    if disk.flushed != nil { disk.flushed = snapshot.last.index }
    (disk.peakBytes, disk.applyMilliseconds) = (machine.dataBytes, 0)
    (disk.partBytes, disk.flushedPartBytes, disk.storeBase) = (0, .max, nil)
    (applyingThrough, isApplyingOwn) = (nil, false)
    didSkipEntries(through: snapshot.last)
    offer(snapshot)
    effects.report(.snapshotInstalled(at: snapshot.last.index))
  }

  /// Schedules reads of the chunks that may be sent to peers now.
  mutating func sendPacedPieces() {
    while let piece = pacing.next(at: now.ticks) { disk.waiting.append(.read(piece)) }
  }

  /// Sends a chunk of a snapshot to a peer.
  mutating func send(_ message: Message, with bytes: Bytes?) {
    // The transfer may be over and the snapshot gone.
    guard !isWithdrawn, let bytes, let configuration = node.configuration(for: message) else { return }
    let boot = boot
    effects.write(to: message.to, .bulk) {
      MessageCodec.writeFrame(
        message, configuration: configuration, chunk: bytes, trafficClass: .bulk, boot: boot, into: &$0)
    }
  }

  /// Collects new chunks of incoming snapshots, and snapshots that are no longer needed. Call this after
  /// every input that can produce some, because only then is it known which bytes belong to a chunk.
  mutating func collectPieces(_ bytes: Bytes = []) {
    if outputs.chunks.count > piecesSeen { failRepair(Self.overtakenRepair) }
    for snapshot in outputs.discardedSnapshots[discardsSeen...] { discard(snapshot) }
    for piece in outputs.chunks[piecesSeen...] { disk.waiting.append(.receive(piece, bytes)) }
    discardsSeen = outputs.discardedSnapshots.count
    piecesSeen = outputs.chunks.count
  }

  /// Drops the pending chunks of a snapshot, and ignores the result of the one being stored. The same
  /// snapshot may start over before that result arrives.
  mutating func discard(_ snapshot: Snapshot) {
    disk.waiting.removeAll { work in
      if case .receive(let piece, _) = work { piece.fingerprint == snapshot.fingerprint } else { false }
    }
    if disk.isReceiving { disk.isReceptionOver = true }
    disk.waiting.append(.discard(fingerprint: snapshot.fingerprint))
  }

  // MARK: - Scheduling

  /// Deletes the newest snapshot when it is no longer useful, because it takes up space and the node doesn't
  /// start from it.
  private mutating func planWithdrawal() {
    guard let newest = disk.newest, disk.flushed != nil || !disk.keepsLogBehindSnapshot else { return }
    let isUnfit =
      newest.last.index < node.baseIndex || (newest.fingerprint == disk.lastOfFiles && !sendsFiles)
    let isWanted = node.wantsSnapshot || node.snapshotsInUse.contains(newest)
    guard isUnfit || !isWanted else { return }
    node.withdrawSnapshot()
    disk.newest = nil
    disk.waiting.append(.withdraw(fingerprint: newest.fingerprint))
  }

  /// Takes a snapshot if the log has grown enough since the last one, or if a peer is waiting for one.
  private mutating func planSnapshot() {
    guard !disk.isSaving, isSnapshotDue else { return }
    // The files contain only flushed state. Flush first if the last snapshot already includes all of that, or if the
    // log doesn't continue it.
    if let flushed = disk.flushed, sendsFiles,
      flushed <= disk.newest?.last.index ?? .zero || flushed < node.baseIndex
    {
      return beginFlush()
    }
    disk.isSaving = true
    disk.waiting.append(.save)
  }

  private var isSnapshotDue: Bool {
    let last = disk.newest?.last.index ?? .zero
    guard node.appliedIndex > last, lastApplied.index == node.appliedIndex else { return false }
    if node.wantsSnapshot, !isWithdrawn { return true }
    guard disk.keepsLogBehindSnapshot, disk.flushed == nil else { return false }
    return last.distance(to: node.appliedIndex) >= options.snapshotEntries
      || disk.bytesSinceSnapshot >= options.snapshotBytes
  }

  /// Flushes the state if the log has grown enough since the last flush, because that part must be reapplied
  /// after a crash. Also flushes if the unwritten changes have reached their memory limit.
  ///
  /// Age alone is no reason. Counter-example: a key expires tomorrow, so the leader proposes the time twice a second.
  /// A flush every ten seconds makes the database rewrite its files all day.
  private mutating func planFlush() {
    guard let flushed = disk.flushed,
      flushed.distance(to: lastApplied.index) >= options.snapshotEntries
        || disk.bytesSinceSnapshot - disk.partBytes >= options.snapshotBytes
        || disk.recentBytes >= options.stateBytes
        || isFlushOverdue(since: flushed) || hasSpaceToReturn || hasCostlyChanges
    else { return }
    beginFlush()
  }

  /// Whether the last flush is so old that a restart would take unnecessarily long. Until the next flush, the
  /// log can't be compacted, and a restart reads all of it.
  private func isFlushOverdue(since flushed: LogIndex) -> Bool {
    flushed.distance(to: lastApplied.index) / 4 >= max(options.retainedEntries, 1)
      && now.ticks >= disk.flushingSince + disk.patienceMilliseconds / options.tickMilliseconds
  }

  /// Whether much data was removed since the last flush, which is a few seconds ago. Counter-example to waiting for more
  /// changes: all data is deleted, the node falls idle, and its disk stays full.
  ///
  /// The getter is `mutating` because each turn calls it, and would otherwise copy the driver.
  private var hasSpaceToReturn: Bool {
    mutating get {
      disk.hasShrunk(to: machine.dataBytes) && disk.flushed != nil && !disk.isFlushing
        && now.ticks >= disk.flushingSince + DiskWork.flushMilliseconds / 5 / options.tickMilliseconds
    }
  }

  /// Whether a restart would need a second to apply the changes again. Counter-example to counting only entries and
  /// bytes: after 3,000 scripts of 10 ms, a restart takes half a minute.
  private var hasCostlyChanges: Bool { disk.applyMilliseconds >= 1_000 }

  private mutating func beginFlush() {
    guard let flushed = disk.flushed, !disk.isFlushing, lastApplied.index > flushed else { return }
    (disk.isFlushing, disk.isFlushUrgent) = (true, hasCostlyChanges)
    disk.flushingSince = now.ticks
    disk.bytesSinceSnapshot = 0
    disk.waiting.append(.flush)
  }

  /// The maximum number of entries and bytes to compact in one step. The bytes may be exceeded by one entry.
  private static var compactedEntriesMax: Int { 16_384 }
  private static var compactedBytesMax: UInt64 { 16 << 20 }
  /// The size of the longest log that a joining node replays from its start.
  private static var replayedBytesMax: UInt64 { 256 << 10 }

  /// Returns the last entry that neither a member nor the backups need.
  ///
  /// Backups hold back a limited part of the log, and less if it is all in memory. Counter-example to treating them
  /// like a member: the bucket is unreachable, and every node grows by a gigabyte.
  private mutating func lastUnneededIndex() -> LogIndex {
    guard let backedUp = disk.backedUp else { return node.compactableIndex }
    let start = max(backedUp, node.baseIndex)
    let (bytesMax, entriesMax): (UInt64, Int) = disk.flushed == nil ? (40 << 20, 100_000) : (.max, 300_000)
    let isWithin =
      start >= node.compactionIndex(keepingAppliedBytes: min(bytesMax, options.logBytesMax))
      && start.distance(to: node.appliedIndex) <= entriesMax
    return isWithin ? min(start, node.compactableIndex) : node.compactableIndex
  }

  /// Compacts the log as far as possible, if it is worthwhile.
  ///
  /// Up to a size limit, the log keeps all entries that a member still lacks, because sending entries costs
  /// less than sending a snapshot. Beyond the limit, a returning member receives the snapshot.
  private mutating func planCompaction() {
    let (base, applied) = (node.baseIndex, node.appliedIndex)
    let kept = UInt64(options.retainedEntries)
    let limit = lastUnneededIndex().rawValue
    var target = LogIndex(limit > kept ? limit - kept : 0)
    var isWorthwhile = base.distance(to: target) >= max(options.retainedEntries, 1)
    // Without its first entry, the log can't be replayed by a joining node, which gets a snapshot instead. That
    // takes a time in proportion to the data, whereas a few entries may have taken minutes to apply.
    if base == .zero, limit > 0, node.appliedBytes > Self.replayedBytesMax {
      (target, isWorthwhile) = (max(target, LogIndex(1)), true)
    }
    // The size limits also work in steps, of a half or an eighth.
    if node.appliedBytes > options.retainedBytesMax {
      target = max(
        target,
        min(LogIndex(limit), node.compactionIndex(keepingAppliedBytes: options.retainedBytesMax / 2)))
      isWorthwhile = true
    }
    if node.appliedBytes > options.logBytesMax {
      target = max(
        target, node.compactionIndex(keepingAppliedBytes: options.logBytesMax - options.logBytesMax / 8))
      isWorthwhile = true
    }
    if base.distance(to: applied) > options.logEntriesMax {
      let left = UInt64(options.logEntriesMax - options.logEntriesMax / 8)
      target = max(target, LogIndex(applied.rawValue - min(applied.rawValue, left)))
      isWorthwhile = true
    }
    // Keep the entries after a snapshot that is being taken. Without them, it couldn't be sent to any member.
    if let from = disk.savingFrom, node.appliedBytes <= options.logBytesMax { target = min(target, from) }
    if let flushed = disk.flushed {
      // Parts would otherwise be in memory twice. A snapshot needs the entries after the flushed state.
      if disk.partBytes == 0 || node.wantsSnapshot || disk.isSaving { target = min(target, flushed) }
    } else if disk.keepsLogBehindSnapshot {
      target = min(target, disk.newest?.last.index ?? .zero)
    }
    guard isWorthwhile, target > base else { return }
    // Compact in steps, because nothing can be written in the meantime. Counter-example: a member that was
    // away for hours is removed. Every node compacts a million entries at once, and acknowledges nothing
    // until that is done.
    target = min(
      target, base.advanced(by: Self.compactedEntriesMax),
      node.compactionIndex(
        keepingAppliedBytes: node.appliedBytes - min(node.appliedBytes, Self.compactedBytesMax)))
    guard target > base else { return }
    if node.compact(through: target) > base { disk.storeBase = disk.storeBase ?? base }
  }

  /// Lets the store's log follow the one in memory, but only as far as the state is flushed. Counter-example: the node
  /// crashes while a large command arrives, and neither its state nor its log has the first parts.
  private mutating func planStoreCompaction() {
    guard let storeBase = disk.storeBase else { return }
    let target = min(node.baseIndex, disk.flushed ?? node.baseIndex)
    guard target > storeBase else { return }
    disk.waiting.append(.compact(through: target))
    disk.storeBase = target < node.baseIndex ? target : nil
  }
}
