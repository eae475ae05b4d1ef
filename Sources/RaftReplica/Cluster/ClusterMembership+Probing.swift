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
        // A recovery that runs twice in a row must not forget the cluster that the first run left.
        if voters.count > 1 { formerVoters = before.filter { voters.contains($0.id) }.map(\.address) }
      }
      (before, voters) = (next.members, next.voters)
    }
  }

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
