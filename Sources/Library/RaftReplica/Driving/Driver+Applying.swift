import DequeModule
import RaftCore
import RaftStore

// The seam between the driver and its state machine. While the machine applies entries or answers a query, the
// driver goes on with everything else: heartbeats, votes, writes to the log, and new requests.

/// The driver's record of what its state machine is doing.
struct StateMachineActivity: Sendable {
  /// The time for which one command or query may run before the machine counts as stalled, in milliseconds.
  static let stallMilliseconds = 10_000
  /// The time by which the machine may trail that of another member before the default deadlines run again.
  static let lagMilliseconds = 20_000
  /// The same before a node with a full backlog declines leadership, and before it transfers it. Flushes alone cause lags
  /// that don't justify a transfer.
  static var leaderLagMilliseconds: (decline: Int, transfer: Int) { (2_000, 5_000) }
  /// The maximum time to apply entries, or to answer reads, before clients and peers get their turn.
  static let sliceMilliseconds: UInt64 = 5

  /// The time since which the machine is busy; nil if the driver may use it.
  var busySince: Ticks?
  /// The size of its data when it was last available.
  var dataBytes = 0
  /// Whether its state may have changed since the shell last summarized it.
  var hasChanged = true
  /// The stored states that must learn of a finished flush. A job may be reading what that changes.
  var flushed: [MachineState] = []
  /// Whether a snapshot waits to replace the machine.
  var hasReplacement = false
  /// The time that requests have waited for the machine since their deadlines were last checked, in ticks.
  var pausedTicks = 0
  /// The time by which default deadlines have moved so far, in ticks.
  var allPausedTicks = 0
  /// The sizes of the incomplete large commands in its state.
  var chains = PartialLargeCommandSizes()
  /// Whether the latest job has ended with a write of this node.
  var hasEndedWithOwn = false
  /// An entry that another member had applied, and the time at which this node learned that.
  var goal = (index: LogIndex.zero, since: Ticks.zero)
  var window = AdmissionLagWindow()
  /// Whether the machine may get entries that this node hasn't written yet. Counter-example for one that lives in its own
  /// files: it commits entry 9, the node crashes, and its log ends with entry 8.
  var mayRunAhead = true
  /// The check of outcomes, which each job gets; nil if there is none.
  var replayCheck: ReplayDeterminismCheck?

  var isBusy: Bool { busySince != nil }
}

extension DriverCore {
  /// Whether the state is that of a replay whose outcomes aren't all compared yet. It must not be stored. Counter-example: a
  /// changed `apply` alters the state before any outcome shows it, and the old build would start from that state.
  var isReplayUnchecked: Bool {
    mutating get { machine.replayCheck.map { lastApplied.index < $0.lastRecordedIndex } ?? false }
  }

  /// Accounts for time in which the state machine works. Call this before the time advances to `ticks`.
  ///
  /// Until it has stalled, a busy machine costs a leader nothing. Counter-example to handing over sooner: one slow
  /// entry makes every replica slow, and leadership goes round and round. Counter-example to never doing so: the
  /// leader's state disk hangs, its heartbeats go on, and soon it accepts no more entries.
  mutating func noteMachine(until ticks: Ticks) {
    guard machine.isBusy || applyingThrough != nil, ticks > now.ticks, rescue.wait == nil else { return }
    if let since = machine.busySince {
      guard ticks < since + StateMachineActivity.stallMilliseconds / options.tickMilliseconds else { return }
      if node.isLeader { node.excuseApplier() }
    }
    if node.leader != nil { machine.pausedTicks += Int(clamping: ticks.rawValue - now.ticks.rawValue) }
  }

  /// Moves the default deadlines by the time that the state machine has taken. Counter-example: a write is committed
  /// behind two entries of six seconds, and ends as unknown.
  ///
  /// They don't move on a node that has fallen far behind. Otherwise, its clients would wait for minutes, although another
  /// member could serve them.
  mutating func pauseDeadlines() {
    guard machine.pausedTicks > 0 else { return }
    defer { machine.pausedTicks = 0 }
    guard !lags(by: StateMachineActivity.lagMilliseconds) else { return }
    machine.allPausedTicks += machine.pausedTicks
    writes.pause(for: machine.pausedTicks)
    largeWrites.pause(for: machine.pausedTicks)
    if !largeWrites.isEmpty {
      admission.moveLargeDeadlines { [ticks = machine.pausedTicks] in $0.pause(for: ticks) }
    }
    admission.pauseDeadlines(for: machine.pausedTicks)
    reads.pause(for: machine.pausedTicks)
  }

