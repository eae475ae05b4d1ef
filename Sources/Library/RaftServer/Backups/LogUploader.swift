import RaftBackup
import RaftCore
import RaftTransport

/// Stores the committed log in the place of the backups, one segment at a time.
///
/// The leader does this, and reports each segment to the cluster. All members retain the entries after the last report, so
/// the next leader continues without a gap. While the leader reports a failure, every member tries. Reports are
/// housekeeping, which never makes a segment due.
///
/// `@unchecked Sendable`: confined to the replica's loop.
final class LogUploader: @unchecked Sendable {
  /// The pause after a failure.
  private static var retryMilliseconds: UInt64 { 2_000 }
  /// The time that other members get to store the entries that the leader lacks.
  private static var handoverMilliseconds: UInt64 { 10_000 }
  /// The time after which an upload counts as failed, although it may still end.
  private static var uploadMillisecondsMax: UInt64 { 30_000 }

  private weak let replica: (any BackupSource)?
  private let loop: EventLoop
  private let tell: @Sendable (_ line: String, _ isFailure: Bool) -> Void
  private var lane: ArchiveUploadQueue
  /// The state at the last look.
  private var known = BackupState()
  private var rests: [FinalArchiveUploader] = []
  /// The callers that wait for the rests, and the timer that serves them.
  private var waiters: [(deadline: UInt64, done: () -> Void)] = []
  private var timer: LoopTimer?
  private var isStopping = false
  private var reportCount = 0
  private var waitsUntil: UInt64 = 0
  /// This node's last confirmed report, which a busy machine's summary may lack.
  private var confirmed: (span: UInt64, index: UInt64) = (0, 0)
  /// The entry up to which all unstored ones are housekeeping, or the time of the first that isn't.
  private var scan: (after: LogIndex, through: LogIndex, change: UInt64?) = (.zero, .zero, nil)
  private var lacking: (after: LogIndex, since: UInt64)?

  init(of replica: any BackupSource, tell: @escaping @Sendable (String, Bool) -> Void) {
    (self.replica, loop, self.tell) = (replica, replica.loop, tell)
    lane = ArchiveUploadQueue(place: "", beside: loop)
  }

