import RaftCore
import RaftStore
import RaftSystem
import RaftTransport

// The state machine's work. The loop's thread does it, but steps aside for it, so that a stand-in runs the loop if
// it takes long. Any code on the loop may therefore find the machine busy.

extension ReplicaHost {
  /// The minimum time between two copies of the answers that may lag.
  private static var summaryMilliseconds: UInt64 { 250 }

  /// Applies committed entries for a few milliseconds, or for one command if that takes longer. Returns whether there
  /// were any. The replica may stop in the meantime.
  func applyCommitted(_ running: DriverBox) -> Bool {
    noticeReplacement(running)
    // The leader waits for a brief write, and nobody here for the entries before it. The write ends with a flush.
    // They are postponed only once. Otherwise, each of these flushes could begin another write, and nothing be applied.
    isApplyingPutOff =
      diskTasks.isBusy && !isApplyingPutOff && loop.hasBriefJob && !running.driver.hasRequests
    guard !isApplyingPutOff, running.driver.hasJob() else { return false }
    let (begin, isObserved) = (readClock(), machine.isObserved)
    let start = latestTime
    summarizeRarely(running, at: begin)
    if isObserved { running.driver.freeApplier.beginRecord() }
    running.driver.lend(to: &running.job)
    // Right after a slow command, each quick one ends its slice. Otherwise, its reply would also wait for the next slow one.
    let end = begin < running.singleCommandsUntil ? begin : begin + StateMachineActivity.sliceMilliseconds
    useMachine { running.job.run { loop.milliseconds >= end } }
    guard self.running === running else { return false }
    let taken = readClock() - begin
    if taken >= StateMachineActivity.sliceMilliseconds { running.driver.advance(to: moment) }
    if taken > 2 * StateMachineActivity.sliceMilliseconds { running.singleCommandsUntil = begin + taken + 2 }
    let counted = taken > 0 && options.flushes.savesWrites ? applyClock.count(taken) : taken
    let isKept = running.driver.takeBack(&running.job, after: Int(counted))
    summarize(running)
    admission.busyNanoseconds &+= latestTime - start
    tenants.didApply(running, in: taken)
    appliedNote?.update(to: running.driver.lastApplied, at: begin + taken)
    if taken > 0 { prefetcher.noticeDiskSpeed(running) }
    if isKept {
      progress.didRunCommands()
      progress.didObserve(through: running.driver.appliedIndex)
    }
    if isKept, isObserved { passOnChanges(running) }
    return true
  }

  /// Runs work of the state machine, which must touch nothing of the loop.
  @inline(__always)
  func useMachine(_ work: () -> Void) {
    isMachineBusy = true
    loop.stepAside(for: work)
    isMachineBusy = false
    memory.budget?.endCommands()
    if isStopped { noticeMachine() }
  }

  /// Calls the handler as soon as the state machine isn't busy, but not at once.
  func whenMachineIsFree(_ handler: @escaping () -> Void) {
    awaitingMachine.append(handler)
    guard !isMachineBusy else { return }
    if running == nil { loop.async { [self] in noticeMachine() } } else { scheduleFlush() }
  }

  func noticeMachine() {
    guard !awaitingMachine.isEmpty, !isMachineBusy else { return }
    let handlers = awaitingMachine
    awaitingMachine = []
    for handler in handlers { handler() }
  }

  /// Brings the summary up to date. Call this after anything that may change the machine, before any caller runs.
  func summarize(_ running: DriverBox) {
    guard running.driver.takeMachineChange() else { return }
    running.isRareSummaryOld = true
    dataSize.bytes = running.driver.dataBytes
    let changes = machine.summarize(&running.driver.ownApplier)
    if !changes.isEmpty { recorder.note(changes, isReplaying: replay != nil) }
  }

  /// Copies the costly parts of the summary if they are due. Call this before the machine becomes busy.
  func summarizeRarely(_ running: DriverBox, at now: UInt64) {
    guard running.isRareSummaryOld, now >= running.nextRareSummary else { return }
    (running.isRareSummaryOld, running.nextRareSummary) = (false, now + Self.summaryMilliseconds)
    // A node that lags is busy at nearly every beat.
    releaseReplacedState()
    running.measureIdempotencyKeys(options)
    running.measureQueues()
    machine.summarizeRarely(&running.driver.ownApplier)
    memory.cachedBytes = running.driver.ownApplier.state?.cachedBytes
  }

  /// Handles the beginning or the end of a driver, or of reapplying the log.
  func noticeAvailability() {
    if let running { summarize(running) } else { dataSize.bytes = 0 }
    // An operator must be able to log in and decide about a command that has stopped the replay.
    machine.setAvailable(running != nil && (replay == nil || replay?.isWaiting == true))
  }

  // MARK: - Observers

  /// Tells the observers if the state was replaced. Call this before entries are applied, because the event that says
  /// so comes after the commands that follow the gap.
  private func noticeReplacement(_ running: DriverBox) {
    if progress.noticeGap(before: running.driver.appliedIndex, isWithdrawn: running.driver.isWithdrawn) {
      machine.interruptChanges()
    }
  }

  /// Tells the handlers of changes. Call this after the responses to clients.
  func noticeApplied() {
    if progress.hasHandlers, let running { progress.notice(applied: running.driver.appliedIndex) }
    frameHook?.didApply()
  }

  /// Passes the commands of a job to the observers.
  private func passOnChanges(_ running: DriverBox) {
    guard let record = running.driver.freeApplier.takeRecord(), running.driver.freeApplier.failure == nil
    else {
      return
    }
    machine.passOn(record)
  }

  /// The term in which this node leads, once its state reflects all earlier terms; nil otherwise, and while it
  /// serves no requests.
  var leadingTerm: Term? { shutdown.hasBegun ? nil : running?.driver.leadingTerm }

  func noticeLeadership() {
    let term = leadingTerm
    if progress.notice(leadingTerm: term) { observers.leadership.send(term) }
  }
}
