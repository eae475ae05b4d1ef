import RaftCore
import RaftTransport

// The state machine's work. The loop's thread does it, but steps aside for it, so that a stand-in runs the loop if
// it takes long. Any code on the loop may therefore find the machine busy.

extension ReplicaHost {
  /// The maximum time to apply entries, or to answer reads, before clients and peers get their turn.
  static var applyMilliseconds: UInt64 { 5 }
  /// The minimum time between two copies of the answers that may lag.
  private static var summaryMilliseconds: UInt64 { 250 }

  /// Whether the state machine is working, so that the loop can't use it.
  var isMachineBusy: Bool { machineBusySince != nil }

  /// Applies committed entries for a few milliseconds, or for one command if that takes longer. Returns whether there
  /// were any. The replica may stop in the meantime.
  func applyCommitted(_ running: Running<Machine>) -> Bool {
    noticeReplacement(running)
    guard running.driver.hasJob() else { return false }
    summarize(running)
    if observers.changes.isObserved { running.driver.applier.record = [] }
    running.driver.lend(to: &running.job)
    running.isApplying = true
    let (loop, begin) = (loop, loop.milliseconds)
    useMachine(from: begin) { running.job.run { loop.milliseconds >= begin + Self.applyMilliseconds } }
    (running.isApplying, running.isSummarized) = (false, false)
    guard self.running === running else { return false }
    let taken = loop.milliseconds - begin
    if taken >= Self.applyMilliseconds { running.driver.advance(to: moment) }
    if running.driver.takeBack(&running.job, after: Int(taken)) { passOnChanges(running) }
    return true
  }

  /// Runs work of the state machine, which must touch nothing of the loop.
  @inline(__always)
  func useMachine(from begin: UInt64, _ work: () -> Void) {
    machineBusySince = begin
    loop.stepAside(for: work)
    machineBusySince = nil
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

  /// Copies the answers that the loop needs while the machine is busy, if it has changed.
  func summarize(_ running: Running<Machine>) {
    guard let shortcuts, !running.isSummarized || running.summarizedIndex != running.driver.appliedIndex
    else {
      return
    }
    (running.isSummarized, running.summarizedIndex) = (true, running.driver.appliedIndex)
    let now = loop.milliseconds
    if now >= running.nextRareSummary {
      running.nextRareSummary = now + Self.summaryMilliseconds
      running.rareSummary = shortcuts.summarizeRarely(running.driver.applier.machine)
    }
    running.summary = shortcuts.summarize(running.driver.applier.machine, running.rareSummary)
  }

  /// Answers a query before it returns, even while the node is withdrawn. If the machine is busy and the answer isn't
  /// in its summary, the whole loop waits.
  func readAtOnce(_ query: Machine.Query, in running: Running<Machine>) -> Result<
    Machine.Answer, ReplicaError
  > {
    if running.driver.isMachineBusy {
      if let answer = running.summary(query) { return .success(answer) }
      loop.awaitWorkAside()
    }
    let result =
      running.isApplying
      ? running.job.applier.checkedRead(query) : running.driver.ownApplier.checkedRead(query)
    return running.driver.core.obstacle == nil ? result : .failure(.notExecuted(.stopping))
  }
}

extension Applier {
  /// Queries the current state, and fails if that can't be trusted.
  fileprivate func checkedRead(_ query: Machine.Query) -> Result<Machine.Answer, ReplicaError> {
    let answer = read(query)
    return failure == nil ? .success(answer) : .failure(.notExecuted(.stopping))
  }
}
