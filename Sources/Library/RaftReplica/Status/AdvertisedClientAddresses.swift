import RaftCore
import RaftTransport

/// The addresses that other nodes announce for clients, from their handshakes.
///
/// An address outlasts its connection, because clients are also told about members that are down.
struct AdvertisedClientAddresses {
  private var known: [(node: NodeID, address: String?, listeners: ListenerAddresses)] = []

  /// Adds the addresses to the status of a member, which may be this node itself.
  func describe(_ member: inout NodeStatus.MemberStatus, own: LocalIdentity) {
    let found =
      member.id == own.node
      ? (own.node, own.clientAddress, own.listeners) : known.first { $0.node == member.id }
    member.clientAddress = found?.1
    (member.tlsAddress, member.sentinelAddress) = (found?.2.tls, found?.2.sentinel)
  }

  /// Records a node, which may become a member only later. Beyond a limit, forgets the oldest one that isn't a member.
  mutating func note(_ identity: LocalIdentity, keeping isMember: (NodeID) -> Bool) {
    known.removeAll { $0.node == identity.node }
    guard identity.clientAddress != nil || !identity.listeners.isEmpty else { return }
    if known.count >= 2 * Configuration.memberLimit,
      let oldest = known.firstIndex(where: { !isMember($0.node) })
    {
      known.remove(at: oldest)
    }
    known.append((identity.node, identity.clientAddress, identity.listeners))
  }
}
