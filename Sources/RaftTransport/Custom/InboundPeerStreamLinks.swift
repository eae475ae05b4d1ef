import RaftCore

/// The links that peers have dialed to a ``StreamTransport``, each an ``InboundLinkDriver`` on a stream. Use it on the loop.
final class InboundPeerStreamLinks {
  private final class AcceptedLink: InboundLinkCarrier {
    let stream: CustomNetworkConnection
    let link: InboundLinkDriver
    weak var owner: InboundPeerStreamLinks?

    init(_ stream: CustomNetworkConnection, _ link: InboundLinkDriver, owner: InboundPeerStreamLinks) {
      (self.stream, self.link, self.owner) = (stream, link, owner)
    }

    var delegate: (any TransportDelegate)? { owner?.context.delegate }
    var remoteAddress: String { "a connection without a handshake" }

    func write(_ bytes: Bytes) { stream.write(bytes) }

    func didEstablish(with peer: RemotePeer, class trafficClass: TrafficClass) {
      guard let owner else { return }
      // A peer that has restarted has lost its older connections, even if this end hasn't noticed yet.
      for older in owner.links(from: peer.node, class: trafficClass) where older.link.peer?.boot != peer.boot
      {
        owner.drop(older)
      }
      owner.heardFrom(peer.address)
    }

    func hangUp(isFlushing: Bool, reason: String) {
      guard let owner else { return }
      owner.end(self, flushingFor: owner.context.options.stopMillisecondsMax, reason: reason)
    }
  }

  private let context: TransportContext
  /// Called with the address of each peer that completes its handshake.
  private let heardFrom: (String) -> Void
  /// In order of arrival.
  private var all: [AcceptedLink] = []

  init(_ context: TransportContext, heardFrom: @escaping (String) -> Void) {
    self.context = context
    self.heardFrom = heardFrom
  }

  /// Waits for a hello on a new stream. If there are too many, one that isn't a member's makes room.
  func add(_ stream: CustomNetworkConnection, as identity: LocalIdentity) {
    let options = context.options
    if all.count >= options.peerConnectionsMax {
      let stranger =
        all.first { $0.link.peer == nil }
        ?? all.first { $0.link.peer.map { !context.delegate.isMember($0.node) } ?? true }
      guard let stranger else { return stream.close() }
      end(stranger, reason: "there are too many connections")
    }
    let accepted = AcceptedLink(
      stream, InboundLinkDriver(as: identity, options, on: context.loop), owner: self)
    all.append(accepted)
    stream.handler = { [weak self] event in
      switch event {
      case .opened: accepted.link.advance(on: accepted)
      case .received(let bytes): accepted.link.received(bytes, on: accepted)
      case .closed(let reason): self?.end(accepted, reason: reason)
      }
    }
  }

  /// Closes all links without notifying the delegate.
  func dropAll() { for accepted in all { drop(accepted) } }

  private func drop(_ accepted: AcceptedLink, flushingFor milliseconds: UInt64 = 0) {
    accepted.link.stop()
    accepted.stream.close(flushingFor: milliseconds)
    all.removeAll { $0 === accepted }
  }

  private func end(_ accepted: AcceptedLink, flushingFor milliseconds: UInt64 = 0, reason: String) {
    drop(accepted, flushingFor: milliseconds)
    guard let node = accepted.link.peer?.node, let trafficClass = accepted.link.trafficClass,
      links(from: node, class: trafficClass).isEmpty
    else { return }
    context.delegate.inboundDown(node: node, class: trafficClass, reason: reason)
  }

  private func links(from node: NodeID, class trafficClass: TrafficClass) -> [AcceptedLink] {
    all.filter { $0.link.peer?.node == node && $0.link.trafficClass == trafficClass }
  }
}
