/// A leader's right to answer reads without a heartbeat round. For a while after a majority has heard from
/// the leader, no other node can have been elected (thesis §6.4.1).
///
/// This assumes that, during a minimum election timeout, no node's clock gains more than
/// ``RaftOptions/leaseClockDriftPercentMax`` percent on another's. Clocks must count the time that a process
/// is suspended, and the driver must pass in the time before every input.
struct LeaderLease: Sendable {
  /// The send times of the last heartbeat rounds. Round `r` is at `r % count`.
  private var sent: [Ticks] = []
  private var lastRound: UInt64 = 0
  /// Whether the leader can't use leases anymore in this term.
  var isVoid = false

  private static let remembered: UInt64 = 64

  mutating func restart() {
    sent.removeAll(keepingCapacity: true)
    lastRound = 0
    isVoid = false
  }

  mutating func roundSent(_ round: UInt64, at now: Ticks) {
    if sent.isEmpty { sent = [Ticks](repeating: .zero, count: Int(Self.remembered)) }
    sent[Int(round % Self.remembered)] = now
    lastRound = round
  }

  /// Returns the time at which `round` was sent, or nil if it is no longer known. A lease starts then, not
  /// when the reply arrives, because the follower may have received the heartbeat long before.
  func sent(_ round: UInt64) -> Ticks? {
    guard round > 0, round <= lastRound, lastRound - round < Self.remembered, !sent.isEmpty else {
      return nil
    }
    return sent[Int(round % Self.remembered)]
  }
}

extension Consensus {
  /// Returns whether this leader may answer a read immediately, from its commit index.
  mutating func holdsLease() -> Bool {
    guard isLeader, configuration.usesLeaseReads, !lease.isVoid, hasCommittedInTerm else { return false }
    let (now, id, progress) = (now, id, progress)
    let start = Quorum.agreed(configuration, scratch: &scratch) { voter in
      voter == id ? now.rawValue : progress[voter]?.leaseStart.rawValue ?? 0
    }
    let lasts = options.leaseTicks(within: min(options.electionTimeoutTicksMin, leaseTimeout))
    return start > 0 && lasts > 0 && now < Ticks(start) + lasts
  }

  /// Records a peer's reply to a round. It counts towards a lease only if the peer holds the configuration in
  /// force, and with it the rule not to vote for another node in the meantime.
  ///
  /// Counter-example that this prevents: leases are switched on. Follower F replies to a heartbeat but
  /// doesn't have that entry yet. F's connection breaks, and it starts a pre-vote immediately and is elected,
  /// while the leader still counts on it.
  mutating func noteLease(of position: Int, round: UInt64) {
    guard configuration.usesLeaseReads, let sent = lease.sent(round) else { return }
    let index = configurations.current.index
    progress.modify(position) { peer in
      if peer.match >= index { peer.leaseStart = max(peer.leaseStart, sent) }
    }
  }

  /// Whether a lease may depend on this node not voting for any node but the leader. After a restart, the
  /// node doesn't remember which leader it replied to, so it waits just as long
  /// (``RaftNode/init(id:recovered:options:seed:now:)``).
  var isBoundByLease: Bool {
    configuration.usesLeaseReads
      && now < lastLeaderContact + max(options.electionTimeoutTicksMin, leaseTimeout)
  }

  /// The minimum election timeout that leases are based on, or 0 while they are off. Options can differ
  /// between nodes, so leaders use the shorter of this and their own timeout, and followers the longer.
  ///
  /// Counter-example that this prevents: the leader's own timeout is 100 ticks. Its followers are restarted
  /// one after the other with a timeout of 30, and are then cut off from it. They elect another leader after
  /// 60 ticks, while the first one answers reads under its lease until tick 88.
  private var leaseTimeout: Int { Int(configuration.leaseTimeoutTicks ?? 0) }

  /// The additional time that this node waits before it votes for itself, beyond its own options. Its own
  /// vote could end a lease like any other.
  var leaseDelay: Int { max(0, leaseTimeout - options.electionTimeoutTicksMin) }
}
