import RaftCore
import RaftTransport

// Whether the replica can serve requests, has applied more, or leads, for the callers that wait for that.

extension ReplicaHost {
  var lifecycle: ReadinessTracker.NotReadyFlags {
    ReadinessTracker.NotReadyFlags(
      isJoining: cluster.around.isJoining, isReplaying: replay != nil, isRemoved: cluster.around.isGone,
      isStopping: shutdown.hasBegun, isOutnumbered: duplicates.isOutnumbered(by: cluster.formerVoters))
  }

  /// Calls the handler as soon as the replica can serve requests, once it is certain that it never will, or
  /// after the timeout.
  ///
  /// - Returns: A function that ends the wait at once.
  func whenReady(
    within milliseconds: UInt64?, _ handler: @escaping (Result<Void, ReplicaError>) -> Void
  ) -> () -> Void {
    loop.preconditionOnLoop()
    let giveUp = readiness.wait(within: milliseconds, handler)
    noticeReadiness()
    return giveUp
  }

  /// Calls the waiting handlers if the replica's readiness is known.
  func noticeReadiness() {
    if readiness.hasWaiters { readiness.endWaitsIfKnown(in: lifecycle) }
  }

  /// Handles the beginning or the end of a driver, or of reapplying the log.
  func noticeAvailability() {
    if let running { machineRunner.summarize(running, for: self) } else { dataSize.bytes = 0 }
    // An operator must be able to log in and decide about a command that has stopped the replay.
    machine.setAvailable(running != nil && (replay == nil || replay?.isWaiting == true))
  }

  /// Tells the handlers of changes. Call this after the responses to clients.
  func noticeApplied() {
    if progress.hasHandlers, let running { progress.notice(applied: running.driver.appliedIndex) }
    frameHook?.didApply()
  }

  /// The term in which this node leads, once its state reflects all earlier terms; nil otherwise, and while it
  /// serves no requests.
  var leadingTerm: Term? { shutdown.hasBegun ? nil : running?.driver.leadingTerm }

  func noticeLeadership() {
    let term = leadingTerm
    if progress.notice(leadingTerm: term) { observers.leadership.send(term) }
  }
}
