import RaftCore

/// The links that peers have dialed to a ``StreamTransport``, each an ``InboundLink`` on a stream. Use it on the loop.
final class InboundPeerStreamLinks {
  private final class AcceptedLink {
    let stream: CustomNetworkConnection
    var link: InboundLink
    var timer: LoopTimer?

    init(_ stream: CustomNetworkConnection, _ link: InboundLink) {
      self.stream = stream
      self.link = link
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
      stream,
      InboundLink(
        identity: identity, frameBytesMax: options.frameBytesMax,
        deadline: context.loop.milliseconds + options.handshakeMillisecondsMax,
        frameMillisecondsMax: options.frameMillisecondsMax))
    all.append(accepted)
    stream.handler = { [weak self] event in
      switch event {
      case .opened: self?.perform(on: accepted) { $0.advance(to: $1, into: &$2) }
      case .received(let bytes): self?.perform(on: accepted) { $0.received(bytes, at: $1, into: &$2) }
      case .closed(let reason): self?.end(accepted, reason: reason)
      }
    }
  }

  /// Closes all links without notifying the delegate.
  func dropAll() { for accepted in all { drop(accepted) } }

  private func drop(_ accepted: AcceptedLink, flushingFor milliseconds: UInt64 = 0) {
    accepted.timer.take()?.cancel()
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

  private func perform(
    on accepted: AcceptedLink, _ input: (inout InboundLink, UInt64, inout [InboundLink.Effect]) -> Void
  ) {
    var effects: [InboundLink.Effect] = []
    input(&accepted.link, context.loop.milliseconds, &effects)
    accepted.timer?.cancel()
    accepted.timer = accepted.link.nextDeadline.map { deadline in
      context.loop.schedule(at: deadline) { [weak self] in
        self?.perform(on: accepted) { $0.advance(to: $1, into: &$2) }
      }
    }
    for effect in effects { perform(effect, on: accepted) }
  }

  private func perform(_ effect: InboundLink.Effect, on accepted: AcceptedLink) {
    let delegate = context.delegate
    var remote: String { accepted.link.peer?.address ?? "a connection without a handshake" }
    switch effect {
    case .send(let bytes): accepted.stream.write(bytes)
    case .established(let peer, let trafficClass):
      // A peer that has restarted has lost its older connections, even if this end hasn't noticed yet.
      for older in links(from: peer.node, class: trafficClass) where older.link.peer?.boot != peer.boot {
        drop(older)
      }
      heardFrom(peer.address)
      delegate.inboundUp(peer, class: trafficClass)
    case .frame(let frame): delegate.received(frame, from: frame.header.sender)
    case .misdirected: delegate.violation(from: remote, reason: "a frame for another node was dropped")
    case .refused(let address, let refusal): delegate.refusedInbound(address: address, refusal)
    case .violation(let reason): delegate.violation(from: remote, reason: "\(reason); closed")
    case .closeAfterFlush, .close:
      end(
        accepted, flushingFor: context.options.stopMillisecondsMax, reason: "the peer violated the protocol")
    }
  }
}
