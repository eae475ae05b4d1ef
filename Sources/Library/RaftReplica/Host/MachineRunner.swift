import RaftCore
import RaftStore
import RaftSystem
import RaftTransport

/// Runs the state machine's work, and keeps its summary current. The loop's thread does that work, but steps aside for it, so
/// that a stand-in runs the loop if it takes long. Any code on the loop may therefore find the machine busy.
///
/// It is given the host itself, because every command passes here.
final class MachineRunner {
  /// The minimum time between two copies of the answers that may lag.
  private static var summaryMilliseconds: UInt64 { 250 }

  /// Whether the state machine is working, so that the loop can't use it.
  private(set) var isBusy = false
  /// Whether the last flush has left the committed entries for the next one.
  private(set) var isApplyingPutOff = false
  /// The handlers to call when the state machine is free.
  private var waiting: [() -> Void] = []
  private var applyClock = ApplyCPUTimer()
  private var appliedNote: AppliedIndexRecorder?
  private let context: HostComponentContext
  private let loop: EventLoop
  private let machine: any AnyMachineAdapter
  private let memory: ReplicaMemoryAccount
  private let progress: ApplyProgressObservers
  private let shutdown: ReplicaShutdown

  init(
    _ context: HostComponentContext, machine: any AnyMachineAdapter, memory: ReplicaMemoryAccount,
    progress: ApplyProgressObservers, shutdown: ReplicaShutdown, appliedNote: AppliedIndexRecorder?
  ) {
    (self.context, loop, self.machine, self.memory) = (context, context.loop, machine, memory)
    (self.progress, self.shutdown, self.appliedNote) = (progress, shutdown, appliedNote)
  }

  /// Applies committed entries for a few milliseconds, or for one command if that takes longer. Returns whether there
  /// were any. The replica may stop in the meantime.
  func applyCommitted(_ running: DriverBox, for host: ReplicaHost) -> Bool {
    noticeReplacement(running)
    // The leader waits for a brief write, and nobody here for the entries before it. The write ends with a flush.
    // They are postponed only once. Otherwise, each of these flushes could begin another write, and nothing be applied.
    isApplyingPutOff =
      host.diskTasks.isBusy && !isApplyingPutOff && loop.hasBriefJob && !running.driver.hasRequests
    guard !isApplyingPutOff, running.driver.hasJob() else { return false }
    let (begin, isObserved) = (host.readClock(), machine.isObserved)
    let start = host.latestTime
    summarizeRarely(running, at: begin, for: host)
    if isObserved { running.driver.freeApplier.beginRecord() }
    running.driver.lend(to: &running.job)
    // Right after a slow command, each quick one ends its slice. Otherwise, its reply would also wait for the next slow one.
    let end = begin < running.singleCommandsUntil ? begin : begin + StateMachineActivity.sliceMilliseconds
    let isExact = loop.world != nil || end == begin
    var (tick, isOverdue) = (-1, false)
    use {
      running.job.run {
        // The exact clock takes as long as a small command, so it is read only when the coarse one has moved.
        var now = timespec()
        if !isExact { clock_gettime(SystemClock.coarse, &now) }
        if isExact || exchange(&tick, with: now.tv_nsec) != now.tv_nsec {
          isOverdue = loop.milliseconds >= end
        }
        return isOverdue
      }
    }
    guard host.running === running else { return false }
    let taken = host.readClock() - begin
    if taken >= StateMachineActivity.sliceMilliseconds { running.driver.advance(to: host.moment) }
    if taken > 2 * StateMachineActivity.sliceMilliseconds { running.singleCommandsUntil = begin + taken + 2 }
    let counted = taken > 0 && context.options.flushes.savesWrites ? applyClock.count(taken) : taken
    let isKept = running.driver.takeBack(&running.job, after: Int(counted))
    summarize(running, for: host)
    host.admission.busyNanoseconds &+= host.latestTime - start
    host.tenants.didApply(running, in: taken)
    recordApplied(running, at: begin + taken)
    if taken > 0 { host.prefetcher.noticeDiskSpeed(running) }
    if isKept {
      progress.didRunCommands()
      progress.didObserve(through: running.driver.appliedIndex)
    }
    if isKept, isObserved { passOnChanges(running) }
    return true
  }

  /// Runs work of the state machine, which must touch nothing of the loop.
  @inline(__always)
  func use(_ work: () -> Void) {
    isBusy = true
    loop.stepAside(for: work)
    isBusy = false
    memory.budget?.endCommands()
    if shutdown.isStopped { noticeFree() }
  }

  /// Calls the handler as soon as the state machine isn't busy, but not at once.
  func whenFree(for host: ReplicaHost, _ handler: @escaping () -> Void) {
    waiting.append(handler)
    guard !isBusy else { return }
    if host.running == nil { loop.async { host.machineRunner.noticeFree() } } else { host.scheduleFlush() }
  }

  /// Calls the handler with the next ``noticeFree()`` that finds the machine free, without asking for a flush.
  func awaitNotice(_ handler: @escaping () -> Void) { waiting.append(handler) }

  func noticeFree() {
    guard !waiting.isEmpty, !isBusy else { return }
    let handlers = waiting
    waiting = []
    for handler in handlers { handler() }
  }

  /// Brings the summary up to date. Call this after anything that may change the machine, before any caller runs.
  func summarize(_ running: DriverBox, for host: ReplicaHost) {
    guard running.driver.takeMachineChange() else { return }
    running.isRareSummaryOld = true
    host.dataSize.bytes = running.driver.dataBytes
    let changes = machine.summarize(&running.driver.ownApplier)
    if !changes.isEmpty { host.recorder.note(changes, isReplaying: host.replay != nil) }
  }

  /// Copies the costly parts of the summary if they are due. Call this before the machine becomes busy.
  func summarizeRarely(_ running: DriverBox, at now: UInt64, for host: ReplicaHost) {
    guard running.isRareSummaryOld, now >= running.nextRareSummary else { return }
    (running.isRareSummaryOld, running.nextRareSummary) = (false, now + Self.summaryMilliseconds)
    // A node that lags is busy at nearly every beat.
    host.releaseReplacedState()
    running.measureIdempotencyKeys(context.options)
    running.measureQueues()
    machine.summarizeRarely(&running.driver.ownApplier)
    memory.cachedBytes = running.driver.ownApplier.state?.cachedBytes
  }

  /// Writes down how far the node has applied its log.
  func recordApplied(_ running: DriverBox, at now: UInt64) {
    appliedNote?.update(to: running.driver.lastApplied, at: now)
  }

  func stop() { appliedNote = nil }

  // MARK: - Observers

  /// Tells the observers if the state was replaced. Call this before entries are applied, because the event that says
  /// so comes after the commands that follow the gap.
  private func noticeReplacement(_ running: DriverBox) {
    if progress.noticeGap(before: running.driver.appliedIndex, isWithdrawn: running.driver.isWithdrawn) {
      machine.interruptChanges()
    }
  }

  /// Passes the commands of a job to the observers.
  private func passOnChanges(_ running: DriverBox) {
    guard let record = running.driver.freeApplier.takeRecord(), running.driver.freeApplier.failure == nil
    else {
      return
    }
    machine.passOn(record)
  }
}
