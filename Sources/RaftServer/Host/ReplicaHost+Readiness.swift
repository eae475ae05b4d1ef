import RaftCore
import RaftTransport

extension ReplicaHost {
  /// Calls the handler as soon as the replica can serve requests, once it is certain that it never will, or
  /// after the timeout.
  ///
  /// - Returns: A function that ends the wait at once.
  func whenReady(
    within milliseconds: UInt64?, _ handler: @escaping (Result<Void, ReplicaError>) -> Void
  ) -> () -> Void {
    loop.preconditionOnLoop()
    let giveUp = readiness.wait(within: milliseconds, on: loop, handler)
    noticeReadiness()
    return giveUp
  }

  /// Calls the waiting handlers if the replica's readiness is known.
  func noticeReadiness() {
    if readiness.hasWaiters, let result = resultOfWaiting { readiness.endWaits(with: result) }
  }

  /// The maximum number of committed entries that a replica may lack and still count as up to date. An entry
  /// can hold thousands of commands.
  private static var backlogMax: UInt64 { 1_000 }

  /// The reason not to send requests to this replica right now; nil if it can serve them.
  var unreadyReason: String? {
    loop.preconditionOnLoop()
    if shutdown.hasBegun { return "the node is stopping" }
    if cluster.around.isGone { return "the node was removed from its cluster" }
    guard let running else { return "the node is not in a cluster yet" }
    if cluster.around.isJoining { return "the node is joining its cluster" }
    if running.driver.isWithdrawn { return "the node's data differs from the others', or is being repaired" }
    if replay != nil { return "the node is replaying its log after a restart" }
    if let reason = leaderlessReason { return reason }
    if let hold = options.readinessHolds.first(where: { !readiness.releasedHolds.contains($0) }) {
      return hold
    }
    let status = running.driver.status
    if status.receivedSnapshotBytes != nil { return "the node is receiving a snapshot" }
    // A follower's own commit index says nothing about the entries that it lacks, and a rolling update waits for readiness.
    if options.automation.safeStopMilliseconds != nil, !readiness.hasCaughtUp, status.role != .leader {
      return "the node is catching up after a start"
    }
    let backlog =
      status.commitIndex.rawValue &- min(status.appliedIndex.rawValue, status.commitIndex.rawValue)
    return backlog > Self.backlogMax ? "the node has \(backlog) committed entries to apply" : nil
  }

  /// The reason why a member counts as having no leader; nil if it has one.
  private var leaderlessReason: String? {
    guard let running else { return nil }
    guard running.driver.hasLeader else { return "the node knows no leader" }
    // Learners don't campaign, so they keep following a leader that is gone.
    let silenceMax = max(options.unreachableMilliseconds, electionMillisecondsMax)
    guard let silence = running.driver.silenceMilliseconds, silence > silenceMax else { return nil }
    return "the node has not heard from its leader, or from a majority, for \(silence) ms"
  }

  private var electionMillisecondsMax: UInt64 {
    UInt64(options.raft.electionTimeoutTicksMax * options.tickMilliseconds)
  }

  /// Whether the node has been without a leader for longer than any ordinary failover takes.
  ///
  /// It counts beats, not time. Counter-example: the process is suspended for a minute, and sends its clients away
  /// a moment before it hears from the leader again.
  var isCutOff: Bool {
    let patience = max(4_000, 4 * electionMillisecondsMax, options.requestMilliseconds / 5 * 2)
    guard readiness.leaderlessBeats > patience / LinkTable.beatMilliseconds, let running else { return false }
    let election = UInt64(running.driver.pace.election * options.tickMilliseconds)
    return readiness.leaderlessBeats > 2 * election / LinkTable.beatMilliseconds && leaderlessReason != nil
  }

  func countLeaderlessBeat() {
    readiness.countBeat(hasLeader: leaderlessReason == nil)
    if isCutOff { for handler in readiness.whileCutOff { handler() } }
  }

  /// The result for callers that wait until the replica is ready; nil while it is still unknown.
  private var resultOfWaiting: Result<Void, ReplicaError>? {
    if shutdown.hasBegun || cluster.around.isGone { return .failure(.notExecuted(.stopping)) }
    guard let running, running.driver.hasLeader, replay == nil, !cluster.around.isJoining else { return nil }
    return running.driver.isWithdrawn ? nil : .success(())
  }
}