  /// Leaves leadership to a faster voter while this node's backlog would block new entries. A machine that is only slow
  /// never counts as stalled, so one slow disk would otherwise stop all writes for minutes.
  ///
  /// Attempts need no backoff, because such a leader accepts no writes between them anyway.
  mutating func avoidLeadershipIfLagging() {
    let isLagging =
      node.unappliedBytes > UInt64(options.raft.unappliedBytesMax)
      && lags(by: StateMachineActivity.leaderLagMilliseconds.decline)
    node.isReluctant = prefersOtherLeader || isLagging
    guard isLagging, node.isLeader, lags(by: StateMachineActivity.leaderLagMilliseconds.transfer),
      let target = checks.fastestVoter(past: machine.goal.index, in: situation)
    else { return }
    try? node.transferLeadership(to: target, into: &outputs)
  }

  /// Returns whether this node has yet to apply an entry that another member had applied so long ago.
  private mutating func lags(by milliseconds: Int) -> Bool {
    if lastApplied.index >= machine.goal.index { machine.goal = (checks.appliedElsewhere, now.ticks) }
    return now.ticks >= machine.goal.since + milliseconds / options.tickMilliseconds
  }
}

extension Driver {
  /// The maximum number of entries in one job, which has its own copy of their list.
  private static var jobEntriesMax: Int { 1_024 }

  /// Whether the state machine is lent out, or answers a query. Until that ends, ``freeApplier`` must not be used.
  package var isMachineBusy: Bool { mutating get { core.machine.isBusy } }

  /// Returns a job for ``lend(to:)``.
  package func makeJob() -> ApplyJob { ApplyJob(applier: blank, work: ApplyBatch(node: id)) }

  /// Whether there are committed entries to apply now.
  package mutating func hasJob() -> Bool {
    guard core.obstacle == nil, !core.machine.isBusy else { return false }
    if core.disk.isFlushUrgent, core.isStateNext, isStorable { return false }
    if core.areChangesAtLimit, freeApplier.isBetweenEntries, core.awaitFlush() { return false }
    core.scanForDecisions()
    return core.rescue.gate.isActive ? passesGate() : core.takeCommitted() != nil
  }

  /// Moves the applier and the next committed entries into a job. Call this if ``hasJob()``, then run the job, and
  /// then call ``takeBack(_:after:)``.
  package mutating func lend(to job: inout ApplyJob) {
    if let through = core.applyingThrough, let entries = core.unappliedEntries(through: through) {
      for entry in entries.prefix(Self.jobEntriesMax) { job.work.entries.append(entry) }
    } else {
      // A snapshot has replaced these entries in the log, and is about to replace the state.
      core.applyingThrough = nil
    }
    if core.rescue.gate.isActive { core.rescue.gate.prepare(&job.work.entries) }
    job.work.traps = core.rescue.gate.journal
    job.work.traps?.horizon = core.rescue.gate.horizon
    if !core.largeWrites.isEmpty { job.work.known = core.largeWrites.known(at: core.id) }
    if let check = core.machine.replayCheck {
      check.storedIndex = core.disk.flushed ?? core.disk.newest?.last.index ?? .zero
      job.work.replayCheck = check
    }
    swap(&freeApplier, &job.applier)
    core.machine.busySince = core.now.ticks
  }

