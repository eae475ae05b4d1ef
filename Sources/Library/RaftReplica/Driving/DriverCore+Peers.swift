import RaftCore
import RaftTransport

extension DriverCore {
  /// Handles a new connection to a peer.
  mutating func linkUp(
    _ peer: NodeID, _ trafficClass: TrafficClass, reading level: UInt8, running version: UInt32
  ) {
    let isNews = links.set(true, peer, trafficClass, now: now.ticks)
    if trafficClass == .consensus {
      links.setLevel(level, version: version, of: peer)
      tellHistory(to: peer)
      node.connected(to: peer)
      checksLinkChanged(to: peer, isUp: true)
    }
    if trafficClass == .bulk { didLoseFrames(isFull: false) } else { tellTime(to: peer) }
    if isNews, node.configuration.member(peer) != nil {
      effects.report(.memberReachable(address: name(of: peer)))
    }
  }

  /// Handles the loss of a connection to a peer. Frames sent on it may or may not have arrived.
  mutating func linkDown(_ peer: NodeID, _ trafficClass: TrafficClass) {
    _ = links.set(false, peer, trafficClass, now: now.ticks)
    effects.forget(peer)
    // The peer may return with another version.
    if trafficClass == .consensus { links.setLevel(nil, of: peer) }
    if trafficClass == .consensus { checksLinkChanged(to: peer, isUp: false) }
    node.connectionLost(to: peer, into: &outputs)
  }

  /// Handles a beat from a peer.
  mutating func beat(from peer: NodeID) {
    guard links.beat(from: peer, now: now.ticks), node.configuration.member(peer) != nil else { return }
    effects.report(.memberReachable(address: name(of: peer)))
  }

  /// Reports members that are silent or can no longer catch up from the log, and a store that hangs or resumes.
  mutating func reportDelays() {
    for peer in links.takeSilent(now: now.ticks) where node.configuration.member(peer) != nil {
      effects.report(.memberUnreachable(address: name(of: peer)))
    }
    if node.isLeader {
      for peer in reported.update(leftBehind: node.peersLeftBehind) {
        effects.report(.memberLeftBehind(address: name(of: peer)))
      }
    }
    let hangs = node.isWriteOverdue
    if reported.update(storeHangs: hangs) { effects.report(hangs ? .storeHangs : .storeGoesOn) }
  }

  /// Reports when entries may be lost, and when they have been regained. The store must record the latter as
  /// well.
  private mutating func reportLoss() {
    guard reported.update(lacksEntries: node.isRegaining) else { return }
    if node.isRegaining { return effects.report(.entriesLost(after: node.lastEntry.index)) }
    disk.waiting.append(.didRegain)
    effects.report(.entriesRegained)
  }

  /// Reports a change of role or leader. If the leader has changed, repeats the read requests that it hasn't
  /// answered.
  mutating func reportChanges() {
    reportLoss()
    let role = currentRole
    if reported.update(role: role) {
      if role == .leader { time.didBecomeLeader() }
      effects.report(.roleChanged(role, term: node.term))
    }
    guard reported.update(leader: node.leader, in: node.term) else { return }
    reads.leaderChanged(now: now.ticks)
    effects.report(.leaderChanged(address: node.leader.map { name(of: $0) }, term: node.term))
  }

  private var currentRole: ReplicaRole {
    switch node.role {
    case .leader: .leader
    case .preCandidate, .candidate: .candidate
    case .follower: node.configuration.isVoter(id) ? .follower : .learner
    }
  }

  /// Starts transferring leadership because the node is about to stop.
  ///
  /// - Returns: Whether there is another node that can take over.
  mutating func handOver() -> Bool {
    guard let best = node.bestTransferTarget, let target = isKnownAsWithdrawn(best) ? servingSuccessor : best
    else { return false }
    return (try? node.transferLeadership(to: target, into: &outputs)) != nil
  }

  /// Returns whether a member is known not to serve.
  private func isKnownAsWithdrawn(_ member: NodeID) -> Bool {
    checks.note(of: member, in: situation)?.isWithdrawn ?? false
  }

  /// The serving voter that is best placed to take over from this leader.
  private var servingSuccessor: NodeID? {
    node.status.peers.filter { peer in
      node.configuration.isVoter(peer.id) && peer.isCaughtUp && links.isReachable(peer.id, now: now.ticks)
        && !isKnownAsWithdrawn(peer.id)
    }.max { ($0.matchIndex, $0.id) < ($1.matchIndex, $1.id) }?.id
  }

  /// Transfers leadership if this node doesn't serve. Until another node can take over, it keeps replicating
  /// its log.
  mutating func handOverIfWithdrawn() {
    guard isWithdrawn, node.isLeader, now.ticks >= nextHandover, let target = servingSuccessor else { return }
    // No write is accepted during an attempt, so attempts leave time between them.
    nextHandover = now.ticks + 2 * options.raft.electionTimeoutTicksMax
    try? node.transferLeadership(to: target, into: &outputs)
  }

