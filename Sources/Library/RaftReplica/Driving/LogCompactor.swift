import RaftCore

/// The rules by which the log is compacted, first in memory and then in the store.
struct LogCompactor: Sendable {
  /// The maximum number of entries and bytes to compact in one step. The bytes may be exceeded by one entry.
  private static var compactedEntriesMax: Int { 16_384 }
  private static var compactedBytesMax: UInt64 { 16 << 20 }
  /// The size of the longest log that a joining node replays from its start.
  private static var replayedBytesMax: UInt64 { 256 << 10 }
  /// The most that an in-memory log keeps for the archive.
  private static var unarchivedBytesMax: UInt64 { 40 << 20 }

  private let retainedEntries: Int
  private let retainedBytesMax: UInt64
  private let logEntriesMax: Int
  private let logBytesMax: UInt64
  /// The entry after which the store's log begins; nil if the log in memory begins there too.
  private var storeBase: LogIndex?
  /// The last entry that is stored with the backups; nil if the log isn't stored there.
  var backedUp: LogIndex?
  /// The last entry that must go even if a member lacks it.
  var unwantedThrough = LogIndex.zero
  /// Whether the replica has started from a stored state.
  private let hasResumed: Bool
  private let isLogStore: Bool

  init(_ options: ReplicaOptions, hasResumed: Bool) {
    (self.hasResumed, isLogStore) = (hasResumed, options.isLogStore)
    (retainedEntries, retainedBytesMax) = (options.retainedEntries, options.retainedBytesMax)
    (logEntriesMax, logBytesMax) = (options.logEntriesMax, options.logBytesMax)
  }

  mutating func didReplaceLog() { storeBase = nil }

  /// Returns the last entry that neither a member nor the backups need.
  ///
  /// Backups hold back a limited part of the log, and less if it is all in memory. Counter-example to treating them
  /// like a member: the bucket is unreachable, and every node grows by a gigabyte.
  private func lastUnneededIndex(of node: inout RaftNode<Bytes>, isInMemory: Bool) -> LogIndex {
    guard let backedUp else { return node.compactableIndex }
    let start = max(backedUp, node.baseIndex)
    let (bytesMax, entriesMax): (UInt64, Int) =
      isInMemory ? (Self.unarchivedBytesMax, 100_000) : (.max, 300_000)
    let isWithin =
      start >= node.compactionIndex(keepingAppliedBytes: min(bytesMax, logBytesMax))
      && start.distance(to: node.appliedIndex) <= entriesMax
    return isWithin ? min(start, node.compactableIndex) : node.compactableIndex
  }

  /// Returns the end of the part of the log that ``compactMemory(_:_:)`` would drop after a snapshot of all applied entries.
  func lastIndexToDropAtStop(of node: inout RaftNode<Bytes>) -> LogIndex {
    let limit = lastUnneededIndex(of: &node, isInMemory: false)
    return max(
      LogIndex(limit.rawValue - min(limit.rawValue, UInt64(retainedEntries))),
      min(limit, node.compactionIndex(keepingAppliedBytes: retainedBytesMax / 2)),
      node.compactionIndex(keepingAppliedBytes: logBytesMax))
  }

  /// Compacts the log as far as possible, if it is worthwhile.
  ///
  /// Up to a size limit, the log keeps all entries that a member still lacks, because sending entries costs
  /// less than sending a snapshot. Beyond the limit, a returning member receives the snapshot.
  mutating func compactMemory(_ node: inout RaftNode<Bytes>, _ disk: inout DiskTaskTracker) {
    let (base, applied) = (node.baseIndex, node.appliedIndex)
    let kept = UInt64(retainedEntries)
    let limit = lastUnneededIndex(of: &node, isInMemory: disk.flushed == nil && !isLogStore).rawValue
    var target = LogIndex(limit > kept ? limit - kept : 0)
    var isWorthwhile = base.distance(to: target) >= max(retainedEntries, 1)
    // Without its first entry, the log can't be replayed by a joining node, which gets a snapshot instead. That
    // takes a time in proportion to the data, whereas a few entries may have taken minutes to apply.
    if base == .zero, limit > 0, node.appliedBytes > Self.replayedBytesMax {
      (target, isWorthwhile) = (max(target, LogIndex(1)), true)
    }
    if base < unwantedThrough { (target, isWorthwhile) = (max(target, min(unwantedThrough, applied)), true) }
    // The size limits also work in steps, of a half or an eighth.
    if node.appliedBytes > retainedBytesMax {
      target = max(
        target, min(LogIndex(limit), node.compactionIndex(keepingAppliedBytes: retainedBytesMax / 2)))
      isWorthwhile = true
    }
    if node.appliedBytes > logBytesMax {
      target = max(target, node.compactionIndex(keepingAppliedBytes: logBytesMax - logBytesMax / 8))
      isWorthwhile = true
    }
    if base.distance(to: applied) > logEntriesMax {
      let left = UInt64(logEntriesMax - logEntriesMax / 8)
      target = max(target, LogIndex(applied.rawValue - min(applied.rawValue, left)))
      isWorthwhile = true
    }
    // Keep the entries after a snapshot that is being taken. Without them, it couldn't be sent to any member.
    if let from = disk.savingFrom, node.appliedBytes <= logBytesMax { target = min(target, from) }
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
    if node.compact(through: target) > base { storeBase = storeBase ?? base }
  }

  /// Compacts the first entry in memory, so that a joining node gets a snapshot instead of replaying the whole log. It waits
  /// until all members have that entry. Otherwise, one that starts a moment later would miss the first commands in `changes()`.
  ///
  /// After a restart, it doesn't wait. Otherwise, one lost member would let a new one replay the log under a changed `apply`.
  mutating func compactFirstEntry(_ node: inout RaftNode<Bytes>) {
    let ready = hasResumed ? node.appliedIndex : node.compactableIndex
    guard backedUp != .zero, ready > .zero, node.compact(through: LogIndex(1)) > .zero
    else { return }
    storeBase = storeBase ?? .zero
  }

  /// Compacts all but the usual number of bytes, even if a member or its snapshot needs them. The archive keeps its share.
  mutating func compactBacklog(_ node: inout RaftNode<Bytes>) {
    let base = node.baseIndex
    let archived = max(
      backedUp ?? node.appliedIndex, node.compactionIndex(keepingAppliedBytes: Self.unarchivedBytesMax))
    let target = min(
      node.compactionIndex(keepingAppliedBytes: retainedBytesMax), archived,
      base.advanced(by: Self.compactedEntriesMax))
    if target > base, node.compact(through: target) > base { storeBase = storeBase ?? base }
  }

  /// Lets the store's log follow the one in memory, but only as far as the state is flushed. Counter-example: the node
  /// crashes while a large command arrives, and neither its state nor its log has the first parts.
  mutating func compactStore(_ node: inout RaftNode<Bytes>, _ disk: inout DiskTaskTracker) {
    guard let storeBase else { return }
    let target = min(node.baseIndex, disk.flushed ?? node.baseIndex)
    guard target > storeBase else { return }
    if disk.startsFromSnapshots, target > disk.newest?.last.index ?? .zero { return }
    disk.waiting.append(.compact(through: target))
    self.storeBase = target < node.baseIndex ? target : nil
  }
}
