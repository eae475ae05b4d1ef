import RaftBackup
import RaftCore
import RaftTransport

/// Reads back what other members have stored, and reports to the cluster what is restorable.
///
/// `@unchecked Sendable`: confined to the replica's loop.
final class BackupChecker: @unchecked Sendable {
  /// The checks of one cluster's directory in one place. A failover changes the cluster of a running node.
  ///
  /// `@unchecked Sendable`: `survey` and `store` are confined to the worker, and the other variables to the loop.
  private final class DestinationChecks: @unchecked Sendable {
    let place: String
    let cluster: ClusterID
    let worker: BackupWorker
    let survey: RestorabilityScan
    var store: (any BackupStore)?
    var waitsUntil: UInt64 = 0
    /// The time of this node's last check.
    var checkedAt: UInt64?

    init(place: String, of cluster: ClusterID, beside loop: EventLoop) {
      (self.place, self.cluster, survey) = (place, cluster, RestorabilityScan(of: cluster))
      worker = BackupWorker(label: "raftnode.backup.check", beside: loop)
    }
  }

  /// The time between two full lists. It grows with each object, so that a bucket gets one request for 1,000 names in ten
  /// seconds.
  private static var periodMilliseconds: UInt64 { 30_000 }
  private static var objectMilliseconds: UInt64 { 10 }
  private static var retryMilliseconds: UInt64 { 5_000 }
  /// The time by which a check may be late. After half of it, a second member steps in.
  static var graceMilliseconds: UInt64 { 90_000 }

  private weak let replica: (any BackupSource)?
  private let loop: EventLoop
  private let tell: @Sendable (_ line: String, _ isFailure: Bool) -> Void
  private var lane: DestinationChecks?

  init(of replica: any BackupSource, tell: @escaping @Sendable (String, Bool) -> Void) {
    (self.replica, loop, self.tell) = (replica, replica.loop, tell)
  }

  /// Begins a check, if one is due and this member is the one to make it.
  func look(at state: BackupState, _ status: NodeStatus) {
    guard let replica, let cluster = status.clusterID,
      let history = state.history, let claim = state.claim(at: replica.proposalTime)
    else { return }
    // Right after a failover, the span and the last backup still describe the former cluster's directory.
    if state.isLastBackupBeforeFailover(status) { return }
    if let span = state.storedSpan, span.cluster != cluster.rawValue { return }
    let (now, former) = (replica.proposalTime, history.audit?.check)
    var check = state.beginCheck(of: claim, by: status.address, at: now)
    let isAllDue = now >= check.due || check.backup != former?.backup
    guard isAllDue || check.stored != former?.stored else { return }
    let isLate = now >= (former?.due ?? state.success?.time ?? 0) &+ Self.graceMilliseconds / 2
    guard state.checkers(status).prefix(isLate ? 2 : 1).contains(status.id) else { return }
    if lane?.place != history.place || lane?.cluster != cluster {
      lane = DestinationChecks(place: history.place, of: cluster, beside: loop)
    }
    guard let lane, loop.milliseconds >= lane.waitsUntil else { return }
    if isAllDue || lane.checkedAt != former?.time { check.due = 0 }
    (lane.waitsUntil, lane.checkedAt) = (.max, check.time)
    lane.worker.async { [self, check, start = loop.milliseconds] in
      let result = Self.complete(check, of: claim, on: lane)
      loop.async { [self] in report(result, of: history, on: lane, after: loop.milliseconds - start) }
    }
  }

  /// Looks at the destination, and at all of it if the check has no due time. This runs on the worker.
  private static func complete(
    _ check: BackupVerificationResult, of claim: RestorabilityScan.ReportedBackupProgress,
    on lane: DestinationChecks
  )
    -> BackupVerificationResult
  {
    var check = check
    do throws(BackupError) {
      let store = if let open = lane.store.take() { open } else { try lane.worker.open(lane.place) }
      let finding = try lane.survey.check(claim, in: store, isFull: check.due == 0)
      lane.store = store
      (check.from, check.failure) = (finding.from, finding.failure)
      (check.damaged, check.needsBackup) = (finding.damaged, finding.needsBackup)
      guard check.due == 0 else { return check }
      let extra = UInt64(lane.survey.objectCount) * objectMilliseconds
      check.due = check.time &+ (finding.needsBackup ? retryMilliseconds : periodMilliseconds) &+ extra
      check.expiry = check.due &+ graceMilliseconds &+ extra
    } catch {
      (check.failure, check.damaged) = (error.description, claim.former.damaged)
      // The new segments remain unread, and the next check is a full one.
      (check.stored, check.backup, check.due) = (claim.checked, 0, check.time)
      check.expiry = check.time &+ graceMilliseconds
    }
    return check
  }

