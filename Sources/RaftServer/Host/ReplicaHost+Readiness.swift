import RaftCore
import RaftTransport

// Callers waiting until the replica can serve requests.

/// A caller that waits until the replica can serve requests.
final class ReadinessWaiter {
  fileprivate var timer: LoopTimer?
  fileprivate let handler: (Result<Void, ReplicaError>) -> Void

  fileprivate init(_ handler: @escaping (Result<Void, ReplicaError>) -> Void) { self.handler = handler }
}

extension ReplicaHost {
  /// Calls the handler as soon as the replica can serve requests, once it is certain that it never will, or
  /// after the timeout.
  ///
  /// - Returns: A function that ends the wait at once.
  func whenReady(
    within milliseconds: UInt64?, _ handler: @escaping (Result<Void, ReplicaError>) -> Void
  ) -> () -> Void {
    loop.preconditionOnLoop()
    let waiter = ReadinessWaiter(handler)
    let giveUp = { [weak self, weak waiter] in
      guard let self, let position = awaitingReadiness.firstIndex(where: { $0 === waiter }) else { return }
      let ended = awaitingReadiness.remove(at: position)
      ended.timer?.cancel()
      ended.handler(.failure(.notExecuted(.deadline)))
    }
    waiter.timer = milliseconds.map { loop.schedule(after: $0, giveUp) }
    awaitingReadiness.append(waiter)
    noticeReadiness()
    return giveUp
  }

  /// Calls the waiting handlers if the replica's readiness is known.
  func noticeReadiness() {
    guard !awaitingReadiness.isEmpty, let result = readiness else { return }
    let waiters = awaitingReadiness
    awaitingReadiness = []
    for waiter in waiters {
      waiter.timer?.cancel()
      waiter.handler(result)
    }
  }

  /// The maximum number of committed entries that a replica may lack and still count as up to date. An entry
  /// can hold thousands of commands.
  private static var backlogMax: UInt64 { 1_000 }

  /// The reason not to send requests to this replica right now; nil if it can serve them.
  var unreadyReason: String? {
    loop.preconditionOnLoop()
    if isStopped || isDraining { return "the node is stopping" }
    if cluster.around.isGone { return "the node was removed from its cluster" }
    guard let running else { return "the node is in no cluster yet" }
    if cluster.around.isJoining { return "the node is joining its cluster" }
    if running.driver.isWithdrawn { return "the node's data differs from the others', or is being repaired" }
    if replay != nil { return "the node applies its log again after a start" }
    if let reason = leaderlessReason { return reason }
    let status = running.driver.status
    if status.receivedSnapshotBytes != nil { return "the node is receiving a snapshot" }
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
    guard let silence = running.driver.status.silenceMilliseconds, silence > silenceMax else { return nil }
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
    return leaderlessBeats > patience / LinkTable.beatMilliseconds && leaderlessReason != nil
  }

  func countLeaderlessBeat() {
    leaderlessBeats = leaderlessReason == nil ? 0 : leaderlessBeats + 1
    if isCutOff { for handler in whileCutOff { handler() } }
  }

  /// The result for callers that wait until the replica is ready; nil while it is still unknown.
  private var readiness: Result<Void, ReplicaError>? {
    if isStopped || isDraining || cluster.around.isGone { return .failure(.notExecuted(.stopping)) }
    guard let running, running.driver.hasLeader, replay == nil, !cluster.around.isJoining else { return nil }
    return running.driver.isWithdrawn ? nil : .success(())
  }
}