  /// Takes the next step, if one is due.
  func look(at state: BackupState) {
    guard let replica else { return }
    let (log, now) = (replica.appliedLog, loop.milliseconds)
    follow(state, replica)
    guard !isStopping, let span = state.storedSpan, let history = state.history,
      replica.isLeader || !history.failure.isEmpty,
      reportCount == 0, now >= waitsUntil, let range = log.readableRange,
      case let status = replica.currentStatus, !status.isFenced, let cluster = status.clusterID
    else { return }
    if let uploadingSince = lane.uploadingSince {
      if now >= uploadingSince + Self.uploadMillisecondsMax { fail(span, "the destination does not answer") }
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
    let isUrgent = log.endOfSegment(after: stored).isFull || state.hasBackup(beyond: stored)
    guard isUrgent || !history.failure.isEmpty || isDue(stored...range.upperBound, state, replica) else {
      return
    }
    lane.upload(after: stored, of: span, from: replica) { [self] result in
      switch result {
      case .success(let note): report(note)
      case .failure(let error): fail(span, error.description)
      }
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
  private func begin(
    _ history: ArchiveAndRetentionState, in range: ClosedRange<LogIndex>, of cluster: ClusterID
  ) {
    guard replica?.isLeader == true else { return }
    var start = range.upperBound.rawValue
    if history.span.cluster == cluster.rawValue {
      tell(
        "log archiving: entries after \(history.span.stored) were dropped "
          + "before their upload, so point-in-time recovery has a gap", true)
    } else if let backup = history.referenceHere, backup.name.hasPrefix("\(cluster)/"),
      range.contains(LogIndex(backup.index))
    {
      start = backup.index
    }
    report(.begin(span: history.span.id, cluster: cluster.rawValue, after: start))
  }

  private func fail(_ span: ArchiveAndRetentionState.ArchivedLogRange, _ reason: String) {
    waitsUntil = loop.milliseconds + Self.retryMilliseconds
    guard let replica, replica.isLeader, replica.latestBackups?.history?.failure == "" else { return }
    tell("log archiving failed: \(reason)", true)
    report(.failed(span: span.id, reason: reason))
  }

  private func report(_ note: LogArchiveStateChange) {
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

// MARK: - The end of the storing

extension LogUploader: LogArchiver {
  /// The time between the uploads of members that stop together, so that they find each other's segments.
  private static var turnMilliseconds: UInt64 { 100 }

  /// Counter-example to leaving this to the leader: all nodes stop at once, and hand the leadership to each other.
  func storeRestBeforeStop(then done: @escaping () -> Void) {
    guard let replica, let state = replica.latestBackups else { return done() }
    isStopping = true
    follow(state, replica)
    if let rest = FinalArchiveUploader(of: state, on: lane, replica) {
      let status = replica.currentStatus
      let turn = status.members.count { $0.id < status.id }
      rest.begin(at: loop.milliseconds + UInt64(turn) * Self.turnMilliseconds)
      rests.append(rest)
    }
    waiters.append((loop.milliseconds + FinalArchiveUploader.waitMilliseconds, done))
    advanceRests()
  }

  func storeRestOfFormerSchedule(then done: @escaping () -> Void) {
    // The caller may be in the middle of applying.
    nonisolated(unsafe) let done = done
    loop.async { [self] in
      if let replica, let state = replica.latestBackups { follow(state, replica) }
      for rest in rests { rest.begin(at: 0) }
      waiters.append((loop.milliseconds + FinalArchiveUploader.waitMilliseconds, done))
      advanceRests()
    }
  }

  /// Notices whether the span has ended since the last look.
  private func follow(_ state: BackupState, _ replica: any BackupSource) {
    if state.storedSpan?.id != known.storedSpan?.id {
      if let span = state.history?.span, span.id == known.storedSpan?.id { known.history?.span = span }
      // A span that has dropped entries ends too, but the place couldn't take them.
      if state.history?.droppedAt ?? 0 <= known.history?.droppedAt ?? 0,
        let rest = FinalArchiveUploader(of: known, on: lane, replica)
      {
        rests.append(rest)
        lane = ArchiveUploadQueue(place: lane.place, beside: loop)
      }
    }
    known = state
    if let place = state.history?.place, place != lane.place {
      lane = ArchiveUploadQueue(place: place, beside: loop)
    }
    if !rests.isEmpty { advanceRests() }
    let stored = state.storedSpan.map { [LogIndex($0.stored)] } ?? []
    replica.appliedLog.retainEntries(after: (stored + rests.map(\.stored)).min())
  }

  private func advanceRests() {
    let now = loop.milliseconds
    if let replica, !replica.isStopped {
      for rest in rests where !rest.isOver(at: now) {
        if replica.isLeader { rest.begin(at: now) }
        rest.advance(replica)
      }
    }
    // Nobody waits for a place that has refused.
    let isAwaited = replica?.isStopped == false && rests.contains { $0.isPending && $0.failure == nil }
    let served = waiters.prefix { !isAwaited || now >= $0.deadline }
    waiters.removeFirst(served.count)
    let isLastLook = replica?.isStopped != false || isStopping && !served.isEmpty && waiters.isEmpty
    for rest in rests where rest.isPending && (isLastLook || rest.isOver(at: now)) {
      tell(rest.complaint, true)
    }
    rests.removeAll { isLastLook || $0.isOver(at: now) }
    timer?.cancel()
    timer =
      rests.contains(where: \.isPending) || !waiters.isEmpty
      ? loop.schedule(after: 20) { [self] in advanceRests() } : nil
    for waiter in served { waiter.done() }
  }
}

extension Entry where Payload == Bytes {
  /// The time at which the leader appended the entry; nil if it isn't a batch.
  var batchTime: UInt64? {
    if case .payload(let payload) = content { (try? WriteBatchReader(payload))?.time } else { nil }
  }
}
