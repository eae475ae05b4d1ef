import RaftCore

/// Finds the problems that no single moment shows. Counter-example to judging only the present: leaders are deposed every
/// ten seconds, and between two elections all looks well.
struct RecurringProblemDetector {
  /// The latest times at which something happened, in milliseconds.
  private struct EventTimes {
    private var times: [UInt64] = []

    /// Notes an occurrence. Returns whether it is the third within `span`.
    mutating func repeats(at now: UInt64, within span: UInt64) -> Bool {
      times = times.suffix(2) + [now]
      return times.count == 3 && now - times[0] <= span
    }
  }

  /// The time in which a node must have applied what was committed, or come closer to the leader.
  private static let lagSecondsMax = 5

  /// The time at which an operator last asked this node to transfer leadership, in milliseconds.
  var transferredAt: UInt64?
  /// Whether a write has timed out or was rejected as `busy` since the last look.
  var hasWriteFailed = false
  private var isLeader = false
  private var isDeposed = false
  private var depositions = EventTimes()
  private var failures = EventTimes()
  private var refusedConnections: UInt64 = 0
  private var pursuit: (goal: UInt64, lag: UInt64, seconds: Int)?

  mutating func note(_ role: ReplicaRole) {
    if exchange(&isLeader, with: role == .leader), role != .leader { isDeposed = true }
  }

  /// Raises what the last second has shown.
  mutating func look(at status: NodeStatus, refused: UInt64, now: UInt64, on board: inout ActiveProblems) {
    let address = status.address
    if exchange(&refusedConnections, with: refused) < refused {
      let advice =
        "Close client connections, or restart it with a larger --max-clients and enough open files."
      board.raise(rejectionOf: "connections", at: address, advice: advice, now: now)
    }
    if exchange(&isDeposed, with: false), transferredAt.map({ now - $0 > 10_000 }) ?? true,
      depositions.repeats(at: now, within: 300_000)
    {
      let problem = Problem(
        .frequentElections, at: address,
        "\(address) has lost the leadership three times within five minutes, and clients wait during each election.",
        advice:
          "Check the network, the disks and the load of the machines. If they are just slow, restart the nodes with a larger --election-timeout."
      )
      board.raise(problem, for: 60_000, at: now)
    }
    // Without a leader, the failures have a better explanation.
    if exchange(&hasWriteFailed, with: false), status.leaderAddress != nil,
      failures.repeats(at: now, within: 30_000)
    {
      let problem = Problem(
        .writesFailing, at: address,
        "Writes through \(address) keep timing out or being rejected as busy, although there is a leader.",
        advice: "Send fewer or smaller writes at once, or look for a slow disk, link or command:",
        commands: [TextFormatting.command("raftnode", "status", "--watch", "--ip", address)])
      board.raise(problem, for: 15_000, at: now)
    }
    lookAtLag(status, now: now, on: &board)
  }

  private mutating func lookAtLag(_ status: NodeStatus, now: UInt64, on board: inout ActiveProblems) {
    let applied = status.appliedIndex.rawValue
    // A node can't know of commits beyond its own log, so it takes the leader's word too.
    let told = min(status.members.first { $0.id == status.id }?.lag ?? 0, 1 << 62)
    let lag = max(told, UInt64(clamping: status.appliedIndex.distance(to: status.commitIndex)))
    let isExcused = status.leaderAddress == nil || status.receivedSnapshotBytes != nil
    guard let (goal, formerLag, seconds) = pursuit, applied < goal, lag >= formerLag, !isExcused else {
      if pursuit?.seconds ?? 0 >= Self.lagSecondsMax { board.clear(.behind) }
      pursuit = lag > 0 ? (applied &+ lag, lag, 0) : nil
      return
    }
    pursuit?.seconds += 1
    if seconds + 1 >= Self.lagSecondsMax { board.raise(status.problem(lacking: Int(lag)), for: nil, at: now) }
  }
}
