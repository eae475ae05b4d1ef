// Leadership transfers: on request, by priority, on removal, and when the leader's disk or state machine
// stalls (thesis §3.10).

extension Consensus {
  /// A leadership transfer in progress (thesis §3.10).
  struct LeadershipTransfer: Hashable, Sendable {
    let target: NodeID
    let deadline: Ticks
    /// Whether the leader has ordered the target to campaign.
    var isOrdered = false
    /// Whether the leader steps down even if the target doesn't take over.
    var endsLeadership = false
    /// Whether the transfer was started because of priority.
    var isByPriority = false
  }

  // MARK: - On request

  mutating func handleTimeoutNow(from leader: NodeID, into outputs: inout Outputs) {
    guard case .follower(leader: leader) = role, configuration.isVoter(id) else {
      return outputs.trace(.ignored(from: leader, reason: .stale))
    }
    guard !isWriteOverdue, !isApplyingOverdue, !isReluctant else {
      return outputs.trace(.campaignHeldBack(term: hardState.term))
    }
    requestVotes(isTransfer: true, into: &outputs)
  }

  mutating func transferLeadership(to target: NodeID, into outputs: inout Outputs) throws(TransferError) {
    guard isLeader else { throw .notLeader }
    guard target != id, configuration.voters.contains(target) else { throw .notAVoter }
    guard transfer == nil else { throw .alreadyTransferring }
    beginTransfer(
      LeadershipTransfer(target: target, deadline: transferDeadline), into: &outputs)
  }

  mutating func beginTransfer(_ handover: LeadershipTransfer, into outputs: inout Outputs) {
    transfer = handover
    outputs.trace(.transferStarted(to: handover.target))
    orderTransferIfCaughtUp(into: &outputs)
    if let position = progress.position(of: handover.target) {
      sendAppends(to: position, evenIfEmpty: true, into: &outputs)
    }
  }

  /// The best transfer target: of the voters that respond, the one with the most complete log.
  var bestTransferTarget: NodeID? {
    progress.peers.filter { peer in
      configuration.voters.contains(peer.id)
        && peer.lastHeard + (3 * options.heartbeatTicks + restTicks) > now
    }.max { ($0.match, $0.id) < ($1.match, $1.id) }?.id
  }

  mutating func orderTransferIfCaughtUp(into outputs: inout Outputs) {
    guard var handover = transfer, !handover.isOrdered, progress[handover.target]?.match == log.lastIndex
    else { return }
    handover.isOrdered = true
    transfer = handover
    order(handover.target, into: &outputs)
  }

  /// Orders a voter to campaign immediately. From then on, the leader answers no reads under a lease in this
  /// term. The order may take effect at any later time, and votes in that campaign don't wait for the lease
  /// to end (scenario 39).
  private mutating func order(_ target: NodeID, into outputs: inout Outputs) {
    lease.isVoid = true
    send(.timeoutNow, to: target, into: &outputs)
  }

  mutating func expireTransfer(into outputs: inout Outputs) {
    guard let handover = transfer, now >= handover.deadline else { return }
    endTransfer(handover, into: &outputs)
  }

  /// Aborts a transfer.
  mutating func endTransfer(_ handover: LeadershipTransfer, into outputs: inout Outputs) {
    transfer = nil
    outputs.trace(.transferAborted(to: handover.target))
    if handover.isByPriority { priority.tried(handover.target, now: now, options: options) }
    if handover.endsLeadership { giveUp(because: .asked, into: &outputs) }
  }

  // MARK: - Stepping down

  /// Returns whether a majority was heard from within the minimum election timeout (check-quorum,
  /// thesis §6.2). A leader checks this whenever time advances, and steps down if it is false.
  mutating func hasActiveQuorum() -> Bool {
    let (now, id, progress) = (now, id, progress)
    let heard = Quorum.agreed(configuration, scratch: &scratch) { voter in
      voter == id ? now.rawValue : progress[voter]?.lastHeard.rawValue ?? 0
    }
    return Ticks(heard) + (options.electionTimeoutTicksMin + restTicks + pace.silence) > now
      || now < grace.firstRepliesDue
  }

  /// Steps down at the driver's request, after transferring leadership if a voter can take over.
  mutating func stepDown(into outputs: inout Outputs) {
    guard isLeader else { return }
    if transfer != nil {
      transfer?.endsLeadership = true
    } else if let target = bestTransferTarget {
      var handover = LeadershipTransfer(target: target, deadline: transferDeadline)
      handover.endsLeadership = true
      beginTransfer(handover, into: &outputs)
    } else {
      giveUp(because: .asked, into: &outputs)
    }
  }

