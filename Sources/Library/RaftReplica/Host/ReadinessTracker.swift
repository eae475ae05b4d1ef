import RaftCore
import RaftTransport

/// Decides whether a replica can serve requests. It has the callers that wait for that, and those that want to learn when
/// the replica has long been unable to.
final class ReadinessTracker {
  typealias Handler = (Result<Void, ReplicaError>) -> Void

  /// The stages of a node's life in which it serves no requests.
  struct NotReadyFlags {
    let isJoining: Bool
    let isReplaying: Bool
    let isRemoved: Bool
    let isStopping: Bool
    let isOutnumbered: Bool
  }

  /// The maximum number of committed entries that a replica may lack and still count as up to date. An entry
  /// can hold thousands of commands.
  private static var backlogMax: UInt64 { 1_000 }

  private var waiters: [(number: Int, timer: LoopTimer?, handler: Handler)] = []
  private var lastNumber = 0
  /// The number of beats since the node last had a leader.
  private var leaderlessBeats: UInt64 = 0
  private var cutOffHandlers: [() -> Void] = []
  private var releasedHolds: Set<String> = []
  private var hasCaughtUp = false
  /// Whether the designated site lags by more than its limit, so that the leader serves nothing.
  var isLagExceeded = false
  private let context: HostComponentContext

  init(_ context: HostComponentContext) {
    self.context = context
  }

  var hasWaiters: Bool { !waiters.isEmpty }

  /// Adds a caller, and returns a function that ends its wait at once.
  func wait(within milliseconds: UInt64?, _ handler: @escaping Handler) -> () -> Void {
    lastNumber += 1
    let giveUp = { [weak self, number = lastNumber] in
      guard let self, let position = waiters.firstIndex(where: { $0.number == number }) else { return }
      let ended = waiters.remove(at: position)
      ended.timer?.cancel()
      ended.handler(.failure(.notExecuted(.deadline)))
    }
    waiters.append((lastNumber, milliseconds.map { context.loop.schedule(after: $0, giveUp) }, handler))
    return giveUp
  }

  /// Calls the waiting handlers if the replica's readiness is known.
  func endWaitsIfKnown(in lifecycle: NotReadyFlags) {
    guard let result = resultOfWaiting(in: lifecycle) else { return }
    for waiter in exchange(&waiters, with: []) {
      waiter.timer?.cancel()
      waiter.handler(result)
    }
  }

  /// Ends one of ``ReplicaOptions/readinessHolds``.
  func release(hold: String) { releasedHolds.insert(hold) }

  /// Records that this process has led, or that a leader has reported it as caught up.
  func didCatchUp() { hasCaughtUp = true }

  /// Adds a handler that is called at every beat while ``isCutOff``.
  func whileCutOff(_ handler: @escaping () -> Void) { cutOffHandlers.append(handler) }

  /// Returns the reason not to send requests to this replica right now; nil if it can serve them.
  func unreadyReason(in lifecycle: NotReadyFlags) -> String? {
    context.loop.preconditionOnLoop()
    if lifecycle.isStopping { return "the node is stopping" }
    if lifecycle.isRemoved { return "the node was removed from its cluster" }
    guard let running = context.running else { return "the node is not in a cluster yet" }
    if lifecycle.isJoining { return "the node is joining its cluster" }
    if isFenced { return "the node is fenced, because another site has taken over" }
    if running.driver.isClaimed { return "the node's address is that of a member of another cluster" }
    if running.driver.isApart {
      return "the node is alone in its cluster, and its peers may be in another one; see raftnode status"
    }
    if running.driver.isWithdrawn { return "the node's data differs from the others', or is being repaired" }
    if running.driver.isWaitingForDecision { return "the node waits before a command that has crashed nodes" }
    if lifecycle.isReplaying { return "the node is replaying its log after a restart" }
    if let reason = leaderlessReason { return reason }
    if !running.driver.isLevelServed {
      return "the node waits for its leader to raise the feature level to \(FeatureLevel.lowestServed)"
    }
    if lifecycle.isOutnumbered { return "the node is alone in its cluster, and its peers are in another one" }
    if let hold = context.options.readinessHolds.first(where: { !releasedHolds.contains($0) }) {
      return hold
    }
    let status = running.driver.statusInPlace
    if status.receivedSnapshotBytes != nil { return "the node is receiving a snapshot" }
    // A follower's own commit index says nothing about the entries that it lacks, and a rolling update waits for readiness.
    if context.options.automation.safeStopMilliseconds != nil, !hasCaughtUp, status.role != .leader {
      return "the node is catching up after a start"
    }
    let backlog =
      status.commitIndex.rawValue &- min(status.appliedIndex.rawValue, status.commitIndex.rawValue)
    return backlog > Self.backlogMax ? "the node has \(backlog) committed entries to apply" : nil
  }

  /// The reason why a member counts as having no leader; nil if it has one.
  private var leaderlessReason: String? {
    guard let running = context.running else { return nil }
    guard running.driver.hasLeader else { return "the node knows no leader" }
    if isLagExceeded { return "the standby lags by more than its max-lag" }
    // Learners don't campaign, so they keep following a leader that is gone.
    let silenceMax = max(context.options.unreachableMilliseconds, electionMillisecondsMax)
    guard let silence = running.driver.silenceMilliseconds, silence > silenceMax else { return nil }
    return "the node has not heard from its leader, or from a majority, for \(silence) ms"
  }

  private var isFenced: Bool { context.identity.fork?.phase == .fenced }

  private var electionMillisecondsMax: UInt64 {
    UInt64(context.options.raft.electionTimeoutTicksMax * context.options.tickMilliseconds)
  }

  /// Whether the node has been without a leader for longer than any ordinary failover takes.
  ///
  /// It counts beats, not time. Otherwise, a process that was suspended for a minute would send its clients away
  /// a moment before it hears from the leader again.
  var isCutOff: Bool {
    if isFenced { return true }
    let timeout = max(4_000, 4 * electionMillisecondsMax, context.options.requestMilliseconds / 5 * 2)
    guard leaderlessBeats > timeout / PeerLinkTable.beatMilliseconds, let running = context.running else {
      return false
    }
    let election = UInt64(running.driver.pace.election * context.options.tickMilliseconds)
    return leaderlessBeats > 2 * election / PeerLinkTable.beatMilliseconds && leaderlessReason != nil
  }

  /// Whether the node knows that it can't serve data. Unlike ``unreadyReason(in:)``, this stays false during an election or a backlog.
  func isOutOfService(in lifecycle: NotReadyFlags) -> Bool {
    guard let running = context.running else { return true }
    return lifecycle.isJoining || lifecycle.isReplaying || lifecycle.isRemoved || isCutOff
      || running.driver.isWithdrawn || !running.driver.isLevelServed || running.driver.core.isStuck
  }

  func countBeat() {
    leaderlessBeats = leaderlessReason == nil ? 0 : leaderlessBeats + 1
    if isCutOff { for handler in cutOffHandlers { handler() } }
  }

  /// Returns the result for callers that wait until the replica is ready; nil while it is still unknown.
  private func resultOfWaiting(in lifecycle: NotReadyFlags) -> Result<Void, ReplicaError>? {
    if lifecycle.isStopping || lifecycle.isRemoved { return .failure(.notExecuted(.stopping)) }
    if isFenced { return .failure(.notExecuted(.notReady)) }
    guard let running = context.running, running.driver.hasLeader, !lifecycle.isReplaying,
      !lifecycle.isJoining, running.driver.isLevelServed
    else { return nil }
    return running.driver.isWithdrawn || running.driver.isWaitingForDecision ? nil : .success(())
  }
}
