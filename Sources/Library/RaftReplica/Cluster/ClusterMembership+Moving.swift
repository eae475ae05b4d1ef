import RaftCore
import RaftTransport

// The nodes that this one connects to, and members whose address differs from the configuration.

extension ClusterMembership {
  /// Connects to exactly the nodes that this node must be able to reach.
  mutating func refreshPeers() {
    var addresses = founding?.peerAddresses ?? []
    addresses += standing?.configuration.members.map(\.address) ?? []
    addresses += around.probed
    // Only they can tell that a site which was given up has split off after all.
    if let split = standing?.configuration.sites.split, split.phase == .forced {
      addresses += split.members.map(\.address)
    }
    addresses += around.joiningNodes.addresses(now: now)
    around.leaving.removeAll { $0.until <= now }
    addresses += around.leaving.map(\.address)
    addresses += around.movedAddresses(now: now)
    // A node that sends messages needs responses, even if this node doesn't know yet that it is a member.
    // Counter-example: a joining node has received the log up to an old configuration that doesn't include
    // the current leader. It accepts the leader's messages but has no connection for its responses, and never
    // makes progress.
    if let cluster = identity.cluster {
      addresses += around.callers.filter { $0.cluster == cluster }.map(\.address)
    }
    // If this node has no better lead, the others may be back at the addresses that it was first started
    // with.
    if standing != nil, around.isLost { addresses += around.given + around.joinAddresses }
    if standing == nil || around.isJoining {
      addresses += around.remembered + [around.leaderAddress].compactMap { $0 }
    }
    act(.connect(addresses))
  }

  // MARK: - Connections

  /// Handles a new connection to a node.
  package mutating func connected(to peer: RemotePeer) {
    if isAlias(peer) { return stopProbing(peer.address) }
    if standing != nil, peer.cluster == identity.cluster { around.probed.removeAll { $0 == peer.address } }
    around.up(peer)
    if founding != nil {
      if let others = founding?.met(peer.identity, at: peer.address), nextAsk == nil {
        report(.foundersDiffer(address: peer.address, theirs: others, own: identity.founders))
      }
      return proceedWithBootstrap()
    }
    tellBootstrapped(peer)
    disclaim(peer)
    if reconsiderBootstrap() { return }
    answerJoiningNodes()
    meet(peer)
  }

  /// Handles the loss of the connection to the node at an address.
  package mutating func disconnected(from address: String) {
    around.down(address)
    guard founding != nil else { return }
    founding?.lost(address)
    proceedWithBootstrap()
  }

  /// Handles an incoming connection. If the node is no longer a member, or its address differs from the
  /// configuration, this node must dial it before it can respond.
  package mutating func called(by peer: RemotePeer) {
    around.called(peer)
    around.refusals.forget(peer.address)
    if let isFirst = founding?.noteSurvivor(peer.identity) {
      around.briefCalls.begin(peer.node, at: peer.identity.address, isFirst: isFirst, now: now)
      if isFirst { proceedWithBootstrap() }
    }
    guard let standing, peer.cluster == identity.cluster, peer.node != identity.node else { return }
    if let member = standing.configuration.member(peer.node) {
      if member.address != peer.address { around.heard(peer.node, at: peer.address, now: now) }
    } else if standing.committed?.configuration.member(peer.node) == nil {
      around.dismiss(peer.address, now: now)
    }
    refreshPeers()
  }

  /// Handles the loss of an incoming connection.
  package mutating func hungUp(_ node: NodeID) {
    around.hungUp(node)
    around.briefCalls.end(node, now: now)
  }

  /// Handles a refused handshake with the node at an address, whichever side has dialed.
  mutating func noteRefusal(_ refusal: Refusal, at address: String) {
    guard founding?.peerAddresses.contains(address) ?? around.permissions.contains(address, now: now) else {
      return
    }
    around.refusals.note(refusal.message, at: address, now: now)
  }