  var status: NodeStatus {
    let (known, situation) = (node.status, situation)
    var status = NodeStatus()
    status.id = id
    status.address = address
    status.role = currentRole
    status.term = known.term
    status.leaderAddress = known.leader.map { name(of: $0) }
    status.commitIndex = known.commitIndex
    status.appliedIndex = known.appliedIndex
    status.lastIndex = known.lastEntry.index
    status.silenceMilliseconds = silence(known)
    status.writeMilliseconds = known.oldestWrite.map { milliseconds(since: $0) }
    if let newest = node.configuration(at: known.lastEntry.index),
      newest.index > known.commitIndex || known.configuration.isJoint
    {
      status.changeIndex = newest.index
    }
    status.receivedSnapshotBytes = known.receivedSnapshotBytes
    status.isRegaining = node.isRegaining
    status.activeSite = known.configuration.activeSite
    let policy = known.configuration.sites
    status.designatedSite = policy.designatedSite
    status.split = node.configuration(at: known.commitIndex)?.configuration.sites.split.map(SplitStatus.init)
    if let split = status.split, split.state == .taken, erasure.isSupported {
      status.split?.isErased = erasure.finished == split.id
    }
    if policy.lagTicksMax > 0 {
      status.lagMillisecondsMax = UInt64(policy.lagTicksMax) * UInt64(options.tickMilliseconds)
    }
    status.members = known.configuration.members.map { self.status(of: $0, known, situation) }
    if let site = policy.designatedSite, policy.permitsFailover(to: site),
      status.memoryNodes(of: site).isEmpty
    {
      status.failoverSite = site
    }
    addLevel(to: &status)
    addCrashedCommands(to: &status)
    status.problems += problemsOfHistory + problemsOfSnapshots(in: status)
    if let reason = admission.reasonOfLongWaits(at: now.ticks) {
      status.problems.append(reason.problem(at: address))
    }
    status.checks = checks.status(with: repair.status, in: situation)
    return status
  }

  func reaches(_ member: NodeID) -> Bool { member == id || links.isReachable(member, now: now.ticks) }

  private func status(of member: Member, _ known: RaftStatus, _ situation: ConsistencyCheckInputs)
    -> NodeStatus.MemberStatus
  {
    var status = NodeStatus.MemberStatus()
    status.id = member.id
    status.address = member.address
    status.site = member.site
    status.isVoter = known.configuration.isVoter(member.id)
    status.isReachable = reaches(member.id)
    status.store = member.store
    status.isLogStore = member.store == .durable && (peerStores.isLogStore(member.id) ?? options.isLogStore)
    if member.priority > 0 { status.priority = member.priority }
    // That would blame the data of a node that is only apart from its peers.
    if checks.isOn, !isApart { status.isWithdrawn = checks.note(of: member.id, in: situation)?.isWithdrawn }
    if member.id == id
      ? history.isStopped || isFenced || isClaimed : history.rival(member.id)?.isStopped == true
    {
      status.isWithdrawn = true
    }
    status.clockMilliseconds = time.clocks.difference(of: member.id)
    guard let peer = known.peers.first(where: { $0.id == member.id }) else { return status }
    status.matchIndex = peer.matchIndex
    status.isCaughtUp = peer.isCaughtUp
    status.silenceMilliseconds = milliseconds(since: peer.lastHeard)
    switch peer.replication {
    case .probe, .pipeline: break
    case .needsSnapshot: status.snapshot = .init()
    case .snapshot(let sent, let bytes):
      status.snapshot = .init()
      status.snapshot?.sentBytes = sent
      status.snapshot?.bytes = bytes
    }
    return status
  }

  /// Returns the time since the leader was last heard from. On the leader, returns the time since it last
  /// heard from a majority.
  func silence(_ known: RaftStatus) -> UInt64? {
    guard let leader = known.leader else { return nil }
    guard leader == id else { return milliseconds(since: known.lastLeaderContact) }
    // Each beat asks, so this allocates only one array.
    func silence(ofMajority voters: [NodeID]) -> UInt64 {
      var silences = voters.map { voter in
        voter == id
          ? 0 : known.peers.first { $0.id == voter }.map { milliseconds(since: $0.lastHeard) } ?? .max
      }
      silences.sort()
      return voters.isEmpty ? 0 : silences[voters.count / 2]
    }
    return max(
      silence(ofMajority: known.configuration.voters), silence(ofMajority: known.configuration.outgoingVoters)
    )
  }

  private func milliseconds(since instant: Ticks) -> UInt64 {
    guard instant < now.ticks else { return 0 }
    return (now.ticks.rawValue - instant.rawValue) * UInt64(options.tickMilliseconds)
  }
}
