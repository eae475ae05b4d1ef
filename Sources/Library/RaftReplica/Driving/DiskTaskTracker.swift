import RaftCore

/// The driver's record of the store's work.
struct DiskTaskTracker: Sendable {
  /// The pending work besides writes, in order.
  var waiting: [DiskWorkItem] = []
  /// The payload bytes applied since this process last took a snapshot or flushed the state.
  var bytesSinceSnapshot = 0
  /// Whether the store is writing a chunk of an incoming snapshot.
  private var isReceiving = false
  /// Whether the result of that write no longer matters.
  private var isReceptionOver = false
  /// The earliest time for the next warning about a discarded snapshot.
  var nextDiscardWarning = Ticks.zero
  /// Whether a snapshot is being taken.
  var isSaving = false
  /// The snapshots that haven't fitted into memory, or on the disk.
  var saving = SnapshotBackoff()
  var receiving = SnapshotBackoff()
  /// Whether the disk had no room for the node's last snapshot, and for the last one that it has discarded while receiving it.
  var lacksRoomToSave = false
  var lacksRoomToReceive = false
  /// The last applied entry when a received one was last discarded.
  var appliedAtDiscard = LogIndex.zero
  /// The last entry that the snapshot is certain to reflect. The log must keep all entries after it.
  var savingFrom: LogIndex?
  /// The fingerprint of the last snapshot that consists of database files.
  var lastOfFiles: UInt64?
  /// Whether the state is being made durable.
  var isFlushing = false
  /// The start time of the last flush.
  var flushingSince = Ticks.zero
  /// The time of the last finished flush if it took seconds, as it does when compactions are behind; otherwise 0.
  var slowFlushTicks = 0
  /// See ``FlushPacing/lead(ofMemberAt:)``.
  var flushLead = 0
  /// The largest size of the data that was flushed since the store was last told that it has shrunk. Without a stored state,
  /// it is the size at the last snapshot.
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
  private(set) var recentBytes = 0
  /// The same for the changes that are being written.
  var sealedBytes = 0
  /// The number of records in the recent changes.
  var recentRecords = 0
  /// The size of the parts of large commands that wait for their last part, and that no flush covers. They cause no
  /// flush. Counter-example: a value of 64 MiB is written to the log, to the state as parts, and to the state again.
  private(set) var partBytes = 0
  /// At least the size of the other parts that wait.
  private var flushedPartBytes = Int.max
  /// The last entry whose effect is durable in the state; nil if the node doesn't store its state and starts
  /// from snapshots.
  var flushed: LogIndex?
  /// The newest snapshot in the store, either taken by this node or installed from a leader.
  var newest: Snapshot?
  /// Whether peers no longer get that snapshot, which the node only keeps for its own restart.
  var isNewestOutdated = false
  /// The messages that wait for entries from the store, in order, and whether the store is reading some.
  var appends: [AppendAwaitingEntries] = []
  var isFetching = false
  /// The portion of the log that a replay has fetched, until all of it is applied.
  var replayed: ArraySlice<Entry<Bytes>> = []
  /// The situation in which the last plans were made.
  var plannedIn: CompactionInputs?
  /// Whether the log may only be compacted up to a saved snapshot.
  let keepsLogBehindSnapshot: Bool

  init(newest: Snapshot?, keepsLogBehindSnapshot: Bool) {
    (self.newest, self.keepsLogBehindSnapshot) = (newest, keepsLogBehindSnapshot)
  }

  /// Whether a restart begins with ``newest``, and replays the log after it.
  var startsFromSnapshots: Bool { keepsLogBehindSnapshot && flushed == nil }

  /// Whether the log grows until a dropped snapshot is made up for. The attempt has reset the counts that made it due.
  var owesSnapshot: Bool { lacksRoomToSave && startsFromSnapshots }

  static var flushMilliseconds: Int { 10_000 }
  /// The time between two flushes that only shorten the log. It's longer while a large command arrives.
  var timeoutMilliseconds: Int { (partBytes > 0 ? 2 : 1) * Self.flushMilliseconds }

  /// Returns the next work item besides writes, or nil if there is none.
  mutating func takeWork() -> DiskWorkItem? {
    guard !waiting.isEmpty else { return nil }
    let work = waiting.removeFirst()
    if case .receive = work { isReceiving = true }
    return work
  }

  /// Drops the pending chunks of a snapshot, and ignores the result of the one being stored. The same
  /// snapshot may start over before that result arrives.
  mutating func discard(_ snapshot: Snapshot) {
    waiting.removeAll { work in
      if case .receive(let piece, _) = work { piece.fingerprint == snapshot.fingerprint } else { false }
    }
    if isReceiving { isReceptionOver = true }
    waiting.append(.discard(fingerprint: snapshot.fingerprint))
  }

  /// Records that a chunk is stored, and returns whether that still matters.
  mutating func endReception() -> Bool {
    isReceiving = false
    return !exchange(&isReceptionOver, with: false)
  }

  /// Records that a node without a stored state takes a snapshot.
  mutating func didBeginSnapshot(dataBytes: Int) {
    (bytesSinceSnapshot, applyMilliseconds, peakBytes) = (0, 0, dataBytes)
  }

  /// Records that no snapshot is being taken.
  mutating func didNotSave() { (isSaving, savingFrom) = (false, nil) }

  /// Records that a snapshot has replaced the state.
  mutating func didInstall(through index: LogIndex, dataBytes: Int) {
    if flushed != nil { flushed = index } else { bytesSinceSnapshot = 0 }
    (peakBytes, applyMilliseconds, partBytes, flushedPartBytes) = (dataBytes, 0, 0, .max)
    replayed = []
  }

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
    sealedBytes = recentBytes
    (recentBytes, recentRecords, applyMilliseconds, isFlushUrgent) = (0, 0, 0, false)
    let isSmaller = hasShrunk(to: dataBytes)
    peakBytes = isSmaller ? dataBytes : max(peakBytes, dataBytes)
    return isSmaller
  }
}

/// The inputs that determine whether a snapshot is due and how far the log can be compacted.
struct CompactionInputs: Hashable, Sendable {
  var base: LogIndex
  var applied: LogIndex
  var held: LogIndex
  var snapshot: LogIndex
  var flushed: LogIndex?
  var backedUp: LogIndex?
}
