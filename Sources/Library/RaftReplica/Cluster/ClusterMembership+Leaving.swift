import RaftCore
import RaftTransport

// The steps by which members leave, and the notices for nodes that were removed.

/// The state of a node that is leaving its cluster. Times are in milliseconds.
struct LeaveState {
  /// The time at which the node stops in any case.
  let deadline: UInt64
  /// The time at which the node next asks to be removed.
  var nextAsk: UInt64
  /// The reason why the node hasn't left yet.
  var obstacle = "no leader removed this node before the timeout"
}

extension ClusterMembership {
  // MARK: - The leaving member

  /// Removes this node from its cluster, then stops it. After a timeout, stops it in any case.
  package mutating func leave() {
    guard let configuration = standing?.configuration, configuration.member(identity.node) != nil else {
      return act(.stop)
    }
    guard configuration.voters != [identity.node] else {
      report(.leaveFailed(reason: "it is the only voter, so no other node would hold the data"))
      return act(.stop)
    }
    departure = LeaveState(deadline: now + options.leaveMilliseconds, nextAsk: now)
    askToLeave()
  }

  mutating func askToLeave() {
    guard let departure else { return }
    guard now < departure.deadline else {
      report(.leaveFailed(reason: departure.obstacle))
      self.departure = nil
      return act(.stop)
    }
    self.departure?.nextAsk = now + KnownPeers.askMilliseconds
    if standing?.isLeader == true {
      propose([.remove(identity.node)], for: .departure)
    } else if let leader = standing?.leader {
      send(identity.node.rawValue, .leave, to: leader)
    }
  }

  /// Completes the removal, now that the configuration without this node is committed.
  mutating func didLeave() {
    around.wasMember = false
    around.isGone = true
    guard departure != nil else { return report(.removed(from: identity.cluster)) }
    departure = nil
    report(.left(identity.cluster))
    act(.stop)
  }

  /// Handles a member's request to be removed. The member repeats it until it is removed, so a rejection
  /// needs no response.
  mutating func receiveLeave(_ frame: Frame) {
    if standing?.isLeader == true { propose([.remove(frame.header.sender)], for: .news([])) }
  }

  /// Makes a stopping voter a learner, or removes a stopping node from its standby, if this node leads. The node repeats its request,
  /// like one that leaves.
  mutating func takeVote(of node: NodeID) {
    guard let standing, standing.isLeader, !around.rivals.contains(node) else { return }
    if standing.configuration.voters.contains(node) { propose([.demote(node)], for: .news([])) }
    if standing.configuration.standbys.contains(node) { propose([.remove(node)], for: .news([])) }
  }

  /// Handles a member's notice that this node is no longer a member.
  mutating func receiveRemoved(_ frame: Frame) throws(MalformedBytes) {
    let notice = try RemovedNotice(decoding: frame.body)
    if rejoins {
      // An uncommitted configuration may be newer than the notice, and yet never take effect.
      guard !around.isJoining, standing?.committed?.index ?? .zero <= notice.index else { return }
      around.removedAt = notice.index
      return rejoin()
    }
    guard let standing, !around.isJoining, around.wasMember, standing.newest.index <= notice.index else {
      return
    }
    didLeave()
  }

  // MARK: - Silent members

  /// Removes a member that is gone for good, or demotes a silent extra member, if that is enabled and this node leads.
  mutating func removeAbsent() {
    guard departure == nil, let standing, standing.isLeader,
      !standing.configuration.isJoint, standing.isCommitted
    else { return }
    let (now, tick) = (now, UInt64(options.tickMilliseconds))
    func silence(of peer: PeerStatus) -> UInt64 { now - min(now, peer.lastHeard.rawValue * tick) }
    let presence = UInt64(options.raft.electionTimeoutTicksMax) * tick
    let present = [identity.node] + peers.filter { silence(of: $0) <= presence }.map(\.id)
    let policy = DeadMemberRemovalPolicy(votersMin: options.votersMin)
    let automation = options.automation
    noteAbsentSites(in: standing.configuration, present: present)
    let longest = peers.sorted {
      (silence(of: $1), $0.id) < (silence(of: $0), $1.id)
    }
    for peer in longest where !around.rivals.contains(peer.id) {
      guard let member = standing.configuration.member(peer.id),
        !automation.permanentMembers.contains(member.address)
      else { continue }
      let excused = around.absentSites.first { $0.name == member.site }?.at ?? 0
      let isDead = min(silence(of: peer), now - excused) >= options.removeAbsentMilliseconds ?? .max
      let losesVote =
        automation.isElastic && standing.configuration.isVoter(peer.id)
        && silence(of: peer) >= max(AutomaticMembershipPolicy.demotionMilliseconds, presence)
      guard isDead || losesVote else { continue }
      switch policy.judge(member, in: standing.configuration, present: present) {
      case .keep(let reason): report(.absentKept(address: member.address, reason: reason))
      case .remove where !isDead: return takeVote(of: member.id)
      case .remove:
        // Removes one at a time, because each decision depends on the members that the previous one left.
        let event = ReplicaEvent.removingAbsent(address: member.address, milliseconds: silence(of: peer))
        return propose([.remove(member.id)], for: .news([event]))
      }
    }
  }

  /// Records the standbys without a majority. Their members' silence counts only from its return. Otherwise, the last node to
  /// reconnect after a broken link would be removed.
  private mutating func noteAbsentSites(in configuration: Configuration, present: [NodeID]) {
    around.absentSites.removeAll { site in !configuration.members.contains { $0.site == site.name } }
    for name in Set(configuration.members.map(\.site)).sorted() where name != configuration.activeSite {
      let members = configuration.members.filter { $0.site == name }
      guard 2 * members.count(where: { present.contains($0.id) }) <= members.count else { continue }
      around.absentSites = around.absentSites.filter { $0.name != name } + [(name, now)]
    }
  }
}
