import Dispatch
import RaftBackup
import RaftCore
import RaftTransport

/// Stores the committed log in the place of the backups, one piece at a time.
///
/// The leader does this, and reports each piece to the cluster. All members retain the entries after the last report, so
/// the next leader continues without a gap. While the leader reports a failure, every member tries. Reports are
/// housekeeping, which never makes a piece due.
///
/// `@unchecked Sendable`: confined to the replica's loop.
final class LogUploader: @unchecked Sendable {
  /// The uploads to one place. Each place has its own, so that one which hangs doesn't hold up the next.
  ///
  /// `@unchecked Sendable`: `store` is confined to the queue, and `uploadingSince` to the loop.
  private final class Lane: @unchecked Sendable {
    let place: String
    let queue = DispatchQueue(label: "raftnode.backup.log")
    var store: (any BackupStore)?
    var uploadingSince: UInt64?

    init(place: String) { self.place = place }
  }

  /// The pause after a failure.
  private static var retryMilliseconds: UInt64 { 2_000 }
  /// The time that other members get to store the entries that the leader lacks.
  private static var handoverMilliseconds: UInt64 { 10_000 }
  /// The time after which an upload counts as failed, although it may still end.
  private static var uploadMillisecondsMax: UInt64 { 30_000 }

  private weak let replica: (any BackupSource)?
  private let loop: EventLoop
  private let tell: @Sendable (_ line: String, _ isFailure: Bool) -> Void
  private var lane = Lane(place: "")
  private var reportCount = 0
  private var waitsUntil: UInt64 = 0
  /// This node's last confirmed report, which a busy machine's summary may lack.
  private var confirmed: (span: UInt64, index: UInt64) = (0, 0)
  /// The entry up to which all unstored ones are housekeeping, or the time of the first that isn't.
  private var scan: (after: LogIndex, through: LogIndex, change: UInt64?) = (.zero, .zero, nil)
  private var lacking: (after: LogIndex, since: UInt64)?

  init(of replica: any BackupSource, tell: @escaping @Sendable (String, Bool) -> Void) {
    (self.replica, loop, self.tell) = (replica, replica.loop, tell)
  }

  /// Takes the next step, if one is due.
  func look(at state: BackupState) {
    guard let replica else { return }
    let (log, now) = (replica.appliedLog, loop.milliseconds)
    log.retainEntries(after: state.storedSpan.map { LogIndex($0.stored) })
    guard let span = state.storedSpan, let history = state.history,
      replica.isLeader || !history.failure.isEmpty,
      reportCount == 0, now >= waitsUntil, let range = log.readableRange,
      let cluster = replica.currentStatus.clusterID
    else { return }
    if lane.place != history.place { lane = Lane(place: history.place) }
    if let uploadingSince = lane.uploadingSince {
      if now >= uploadingSince + Self.uploadMillisecondsMax { fail(span, "the place does not answer") }
      return
    }
    guard span.cluster == cluster.rawValue else { return begin(history, in: range, of: cluster) }
    let stored = LogIndex(max(span.stored, confirmed.span == span.id ? confirmed.index : 0))
    guard stored >= range.lowerBound else {
      if lacking?.after != stored || !replica.isLeader { lacking = (stored, now) }
      if now >= (lacking?.since ?? now) + Self.handoverMilliseconds {
        return begin(history, in: range, of: cluster)
      }
      if history.failure.isEmpty { fail(span, "the leader no longer has entry \(stored.next)") }
      return
    }
    guard stored < range.upperBound else { return }
    let (last, isFull) = log.endOfPiece(after: stored)
    guard isFull || !history.failure.isEmpty || isDue(stored...range.upperBound, state, replica) else {
      return
    }
    lane.uploadingSince = now
    log.readEntries(after: stored, through: last) { [self, lane] entries in
      lane.queue.async { [self] in upload(entries, of: cluster, history, on: lane) }
    }
  }

  /// Returns whether a change has waited for half of the allowed time, or a backup has overtaken it.
  private func isDue(_ range: ClosedRange<LogIndex>, _ state: BackupState, _ replica: any BackupSource)
    -> Bool
  {
    if scan.after != range.lowerBound { scan = (range.lowerBound, range.lowerBound, nil) }
    if scan.change == nil {
      (scan.change, scan.through) = (replica.appliedLog.timeOfChange(after: scan.through), range.upperBound)
    }
    guard let change = scan.change else { return false }
    return replica.proposalTime >= change &+ UInt64(state.schedule?.logSeconds ?? 0) * 500
      || change <= state.run?.begin ?? state.success?.time ?? 0
  }

  /// Begins a span. The first one continues an earlier backup, if the log still reaches back to it.
  private func begin(_ history: BackupHistory, in range: ClosedRange<LogIndex>, of cluster: ClusterID) {
    guard replica?.isLeader == true else { return }
    var start = range.upperBound.rawValue
    if history.span.cluster == cluster.rawValue {
      tell("backup of the log: entries after \(history.span.stored) were dropped; a new span begins", true)
    } else if let backup = history.referenceHere, backup.name.hasPrefix("\(cluster)/"),
      range.contains(LogIndex(backup.index))
    {
      start = backup.index
    }
    report(.begin(span: history.span.id, cluster: cluster.rawValue, after: start))
  }

  /// Stores a piece. This runs on the queue.
  private func upload(
    _ entries: [Entry<Bytes>], of cluster: ClusterID, _ history: BackupHistory, on lane: Lane
  ) {
    var failure: String?
    do throws(BackupError) {
      if lane.store == nil { lane.store = try BackupAddress(lane.place).open() }
      if let store = lane.store { try LogPiece.put(entries, of: cluster, in: store) }
    } catch {
      (lane.store, failure) = (nil, error.description)
    }
    let (last, time) = (entries.last?.id.index, entries.last { $0.batchTime != nil }?.batchTime)
    loop.async { [self, failure] in
      lane.uploadingSince = nil
      if let failure { return fail(history.span, failure) }
      if let last { report(.stored(span: history.span.id, through: last.rawValue, time: time ?? 0)) }
    }
  }

  private func fail(_ span: BackupHistory.Span, _ reason: String) {
    waitsUntil = loop.milliseconds + Self.retryMilliseconds
    guard let replica, replica.isLeader, replica.latestBackups?.history?.failure == "" else { return }
    tell("backup of the log failed: \(reason)", true)
    report(.failed(span: span.id, reason: reason))
  }

  private func report(_ note: BackupNote) {
    guard let replica, !replica.isStopped else { return }
    reportCount += 1
    replica.changeBackups(BackupChange(note), within: 5_000) { [self] result in
      reportCount -= 1
      guard case .success = result else {
        waitsUntil = loop.milliseconds + Self.retryMilliseconds
        return
      }
      guard case .stored(let span, let index, _) = note else { return }
      confirmed = (span, index)
      loop.async { [self] in if let state = self.replica?.latestBackups { look(at: state) } }
    }
  }
}

extension Entry where Payload == Bytes {
  /// The time at which the leader appended the entry; nil if it isn't a batch.
  var batchTime: UInt64? {
    if case .payload(let payload) = content { (try? BatchReader(payload))?.time } else { nil }
  }
}
