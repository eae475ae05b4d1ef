import RaftCore
import Synchronization

/// The links of a program's own transport, as a ``DispatchTransport`` presents them to its delegate.
///
/// Every event goes through the loop's mailbox, so the transport can't reenter the replica, and needn't know its thread.
///
/// `@unchecked Sendable` because everything but the atomic is confined to the loop.
package final class CustomTransportLinks: @unchecked Sendable {
  private let loop: EventLoop
  /// Nil before the start and after the stop, because it retains this object through its context.
  private var transport: (any ReplicaTransport)?
  private weak var owner: DispatchTransport?
  /// The number of identities so far. An event from before the latest one belongs to a link that no longer exists.
  private let identities = Atomic(0)
  private var ownAddress: String?
  private var peers: [(address: String, sentBytes: UInt64)] = []
  private var links: [(address: String, node: NodeID, trafficClass: TrafficClass)] = []
  private var whenStopped: (() -> Void)?

  private init(on loop: EventLoop) { self.loop = loop }

  /// Starts a transport, and makes it the guest of one that has no identity yet.
  package static func start(
    _ transport: any ReplicaTransport, for owner: DispatchTransport, at address: Endpoint
  ) async throws {
    let guest = CustomTransportLinks(on: owner.loop)
    try await transport.start(
      in: TransportContext(address: address, options: owner.options, loop: owner.loop, delegate: guest))
    owner.loop.async {
      guest.transport = transport
      guest.owner = owner
      owner.guest = guest
    }
  }

  func setIdentity(_ identity: LocalIdentity) {
    identities.add(1, ordering: .sequentiallyConsistent)
    links = []
    ownAddress = identity.address
    transport?.setIdentity(identity)
  }

  func setPeers(_ addresses: [String]) {
    let wanted = addresses.filter { $0 != ownAddress }
    guard wanted != peers.map(\.address) else { return }
    peers = wanted.map { ($0, sentBytes(to: $0)) }
    links.removeAll { !wanted.contains($0.address) }
    transport?.setPeers(wanted)
  }

  func send(_ frames: Bytes, to node: NodeID, class trafficClass: TrafficClass) -> Bool {
    guard let link = links.first(where: { $0.node == node && $0.trafficClass == trafficClass }),
      transport?.send(frames, to: node, class: trafficClass) == true
    else { return false }
    if let position = peers.firstIndex(where: { $0.address == link.address }) {
      peers[position].sentBytes &+= UInt64(frames.count)
    }
    return true
  }

  func sentBytes(to address: String) -> UInt64 { peers.first { $0.address == address }?.sentBytes ?? 0 }

  func hasLink(to node: NodeID, class trafficClass: TrafficClass) -> Bool {
    links.contains { $0.node == node && $0.trafficClass == trafficClass }
  }

  func stop(then completion: @escaping () -> Void) {
    whenStopped = completion
    links = []
    Task { [self, transport = transport.take()] in
      await transport?.stop()
      loop.async { self.whenStopped.take()?() }
    }
  }

  private func post(_ event: @escaping @Sendable (any TransportDelegate) -> Void) {
    let count = identities.load(ordering: .sequentiallyConsistent)
    loop.async { [self] in
      guard count == identities.load(ordering: .sequentiallyConsistent), let delegate = owner?.delegate else {
        return
      }
      event(delegate)
    }
  }
}

extension CustomTransportLinks: TransportDelegate {
  package func linkUp(_ peer: RemotePeer, class trafficClass: TrafficClass) {
    post { [self] delegate in
      guard peers.contains(where: { $0.address == peer.address }) else { return }
      links.removeAll { $0.address == peer.address && $0.trafficClass == trafficClass }
      links.append((peer.address, peer.node, trafficClass))
      delegate.linkUp(peer, class: trafficClass)
    }
  }

  package func linkDown(address: String, node: NodeID?, class trafficClass: TrafficClass, reason: String) {
    post { [self] delegate in
      guard
        let position = links.firstIndex(where: { $0.address == address && $0.trafficClass == trafficClass })
      else { return }
      let lost = links.remove(at: position)
      delegate.linkDown(address: address, node: lost.node, class: trafficClass, reason: reason)
    }
  }

  package func unreachable(address: String, class trafficClass: TrafficClass, reason: String) {
    post { $0.unreachable(address: address, class: trafficClass, reason: reason) }
  }

  package func inboundUp(_ peer: RemotePeer, class trafficClass: TrafficClass) {
    post { $0.inboundUp(peer, class: trafficClass) }
  }

  package func inboundDown(node: NodeID, class trafficClass: TrafficClass, reason: String) {
    post { $0.inboundDown(node: node, class: trafficClass, reason: reason) }
  }

  package func received(_ frame: Frame, from node: NodeID) {
    post { [self] delegate in
      // After a restart, an address can have another node, which must not act on the former one's messages.
      guard frame.header.sender == node, frame.header.target == owner?.identity?.node else {
        return delegate.violation(from: "node \(node)", reason: "a frame with other nodes' IDs was dropped")
      }
      delegate.received(frame, from: node)
    }
  }

  package func refused(byAddress address: String, _ refusal: Refusal) {
    post { $0.refused(byAddress: address, refusal) }
  }

  package func refusedInbound(address: String, _ refusal: Refusal) {
    post { $0.refusedInbound(address: address, refusal) }
  }

  package func violation(from remote: String, reason: String) {
    post { $0.violation(from: remote, reason: reason) }
  }

  package func isMember(_ node: NodeID) -> Bool { loop.run { owner?.delegate?.isMember(node) ?? false } }

  package func acceptedClient(_ connection: StreamConnection, firstBytes: Bytes) -> (any StreamHandler)? {
    nil
  }
}
