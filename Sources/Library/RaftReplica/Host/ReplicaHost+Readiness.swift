import RaftTransport

// Whether the replica can serve requests, for the callers that wait for that.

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
}
