import RaftCore
import RaftStore

/// The part of a node that stores its log with the backups. Both calls end within a deadline, and on the replica's loop.
package protocol LogArchiver: AnyObject {
  /// Stores the applied entries that are not stored yet, because the node stops.
  func storeRestBeforeStop(then done: @escaping () -> Void)
  /// Does the same for a schedule that has just ended or moved.
  func storeRestOfFormerSchedule(then done: @escaping () -> Void)
}

/// The applied entries of a replica, for storing them with its backups. Use it on the replica's loop.
package protocol LogArchiveSource: AnyObject {
  var keeper: (any LogArchiver)? { get set }
  /// The entries after which the log can be read, up to the last applied one; nil unless the replica runs.
  var readableRange: ClosedRange<LogIndex>? { get }
  /// Keeps the entries after an index from being compacted, within limits.
  func retainEntries(after index: LogIndex?)
  /// Returns the time of the first entry after an index that isn't the cluster's own housekeeping; 0 if that entry
  /// shouldn't wait.
  func timeOfChange(after index: LogIndex) -> UInt64?
  /// Returns the last entry of the segment that begins after an index, and whether that segment is large enough.
  func endOfSegment(after index: LogIndex) -> (last: LogIndex, isFull: Bool)
  /// Reads entries. The handler gets none if the log no longer has all of them.
  func readEntries(
    after: LogIndex, through: LogIndex, then handler: @escaping @Sendable ([Entry<Bytes>]) -> Void)
}

/// The log archive's view of a replica's log.
///
/// `@unchecked Sendable`: confined to the replica's loop.
final class ReplicaLogArchiveSource: LogArchiveSource, @unchecked Sendable {
  /// The size from which an archived segment is full. It may have twice as much.
  private static var segmentBytes: UInt64 { 4 << 20 }
  /// The number of entries in a full segment. The clock of an idle cluster needs over two hours for them.
  private static var segmentEntries: Int { 16_384 }

  private let context: HostComponentContext
  private let disk: DiskQueue
  private let machine: any AnyMachineAdapter
  private let shutdown: ReplicaShutdown

  init(
    _ context: HostComponentContext, disk: DiskQueue, machine: any AnyMachineAdapter,
    shutdown: ReplicaShutdown
  ) {
    self.context = context
    self.disk = disk
    self.machine = machine
    self.shutdown = shutdown
  }

  var keeper: (any LogArchiver)? {
    get { shutdown.keeper }
    set { shutdown.keeper = newValue }
  }

  var readableRange: ClosedRange<LogIndex>? {
    guard let running = context.running else { return nil }
    let (base, applied) = running.driver.withNode { ($0.baseIndex, $0.appliedIndex) }
    return base <= applied ? base...applied : nil
  }

  func retainEntries(after index: LogIndex?) { context.running?.driver.retainEntries(after: index) }

  /// Retains entries from the start. Otherwise, a restarted node would compact its log while it reapplies it, before it
  /// knows the schedule.
  func retainEntries(for applier: any AnyApplier) {
    let state = machine.backups(in: applier)
    retainEntries(after: state?.storedSpan.map { LogIndex($0.stored) })
  }

  func timeOfChange(after index: LogIndex) -> UInt64? {
    guard let running = context.running, let applied = readableRange?.upperBound, index < applied else {
      return nil
    }
    // A new member may start from a snapshot, and be the only one left a few seconds later.
    if running.driver.withNode({ $0.configuration(at: applied)?.index }) ?? .zero > index { return 0 }
    guard let entries = running.driver.withNode({ $0.entries(after: index, through: applied) }) else {
      return 0
    }
    for entry in entries {
      guard case .payload(let payload) = entry.content, var batch = try? WriteBatchReader(payload) else {
        continue
      }
      while let operation = try? batch.next() {
        if operation.kind == .part || operation.kind == .timeOffset || operation.kind.isKeyed {
          return batch.time
        }
        if operation.kind == .command, !machine.isHousekeeping(operation.command) {
          return batch.time
        }
      }
    }
    return nil
  }

  func endOfSegment(after index: LogIndex) -> (last: LogIndex, isFull: Bool) {
    // If the log has dropped the next entry, the search below would never end.
    guard let running = context.running, let range = readableRange, index >= range.lowerBound else {
      return (index, false)
    }
    var last = range.upperBound
    var earlier = last
    var kept = Self.segmentBytes
    while case let next = running.driver.withNode({ $0.compactionIndex(keepingAppliedBytes: kept) }),
      next > index
    {
      last = earlier
      earlier = next
      kept += Self.segmentBytes
    }
    let limit = index.advanced(by: Self.segmentEntries)
    return (min(last, limit), kept > Self.segmentBytes || last >= limit)
  }

  func readEntries(
    after: LogIndex, through: LogIndex, then handler: @escaping @Sendable ([Entry<Bytes>]) -> Void
  ) {
    guard let running = context.running, !context.isStopped else { return handler([]) }
    // A restore then honors a skip, even if it ends before the decision.
    let skipped = running.driver.core.rescue.gate.skips.records.map(\.position)
    let handler: @Sendable ([Entry<Bytes>]) -> Void = { [handler] in handler($0.map { $0.skipping(skipped) })
    }
    let border = min(max(after, running.driver.withNode { $0.loadedBase }), through)
    let loaded = Array(running.driver.withNode { $0.entries(after: border, through: through) } ?? [])
    guard after < border else { return handler(loaded) }
    disk.use { store throws(StoreError) in
      try store.entries(after: after, through: border).map { Array($0) + loaded } ?? []
    } then: { [weak self] result in
      handler((try? result.get()) ?? [])
      if case .failure(let error) = result, let self, !context.isStopped { context.inputs?.fail(error) }
    }
  }
}
