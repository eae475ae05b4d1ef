import RaftCore
import RaftTransport

extension FrameKind {
  /// A node that was told to stop sends its ``SafeStopPhase``, until it has stopped.
  static let stopPhase = FrameKind(rawValue: 56)
}

/// The progress of a node that was told to stop. A process never returns to an earlier phase.
enum SafeStopPhase: UInt8, ByteCodable, Sendable {
  /// The node serves until the cluster can do without it.
  case waiting = 1
  /// The node asks the leader to take its vote, or to remove it from its standby.
  case resigning
  case going

  func encode(into writer: inout ByteWriter) { writer.write(rawValue) }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    let number = try reader.readUInt8()
    guard let phase = Self(rawValue: number) else {
      throw MalformedBytes("the shutdown phase must be 1 to 3, not \(number)", offset: 0)
    }
    self = phase
  }
}

/// The decision when a node that was told to stop may do so, as a value. Times are in milliseconds.
///
/// Each node decides for itself, by the rule of `status --can-stop`. Permissions from the leader would be lost in the
/// election that its own stop causes.
struct SafeStopPolicy: Sendable {
  /// The interval at which a stopping node decides, and announces its phase.
  static let intervalMilliseconds: UInt64 = 100
  /// The time for which a voter only announces its stop. Otherwise, two that are told at once would count on each other.
  static let noticeMilliseconds: UInt64 = 1_000
  /// The time without a majority after which a voter stops. With less, a brief partition would become a lasting outage.
  private static let outageMilliseconds: UInt64 = 10_000

  /// This node's phase; nil until it is told to stop.
  private(set) var phase: SafeStopPhase?
  /// The reason why the cluster needs this node; nil if it doesn't. It remains if the wait has timed out.
  private(set) var obstacle: String?
  private var begunAt: UInt64 = 0
  /// The last time at which the cluster had a majority, or else ``begunAt``.
  private var majorityAt: UInt64 = 0
  private var resignedAt: UInt64?
  private var others: [(node: NodeID, boot: UInt64, phase: SafeStopPhase)] = []

  /// Records the phase of another node's process.
  mutating func note(_ phase: SafeStopPhase, of node: NodeID, boot: UInt64) {
    others = others.filter { $0.node != node }.suffix(Configuration.memberLimit) + [(node, boot, phase)]
  }

  /// Forgets the phase of a node that has restarted.
  mutating func noteProcess(of node: NodeID, boot: UInt64) {
    others.removeAll { $0.node == node && $0.boot != boot }
  }

  mutating func begin(at now: UInt64) {
    phase = .waiting
    begunAt = now
    majorityAt = now
  }

  /// Moves on to the phase that the state of the cluster allows.
  mutating func advance(to now: UInt64, _ status: NodeStatus, options: ReplicaOptions) {
    guard phase == .waiting || phase == .resigning else { return }
    let voters = status.members.filter(\.isVoter)
    let isVoter = voters.contains { $0.id == status.id }
    // If no leader takes its vote, the node eventually stops like a permanent member.
    let mayLeave =
      options.automation.isExtra(status.address) && now < (resignedAt ?? now) + options.leaveMilliseconds
    let mayResign = mayLeave && voters.count > 1
    obstacle = nil
    // A standby's members count toward its majority. Otherwise, one that shrinks from seven nodes to three would never have one again.
    if mayLeave, status.isAtStandby {
      (phase, resignedAt) = (.resigning, resignedAt ?? now)
      return
    }
    if isVoter ? voters.count < 3 && !mayResign : status.changeIndex == nil {
      phase = .going
      return
    }
    guard now >= begunAt + Self.noticeMilliseconds else { return }
    guard !isFutile(status, now: now) else {
      phase = .going
      return
    }
    obstacle = obstacle(in: status, isResigning: mayResign)
    if obstacle == nil, mayResign {
      phase = .resigning
      resignedAt = resignedAt ?? now
    }
    let isLate = now >= begunAt + (options.automation.safeStopMilliseconds ?? 0)
    if isLate || obstacle == nil && !mayResign { phase = .going }
  }

  private func phase(of member: NodeStatus.MemberStatus) -> SafeStopPhase? {
    others.first { $0.node == member.id }?.phase
  }

  /// Returns whether waiting protects nothing, because the whole cluster is stopping or has no majority.
  ///
  /// A voter that is down counts as stopping. Otherwise, the shutdown of a degraded cluster would take the whole timeout.
  private mutating func isFutile(_ status: NodeStatus, now: UInt64) -> Bool {
    let voters = status.members.filter(\.isVoter)
    let running = voters.count(where: \.isReachable)
    let staying = voters.filter { $0.id != status.id && phase(of: $0) == nil }
    guard 2 * running > voters.count || status.leaderAddress != nil else {
      return staying.isEmpty || now >= majorityAt + Self.outageMilliseconds
    }
    majorityAt = now
    return staying.isEmpty || 2 * running > voters.count && !staying.contains(where: \.isReachable)
  }

  private func obstacle(in status: NodeStatus, isResigning: Bool) -> String? {
    var known = status
    for (position, member) in status.members.enumerated() where member.address != status.leaderAddress {
      // A member counts only once the leader has confirmed its progress.
      known.members[position].isCaughtUp = member.isCaughtUp ?? false
    }
    // Of the nodes that wait, the one with the lowest address goes first.
    let ahead = status.members.filter { member in
      phase(of: member).map { $0 != .waiting || member.address < status.address } ?? false
    }
    return ClusterHealthVerdict(known).obstacle(
      toStopping: status.address, after: ahead.map(\.id), givesUpVote: isResigning)
  }

  /// Returns the problem for operators while the node at `address` is held up.
  func problem(at address: String) -> Problem? {
    guard phase != .going, let obstacle else { return nil }
    return Problem(
      .stopWaits, at: address, "\(address) was told to stop, but the cluster needs it: \(obstacle).",
      advice:
        "It stops once the other voters are up, or when --safe-stop expires. A second signal stops it at once."
    )
  }
}