  /// Takes the applier back, and completes the requests that the job has applied.
  ///
  /// - Parameter milliseconds: The time that the job took.
  /// - Returns: False if a snapshot has replaced the state in the meantime, so that the job counts for nothing.
  @discardableResult
  package mutating func takeBack(_ job: inout ApplyJob, after milliseconds: Int = 0) -> Bool {
    defer { job.work.reset() }
    swap(&ownApplier, &job.applier)
    core.machine.hasChanged = true
    core.machine.hasEndedWithOwn = job.work.effects.last?.place == job.work.begunCount - 1
    if let check = job.work.replayCheck { report(findingsOf: check) }
    guard endUse() else { return false }
    core.disk.applyMilliseconds += milliseconds
    takeEndings()
    settle(&job.work)
    if core.rescue.gate.isActive { noteSkips() }
    if let fault = job.work.fault { core.stop(at: job.work.last.index.next, because: "\(fault)") }
    core.machine.dataBytes = job.work.dataBytes
    if job.work.chains != core.machine.chains { core.note(job.work.chains) }
    // A state machine in the middle of a long entry isn't stuck.
    if !job.work.isBetweenEntries { core.node.excuseApplier() }
    guard job.work.endedCount > 0 else { return true }
    if job.work.last.index == core.applyingThrough { core.applyingThrough = nil }
    if job.work.isBetweenEntries, let (changes, records, parts) = job.work.unflushed {
      core.disk.note(changes: changes, parts: parts)
      core.disk.recentRecords = records
    }
    core.time.adopt(job.work.timeOffset, at: job.work.last)
    core.didApply(through: job.work.last, time: job.work.time)
    return true
  }

  private mutating func report(findingsOf check: ReplayDeterminismCheck) {
    if let warning = check.warning.take() { core.effects.notify(.warning, warning) }
    if let difference = check.difference {
      core.obstacle = .failed(FatalFailureCause.machine.label(difference))
    }
  }

  /// Returns whether the work that a job has made possible needs another turn. With no request left that could share that
  /// turn, it does the work now.
  mutating func needsFurtherTurn() -> Bool {
    guard !hasRequests else { return true }
    flushRequests()
    return hasJob()
  }

  /// Does what had to wait for the state machine. Returns false if that has replaced it.
  @discardableResult
  mutating func endUse() -> Bool {
    core.machine.busySince = nil
    while let state = core.machine.flushed.popLast() { state.didFlush() }
    guard core.machine.hasReplacement, let installed = replacement.take() else { return true }
    (core.machine.hasReplacement, core.machine.hasChanged) = (false, true)
    ownApplier = installed
    return false
  }

  /// Passes the job's entries and effects to the requests that wait for them.
  private mutating func settle(_ work: inout ApplyBatch) {
    var position = 0
    for place in 0..<work.begunCount {
      let entry = work.entries[place]
      if place > 0 || !work.isResumed {
        core.disk.bytesSinceSnapshot += Int(entry.bytes)
        core.machine.window.add(Int(entry.bytes))
        core.didBegin(entry)
      }
      while position < work.effects.count, work.effects[position].place == place {
        if let ticket = core.ticketOfNextOperation() {
          complete(ticket, work.effects[position].effect, at: work.effects[position].revision)
        }
        position += 1
      }
      guard place < work.endedCount else { return }
      core.didEndBatch()
      if entry.mayAskForCheck, case .payload(let payload) = entry.content { checkState(after: payload) }
      settleChanges(through: entry)
    }
  }

  private mutating func complete(
    _ ticket: UInt64, _ effect: AppliedOperationResult<AnyOutcome?>, at revision: UInt64
  ) {
    let result: Result<WriteResult<AnyOutcome>, WriteFailure>
    switch effect {
    case .part: return core.largeWrites.startOver()
    case .outcome(let outcome):
      result = outcome.map { .success(.outcome($0)) } ?? .failure(.unknown(.unreadable))
    case .repeated(let bytes):
      result = blank.outcome(from: bytes).map { .success(.outcome($0)) } ?? .failure(.unknown(.unreadable))
    case .opened(let session): result = .success(.opened(session))
    case .closed: result = .success(.closed)
    case .configured: result = .success(.configured)
    case .sessionExpired: result = .failure(.unknown(.sessionExpired))
    case .unreadable: result = .failure(.notExecuted(.unreadable))
    case .skipped: result = .failure(.notExecuted(.skipped))
    case .reusedKey: result = .failure(.idempotencyKey(.reused))
    case .tooManyKeys: result = .failure(.idempotencyKey(.tooManyKeys))
    }
    completions.append(AnyWriteCompletion(ticket: ticket, result: result, revision: revision))
  }

  /// Completes the membership changes up to this entry. Each caller learns whether its change was made.
  private mutating func settleChanges(through entry: Entry<Bytes>) {
    guard core.memberChanges.count > 0 else { return }
    for change in core.memberChanges.takeAll(through: entry.id.index) {
      completions.append(
        AnyWriteCompletion(
          ticket: change.ticket,
          result: change.entry == entry.id ? .success(.configured) : .failure(.notExecuted(.leaderChanged))))
    }
  }
}
