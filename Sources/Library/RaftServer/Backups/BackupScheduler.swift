import RaftBackup
import RaftCore
import RaftStore
import RaftTransport
import Synchronization

/// Runs the scheduled backups. The leader assigns each backup to a member, and that member makes it.
///
/// The due backups and their assignments are part of the replicated state, so backups survive the failure of
/// any node. The next leader continues from the same state, and a restarted node finds its own run.
///
/// `@unchecked Sendable`: confined to the replica's loop.
package final class BackupScheduler: @unchecked Sendable {
  /// The interval between checks of the state while there is a schedule, in milliseconds.
  private static var period: UInt64 { 250 }
  /// The interval between the requests that make the store keep the snapshot, in milliseconds.
  private static var holdPeriod: UInt64 { 15_000 }
  /// The interval between progress reports, in milliseconds.
  private static var reportPeriod: UInt64 { 30_000 }
  /// The time after which an attempt fails if the node is still too busy for a snapshot. Otherwise, a node whose snapshots are
  /// cancelled for lack of memory would report progress forever, and no other member would take over.
  private static var busyMax: UInt64 { 180_000 }

  private weak let replica: (any BackupSource)?
  private let tell: @Sendable (_ line: String, _ isFailure: Bool) -> Void
  private let uploader: LogUploader
  private let checker: BackupChecker
  private let fence: FenceRecorder
  /// The schedule at the last look.
  private var known: BackupState.Schedule?
  private var task: ThrottledTask?
  private var isProposing = false
  /// The attempt that this node is working on.
  private var work: BackupAttempt?
  private var heldAt: UInt64 = 0
  private var reportedAt: UInt64 = 0
  private var waitsUntil: UInt64 = 0
  /// The attempt that this node has begun last, and the time of its first try.
  private var firstTry: (run: BackupState.Run, time: UInt64)?

  /// Starts to run the backups of a replica, until the replica stops.
  ///
  /// - Parameters:
  ///   - replica: The replica. All work except the uploads happens on its loop.
  ///   - tell: Writes a line to the log.
  package init(
    of replica: any BackupSource, tell: @escaping @Sendable (_ line: String, _ isFailure: Bool) -> Void
  ) {
    self.replica = replica
    self.tell = tell
    uploader = LogUploader(of: replica, tell: tell)
    checker = BackupChecker(of: replica, tell: tell)
    fence = FenceRecorder(beside: replica.loop, tell: tell)
    replica.loop.async { [weak self] in
      guard let self, let replica = self.replica else { return }
      replica.appliedLog.keeper = uploader
      task = ThrottledTask(following: replica, period: Self.period) { [weak self] in self?.look() }
    }
  }

  private func look() {
    guard let replica, !replica.isStopped else {
      task = nil
      return
    }
    fence.look(at: replica)
    // Until a fork has committed, the node's cluster lacks the ID under which its objects belong.
    guard replica.forkStanding?.isUnfinished != true, let state = replica.latestBackups else { return }
    uploader.look(at: state)
    announce(state.schedule)
    guard state.schedule != nil || work != nil else { return }
    task?.runSoon()
    assign(state)
    let status = replica.currentStatus
    checker.look(at: state, status)
    if let work { return follow(work, as: state.run) }
    guard let run = state.run, run.runner == status.id, !run.hasFailed, let schedule = state.schedule,
      let cluster = status.clusterID, replica.loop.milliseconds >= waitsUntil
    else { return }
    // It's not known yet whether there is enough space for a snapshot.
    if replica.awaitsSpace { return }
    begin(run, schedule, cluster, status.address)
  }

  /// Logs the end or the change of a schedule.
  private func announce(_ schedule: BackupState.Schedule?) {
    defer { known = schedule }
    guard let known, known != schedule else { return }
    func text(_ schedule: BackupState.Schedule) -> String {
      "to \(schedule.place), every \(schedule.seconds) s, keeping \(schedule.keep), "
        + (schedule.logSeconds == 0 ? "without the log" : "with the log within \(schedule.logSeconds) s")
    }
    tell("the backup schedule is now \(schedule.map(text) ?? "off"); it was \(text(known))", false)
  }

  /// If this node leads, assigns a due backup to a member.
  private func assign(_ state: BackupState) {
    guard let replica, replica.isLeader, !isProposing else { return }
    let (time, status) = (replica.proposalTime, replica.currentStatus)
    let assignment = state.nextRunner(at: time, status).map {
      BackupChange.assign($0, revision: state.revision)
    }
    guard let change = assignment ?? (state.lacksBackupSinceFailover(at: time, status) ? .now : nil) else {
      return
    }
    isProposing = true
    replica.changeBackups(change, within: 5_000) { [weak self] _ in
      self?.isProposing = false
    }
  }

  /// Keeps the snapshot alive during the upload, and reports the progress.
  ///
  /// It sends no report while the upload makes no progress. Counter-example to always reporting that the node
  /// is alive: the backup directory is on a network disk that hangs. No other member takes over, and there is
  /// never another backup.
  private func follow(_ work: BackupAttempt, as run: BackupState.Run?) {
    guard let replica, run?.index == work.run.index, run?.attempt == work.run.attempt else { return }
    let now = replica.loop.milliseconds
    if now >= heldAt &+ Self.holdPeriod, let copy = work.copy {
      heldAt = now
      replica.readSnapshot(copy.id, from: .max) { _ in }
    }
    guard now >= reportedAt &+ Self.reportPeriod else { return }
    reportedAt = now
    let bytes = work.sentBytes.load(ordering: .relaxed)
    guard work.copy == nil || bytes != run?.bytes else { return }
    replica.changeBackups(
      .progress(run: work.run.index, attempt: work.run.attempt, bytes: bytes), within: 5_000
    ) { _ in }
  }

  // MARK: - One attempt

  private func begin(
    _ run: BackupState.Run, _ schedule: BackupState.Schedule, _ cluster: ClusterID, _ address: String
  ) {
    guard let replica else { return }
    let name = BackupName(
      cluster: cluster, milliseconds: replica.timeOffset.date(of: run.begin), index: run.index)
    let work = BackupAttempt(replica, run, schedule, name, address)
    self.work = work
    (heldAt, reportedAt) = (replica.loop.milliseconds, replica.loop.milliseconds)
    if firstTry?.run.index != run.index || firstTry?.run.attempt != run.attempt { firstTry = (run, heldAt) }
    replica.holdCurrentSnapshot { [weak self, loop = replica.loop] result in
      guard let self else { return }
      if case .failure(.notExecuted(let cause)) = result,
        let reason = failure(for: cause, at: loop.milliseconds)
      {
        return report(
          .fail(run: run.index, attempt: run.attempt, .init(node: address, time: 0, reason: reason)), of: work
        )
      }
      guard case .success(let copy) = result else {
        // The node is starting, has no leader, holds other snapshots, or is short of memory.
        self.work = nil
        waitsUntil = loop.milliseconds &+ 2_000
        return
      }
      work.copy = copy
      heldAt = loop.milliseconds
      tell("backup \(name): writing \(copy.bytes) bytes to \(schedule.place)", false)
      // The thread ends with the upload.
      work.worker.async { [weak self] in
        let change = work.perform(copy)
        self?.end(work, change)
      }
    }
  }

  /// Returns the reason why an attempt fails without a snapshot; nil if the node should try again.
  private func failure(for cause: ReplicaError.Reason, at now: UInt64) -> String? {
    switch cause {
    case .diskFull: cause.explanation
    case .unreadable: "the state machine cannot write its state; see the node's log"
    case .busy where now >= (firstTry?.time ?? now) + Self.busyMax:
      "the node was too busy, or had too little free memory, to take a snapshot"
    default: nil
    }
  }

  /// Handles the result of an attempt, on any thread.
  private func end(_ work: BackupAttempt, _ change: BackupChange) {
    work.loop.async { [weak self] in self?.report(change, of: work) }
  }

  /// Reports the result of an attempt to the cluster, and retries until that succeeds.
  private func report(_ change: BackupChange, of work: BackupAttempt) {
    guard let replica, !replica.isStopped else { return }
    if let copy = work.copy { replica.releaseSnapshot(copy.id) }
    work.copy = nil
    replica.changeBackups(change, within: 5_000) { [weak self] result in
      guard let self else { return }
      if case .failure = result {
        // A duplicate report has no effect.
        timerOfReport = work.loop.schedule(after: 500) { [weak self] in self?.report(change, of: work) }
        return
      }
      self.work = nil
      switch change {
      case .succeed(_, let success):
        tell("backup \(work.name) is complete, with \(success.bytes) bytes", false)
        if !success.complaint.isEmpty { tell("backup \(work.name): \(success.complaint)", true) }
      case .fail(_, _, let failure): tell("backup \(work.name) failed: \(failure.reason)", true)
      case .schedule, .now, .assign, .progress: break
      }
    }
  }

  private var timerOfReport: LoopTimer?
}