  /// Returns a problem for each new node that this member turns away.
  func problemsOfNewcomers(now: UInt64) -> [Problem] {
    guard let members = standing?.configuration.members.map(\.address) else { return [] }
    var problems = around.joiningNodes.problems(besides: members, now: now)
    for (address, reason) in around.refusals.current(now: now) where !members.contains(address) {
      problems.merge([.notAdmitted(address, reason: reason)])
    }
    return problems
  }

  /// Records that the node at an address belongs to another cluster.
  package mutating func isElsewhere(_ address: String) {
    around.isElsewhere(address)
    reconsiderBootstrap()
  }

  private mutating func meet(_ peer: RemotePeer) {
    guard let standing, peer.cluster == identity.cluster else { return }
    if let member = standing.configuration.member(peer.node) {
      sharePermissions(with: peer.node)
      if member.address != peer.address { updateMoved() }
    } else if let committed = standing.committed, committed.configuration.member(peer.node) == nil,
      !standing.configuration.hasSplitOff(peer.node),
      !around.joiningNodes.all.contains(where: { $0.member.id == peer.node })
    {
      send(RemovedNotice(index: committed.index), .removed, to: peer.node)
    }
  }

  // MARK: - Members that have moved

  /// If this node leads, updates the addresses of members that have moved, including its own. The proof is
  /// that the leader has dialed the new address and the member has answered there.
  mutating func updateMoved() {
    guard let standing, standing.isLeader, departure == nil, !standing.configuration.isJoint,
      standing.isCommitted
    else { return }
    let configuration = standing.configuration
    if hasUnrecordedSite, var own = configuration.members.first {
      own.site = options.site
      return propose([.update(own)], for: .news([]))
    }
    var changes: [ConfigurationChange] = []
    var moves: [ReplicaEvent] = []
    let places = recordableAddresses(in: configuration)
    for (member, recordable) in zip(configuration.members, places) {
      guard let place = provenAddress(of: member), place != member.address else { continue }
      guard place == recordable else {
        around.forgetMove(of: member.id)
        report(
          .newcomerRefused(
            address: place,
            reason:
              "the member at \(member.address) has moved to this address, which still belongs to another member"
          ))
        continue
      }
      moves.append(.moved(from: member.address, to: place))
      var moved = member
      moved.address = place
      changes.append(.update(moved))
    }
    if !changes.isEmpty { propose(changes, for: .news(moves)) }
  }

  /// Returns the address of each member after all moves that leave no two members at one address.
  ///
  /// Counter-example to refusing every move to another member's address: two nodes restart at each other's
  /// address. Each waits for the other, and clients are sent to the wrong node forever.
  private func recordableAddresses(in configuration: Configuration) -> [String] {
    let members = configuration.members
    var places = members.map { provenAddress(of: $0) ?? $0.address }
    while let blocked = places.indices.first(where: { position in
      places[position] != members[position].address && places.count { $0 == places[position] } > 1
    }) {
      places[blocked] = members[blocked].address
    }
    return places
  }

  /// Whether this node is the only member, and has started with another site than that of its entry.
  var hasUnrecordedSite: Bool { isOnlyMember && standing?.configuration.activeSite != options.site }

  /// Whether this node is connected to a member at an address that can be recorded instead of the known one.
  var hasRecordableMove: Bool {
    guard let configuration = standing?.configuration,
      around.linked.contains(where: { peer in
        configuration.member(peer.node).map { $0.address != peer.address } ?? false
      })
    else { return false }
    return recordableAddresses(in: configuration) != configuration.members.map(\.address)
  }

  /// Returns a member's address, if this node has proof of it.
  func provenAddress(of member: Member) -> String? {
    if member.id == identity.node { return address }
    if around.isProven(member) { return member.address }
    return around.linked.first { $0.node == member.id }?.address
  }

  /// Handles a change of leader. If this node now leads, it may already know of members that have moved.
  mutating func noticeLeader() {
    guard let standing else { return }
    let isLost = standing.leader == nil
    if isLost != around.isLost {
      around.isLost = isLost
      refreshPeers()
    }
    if around.isMoving || !around.moved.isEmpty { updateMoved() }
  }
}
