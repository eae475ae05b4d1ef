import RaftCore
import RaftTransport

// A member dials the addresses that it has reason to expect in its cluster, until it has found them there.
//
// Counter-example to dialing only members: three machines are each tried alone, and then get the right peers. Each leads a cluster
// of its own, and never learns of the others.

extension ClusterMembership {
  /// Probes the members that this node had before `recover`, which may have been recovered too. A copy that was recovered at
  /// another address, as for a test, leaves them alone.
  mutating func probeFormerMembers(in recovered: RecoveredState<Bytes>) {
    var before = recovered.baseConfiguration?.configuration.members ?? []
    var voters = recovered.baseConfiguration?.configuration.voters ?? []
    for entry in recovered.entries {
      guard case .configuration(let next) = entry.content else { continue }
      if next.voters == [identity.node], before.contains(where: { $0.address == address }),
        !before.contains(where: { next.contains($0.id) })
      {
        around.probed += before.map(\.address)
        around.missed += before.map(\.address)
        // A recovery that runs twice in a row must not forget the cluster that the first run left.
        if voters.count > 1 { formerVoters = before.filter { voters.contains($0.id) }.map(\.address) }
      }
      around.missed.removeAll { address in next.members.contains { $0.address == address } }
      (before, voters) = (next.members, next.voters)
    }
  }

  /// Lets the peers of an only member join without a permission. They are the other initial members of a restored or recovered
  /// cluster. After a split, they may be nodes of the other side.
  mutating func expectPeers() {
    guard isOnlyMember, standing?.configuration.sites.split == nil else { return }
    around.expected = around.given
  }

  /// Handles the addresses of the members in a new configuration.
  mutating func stopLooking(for members: [String]) {
    around.probed.removeAll(where: members.contains)
    around.missed.removeAll(where: members.contains)
    around.expected.removeAll(where: members.contains)
    // Once there is a second member, that one may lead when the others ask.
    guard standing?.isLeader == true else { return }
    for address in around.expected { permitJoining(at: address) }
  }

  /// Tells an empty node that this cluster lacks no member at its address. Otherwise, it would take this node for a survivor of
  /// its own cluster, and never bootstrap.
  ///
  /// This node goes on dialing for a while. Counter-examples to hanging up once it has found its leader: it learns only afterwards
  /// that the removal is committed, or the notice was lost because the empty node has just renewed its connections.
  mutating func disclaim(_ peer: RemotePeer) {
    guard let standing, peer.cluster == nil, !around.isJoining else { return }
    let addresses = [peer.address, peer.identity.address]
    guard
      !(standing.configuration.members.map(\.address) + around.missed).contains(where: addresses.contains),
      !around.joiningNodes.all.contains(where: { $0.member.id == peer.node })
    else { return }
    around.dismiss(peer.address, now: now)
    guard let committed = standing.committed,
      !committed.configuration.members.contains(where: { addresses.contains($0.address) })
    else { return }
    send(RemovedNotice(index: committed.index), .removed, to: peer.node)
  }

  /// The addresses at which this node claims a node of another cluster as a member of its own.
  ///
  /// A follower leaves that to its leader, and a node without one first waits for it. Counter-example: a member returns after another
  /// was removed, and stops the cluster that has since begun at that one's address.
  var claimedAddresses: [String] {
    guard let standing, !isJoining, !isGone,
      standing.isLeader
        || (!reachesLeader
          && now >= around.leaderReachedAt + 2 * AutomaticMembershipPolicy.redialMilliseconds)
    else { return [] }
    return standing.configuration.members.map(\.address)
  }

  /// Whether this node leads, or has a link to its leader. Knowing a leader isn't enough: a learner never campaigns, so it follows
  /// one that is long gone.
  var reachesLeader: Bool {
    guard let leader = standing?.leader else { return false }
    return leader == identity.node || around.linked.contains { $0.node == leader }
  }

  /// The probed addresses at which a node of another cluster was the last to answer.
  var probedElsewhere: [String] { around.probed.filter(around.elsewhere.contains) }

  /// Whether the first attempt to dial a probed peer has yet to end.
  var awaitsProbe: Bool { around.undialed.contains(where: around.probed.contains) }

  /// Handles the end of an attempt to dial, whatever its result is.
  mutating func didDial(_ address: String) { around.undialed.removeAll { $0 == address } }

  mutating func stopProbing(_ address: String) {
    guard around.probed.contains(address) else { return }
    around.probed.removeAll { $0 == address }
    refreshPeers()
  }

  /// Returns whether a link exists only as a probe, and has reached a member under a second name. That is no move.
  func isAlias(_ peer: RemotePeer) -> Bool {
    !around.isLost && around.probed.contains(peer.address) && peer.cluster == identity.cluster
      && peer.identity.address != peer.address
  }
}