  /// Steps down and orders the best placed voter to campaign, so that the cluster doesn't have to wait for a
  /// timeout.
  mutating func resign(because reason: TraceEvent.StepDownReason, into outputs: inout Outputs) {
    if let target = bestTransferTarget { order(target, into: &outputs) }
    giveUp(because: reason, into: &outputs)
  }

  /// Becomes a follower without a leader, and lets all other nodes campaign first.
  private mutating func giveUp(because reason: TraceEvent.StepDownReason, into outputs: inout Outputs) {
    becomeFollower(in: hardState.term, leader: nil, because: reason, into: &outputs)
    electionDeadline = now + options.electionTimeoutTicksMax + electionTimeout
  }

  // MARK: - Priority

  /// The schedule for looking for a voter with a higher priority.
  ///
  /// It outlasts a leadership. Counter-example that this prevents: the preferred voter is connected only to
  /// leader 1. Leader 1 transfers leadership to it, and it deposes 1 with the only vote it gets. Another node
  /// is elected, and transfers leadership back to 1, the next preferred voter. If 1 started over, the cluster
  /// would have no leader for a quarter of the time.
  struct LeaderPriorityTimer: Hashable, Sendable {
    private(set) var nextCheck = Ticks.zero
    /// The backoff factor. It doubles with each attempt that isn't known to have succeeded.
    private var patience = 1
    /// The last transfer target, and the time since which it has been heard from as leader.
    private var target: NodeID?
    private var leadsSince: Ticks?
    /// The index of the configuration that this state applies to.
    private var configuredAt = LogIndex.zero

    mutating func restart(configuredAt index: LogIndex, now: Ticks, options: RaftOptions) {
      adapt(to: index, now: now, options: options)
      nextCheck = now + max(2, patience) * options.electionTimeoutTicksMax
    }

    /// Resets the backoff for a new configuration, which may have other priorities or may have fixed the
    /// problem.
    mutating func adapt(to index: LogIndex, now: Ticks, options: RaftOptions) {
      guard index != configuredAt else { return }
      configuredAt = index
      patience = 1
      nextCheck = min(nextCheck, now + 2 * options.electionTimeoutTicksMax)
    }

    mutating func checked(now: Ticks, options: RaftOptions) {
      nextCheck = now + options.electionTimeoutTicksMin
    }

    /// Records a transfer attempt. Until the target is known to remain leader, attempts become less and less
    /// frequent, because each one stops proposals for up to an election timeout.
    mutating func tried(_ node: NodeID, now: Ticks, options: RaftOptions) {
      target = node
      leadsSince = nil
      patience = min(patience * 2, 1024)
      nextCheck = now + patience * options.electionTimeoutTicksMax
    }

    /// Records contact from a leader. The last transfer has succeeded once its target has been leader for a
    /// while.
    mutating func heard(_ leader: NodeID, now: Ticks, options: RaftOptions) {
      guard patience > 1, leader == target else { return }
      guard let since = leadsSince else {
        leadsSince = now
        return
      }
      if now >= since + 4 * options.electionTimeoutTicksMax { patience = 1 }
    }

    mutating func leaderChanged() { leadsSince = nil }
  }

  /// Transfers leadership to a voter of higher priority that holds everything committed. The cluster never
  /// waits for such a voter. Priority plays no part in elections, so a preferred node that is down delays
  /// nothing (scenario 36).
  mutating func preferHigherPriority(into outputs: inout Outputs) {
    priority.adapt(to: configurations.current.index, now: now, options: options)
    guard now >= priority.nextCheck, transfer == nil, !isLeaving else { return }
    priority.checked(now: now, options: options)
    let own = configuration.member(id)?.priority ?? 0
    var best: (priority: UInt8, match: LogIndex, id: NodeID)?
    for peer in progress.peers where configuration.voters.contains(peer.id) {
      let preference = configuration.member(peer.id)?.priority ?? 0
      // While clients write, a distant voter always lacks the latest commit.
      guard preference > own, peer.match >= commitIndex || pace.acknowledgement > 0 && isCaughtUp(peer.id),
        peer.lastHeard + options.electionTimeoutTicksMin > now
      else { continue }
      let candidate = (preference, peer.match, peer.id)
      if let known = best, candidate <= known { continue }
      best = candidate
    }
    guard let best else { return }
    var handover = LeadershipTransfer(target: best.id, deadline: transferDeadline)
    handover.isByPriority = true
    beginTransfer(handover, into: &outputs)
  }