  private func report(
    _ check: BackupVerificationResult, of history: ArchiveAndRetentionState, on lane: DestinationChecks,
    after duration: UInt64
  ) {
    guard let replica, !replica.isStopped else { return }
    let note = LogArchiveStateChange.checked(span: history.span.id, from: history.span.from, check)
    replica.changeBackups(BackupChange(note), within: 5_000) { [self] _ in
      // A slow destination needs most of its time for the uploads.
      let pause =
        check.due == check.time ? Self.retryMilliseconds : min(4 * duration, Self.periodMilliseconds)
      lane.waitsUntil = loop.milliseconds + pause
      guard self.replica?.latestBackups?.history?.audit?.check?.time == check.time,
        check.failure.isEmpty != (history.audit?.check?.failure ?? "").isEmpty
      else { return }
      let result = check.failure.isEmpty ? "succeeds again" : "failed: \(check.failure)"
      tell("verifying the backups at \(lane.place) \(result)", !check.failure.isEmpty)
    }
  }
}

extension BackupState {
  /// Returns what the destination should have; nil until the schedule has stored something that can be restored.
  func claim(at now: UInt64) -> RestorabilityScan.ReportedBackupProgress? {
    guard let history, let next, let success, !isPaused else { return nil }
    let audit = history.audit ?? BackupVerificationState()
    // The writer is also unknown after an upgrade, but then no backup is under way.
    guard audit.writer != nil || audit.check != nil || run == nil && next > now else { return nil }
    var claim = RestorabilityScan.ReportedBackupProgress(backup: success.name)
    if let span = storedSpan {
      guard span.from > 0, span.stored > span.start else { return nil }
      (claim.stored, claim.from) = (span.stored, audit.isConfirmed ? span.from : nil)
    }
    if let check = audit.check {
      (claim.checked, claim.former.failure, claim.former.damaged) = (
        check.stored, check.failure, check.damaged
      )
    }
    return claim
  }

  /// Returns a check that hasn't read anything yet.
  func beginCheck(of claim: RestorabilityScan.ReportedBackupProgress, by node: String, at now: UInt64)
    -> BackupVerificationResult
  {
    let former = history?.audit?.check
    var check = BackupVerificationResult(by: node)
    check.time = max(now, (former?.time ?? 0) &+ 1)
    check.due = former?.due ?? 0
    check.expiry = former?.expiry ?? 0
    check.stored = claim.stored ?? 0
    check.backup = success?.index ?? 0
    check.through = history?.span.through ?? 0
    // A check that can't read keeps this. Otherwise, one timeout would let a rotation delete the last good backups.
    check.needsBackup = former?.needsBackup ?? false
    return check
  }

  /// Returns the members that may check, the best first. That one has written neither the log nor the last backup.
  func checkers(_ status: NodeStatus) -> [NodeID] {
    guard let leader = status.leaderAddress else { return [] }
    let mayLead = storedSpan == nil || status.members.count(where: \.isVoter) == 1
    func rank(_ member: NodeStatus.MemberStatus) -> (Int, Int, NodeID) {
      let leads = member.address == leader
      let written = leads && storedSpan != nil ? 2 : member.id == history?.audit?.writer ? 1 : 0
      return (written, !member.isVoter ? 2 : leads ? 1 : 0, member.id)
    }
    return status.activeMembers.filter {
      $0.isReachable && $0.isWithdrawn != true && (mayLead || $0.address != leader)
    }
    .sorted { rank($0) < rank($1) }.map(\.id)
  }
}
