import RaftCore
import RaftTransport

/// The addresses that other nodes announce for clients, from their handshakes.
///
/// An address outlasts its connection, because clients are also told about members that are down.
struct AdvertisedClientAddresses {
  private var known: [(node: NodeID, address: String)] = []

  subscript(node: NodeID) -> String? { known.first { $0.node == node }?.address }

  /// Records a node, which may become a member only later. Beyond a limit, forgets the oldest one that isn't a member.
  mutating func note(_ identity: LocalIdentity, keeping isMember: (NodeID) -> Bool) {
    known.removeAll { $0.node == identity.node }
    guard let address = identity.clientAddress else { return }
    if known.count >= 2 * Configuration.memberLimit,
      let oldest = known.firstIndex(where: { !isMember($0.node) })
    {
      known.remove(at: oldest)
    }
    known.append((identity.node, address))
  }
}