  // MARK: - Overdue writes

  /// Whether a change has been waiting to become durable for longer than ``RaftOptions/writeOverdueTicks``.
  ///
  /// The usual syncs of a majority don't count. Counter-example: all disks take a second, so each leader resigns in turn.
  var isWriteOverdue: Bool {
    writes.oldestWaiting.map { now >= $0 + (options.writeOverdueTicks + 3 * pace.sync) } ?? false
  }

  /// Resigns if only this leader's disk hangs, because it then can't apply entries or answer its clients.
  /// First, a majority without it must prove that *their* disks work, by acknowledging an entry appended
  /// after the write was found overdue.
  ///
  /// Counter-example that this prevents: all nodes write to one shared storage system, which hangs. If a
  /// leader resigned because of its own write alone, its successor's vote would hang as well. The cluster
  /// would have no leader, although waiting would have been enough.
  mutating func watchOwnWrites(into outputs: inout Outputs) {
    guard isWriteOverdue else {
      overdueProbe = nil
      return
    }
    guard let probe = overdueProbe else {
      appendOwn(bytes: 0)
      overdueProbe = log.lastIndex
      outputs.trace(.writeOverdue(term: hardState.term))
      return replicate(into: &outputs)
    }
    let (id, progress) = (id, progress)
    let others = Quorum.agreed(configuration, scratch: &scratch) { voter in
      voter == id ? 0 : progress[voter]?.match.rawValue ?? 0
    }
    if LogIndex(others) >= probe { resign(because: .writeOverdue, into: &outputs) }
  }
}

// MARK: - Stalled state machines

extension Consensus {
  /// The time since which there have been entries to apply but none was applied.
  struct ApplyStallTimer: Hashable, Sendable {
    private(set) var since: Ticks?
    private var index = LogIndex.zero
    /// The voters that were offered leadership since then.
    var offered: [NodeID] = []

    /// Updates the watch after time has passed.
    mutating func notice(_ applied: LogIndex, isBehind: Bool, _ now: Ticks) {
      if isBehind, applied == index, since != nil { return }
      since = isBehind ? now : nil
      index = applied
      if !offered.isEmpty { offered = [] }
    }

    mutating func offer(to node: NodeID) { offered.append(node) }

    mutating func excuse(_ now: Ticks) { if since != nil { since = now } }
  }

  /// Whether the applier has been stalled for longer than ``RaftOptions/writeOverdueTicks`` although there
  /// was something to apply.
  var isApplyingOverdue: Bool {
    applying.since.map { now >= $0 + options.writeOverdueTicks } ?? false
  }

  /// Transfers leadership if this leader's state machine has stalled, because it then can't answer its
  /// clients, whatever it commits. The best placed voter is asked first, and rejects the transfer if its own
  /// state machine has stalled. The leader then asks the next one, and each voter once.
  ///
  /// The node remains leader until another one has taken over. Counter-example to resigning first: a command
  /// takes a second on every node. The cluster would lose its leader, and the log would get no new entries,
  /// for no benefit.
  mutating func watchApplying(into outputs: inout Outputs) {
    guard isApplyingOverdue, transfer == nil, !isLeaving else { return }
    let candidates = progress.peers.filter { peer in
      configuration.voters.contains(peer.id) && !applying.offered.contains(peer.id)
        && peer.lastHeard + (3 * options.heartbeatTicks + restTicks) > now
    }
    guard let target = candidates.max(by: { ($0.match, $0.id) < ($1.match, $1.id) })?.id else { return }
    if applying.offered.isEmpty { outputs.trace(.applyingOverdue(term: hardState.term)) }
    applying.offer(to: target)
    beginTransfer(
      LeadershipTransfer(target: target, deadline: transferDeadline), into: &outputs)
  }
}

/// The reason a leadership transfer did not start.
public enum TransferError: Error, Hashable, Sendable, CustomStringConvertible {
  /// This node isn't the leader.
  case notLeader
  /// The target is this node, or isn't a voter.
  case notAVoter
  /// Another transfer is in progress.
  case alreadyTransferring

  public var description: String {
    switch self {
    case .notLeader: "this node is not the leader"
    case .notAVoter: "leadership can only be handed to another voter"
    case .alreadyTransferring: "leadership is already being handed over"
    }
  }
}
