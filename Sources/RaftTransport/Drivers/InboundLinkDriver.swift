import RaftCore

/// The connection below an ``InboundLinkDriver``: a socket, or a stream of a ``PeerNetwork``.
protocol InboundLinkCarrier: AnyObject {
  var delegate: (any TransportDelegate)? { get }
  /// The other end as messages name it, until its handshake says who it is.
  var remoteAddress: String { get }
  func write(_ bytes: Bytes)
  /// Closes the older connections of a peer that has completed its handshake, before the delegate learns of it.
  func didEstablish(with peer: RemotePeer, class trafficClass: TrafficClass)
  /// Called before the delegate gets a frame.
  func note(_ frame: Frame)
  /// Called when the link waits for the rest of a handshake or a frame.
  func noteArrival()
  /// Closes the connection, and stops the driver.
  func hangUp(isFlushing: Bool, reason: String)
}

extension InboundLinkCarrier {
  func note(_ frame: Frame) {}
  func noteArrival() {}
}

/// Carries out the effects of an ``InboundLink``, and keeps its timer. Use it on the loop.
///
/// Each input names the carrier, because a weak reference to it would be loaded for every frame.
final class InboundLinkDriver {
  private let loop: EventLoop
  private var link: InboundLink
  /// An empty list, kept for its memory.
  private var spareEffects: [InboundLink.Effect] = []
  private var timer: LoopTimer?
  private var isStopped = false

  init(
    as identity: LocalIdentity, proof: InboundLink.IdentityProof = .notNeeded, _ options: TransportOptions,
    on loop: EventLoop
  ) {
    self.loop = loop
    link = InboundLink(
      identity: identity, frameBytesMax: options.frameBytesMax,
      deadline: loop.milliseconds + options.handshakeMillisecondsMax,
      frameMillisecondsMax: options.frameMillisecondsMax, proof: proof)
  }

  /// The peer at the other end, once it has completed its handshake.
  var peer: RemotePeer? { link.peer }
  var trafficClass: TrafficClass? { link.trafficClass }
  /// The time at which the incomplete frame began.
  var frameBegan: UInt64? { link.frameBegan }

  /// Ignores all further inputs.
  func stop() {
    isStopped = true
    timer?.cancel()
  }

  func received(_ bytes: Bytes, on carrier: some InboundLinkCarrier) {
    perform(on: carrier) { link.received(bytes, at: loop.milliseconds, into: &$0) }
  }

  func advance(on carrier: some InboundLinkCarrier) {
    perform(on: carrier) {
      link.advance(to: loop.milliseconds, into: &$0)
      return link.nextDeadline
    }
  }

  /// Performs the effects of an input, which returns the link's next deadline.
  private func perform(on carrier: some InboundLinkCarrier, _ input: (inout [InboundLink.Effect]) -> UInt64?)
  {
    guard !isStopped else { return }
    var effects = exchange(&spareEffects, with: [])
    let deadline = input(&effects)
    for effect in effects where !isStopped { perform(effect, on: carrier) }
    effects.removeAll(keepingCapacity: effects.count <= 16)
    spareEffects = effects
    timer.take()?.cancel()
    guard !isStopped, let deadline else { return }
    carrier.noteArrival()
    timer = loop.schedule(at: deadline) { [weak self, weak carrier] in
      if let carrier { self?.advance(on: carrier) }
    }
  }

  private func perform(_ effect: InboundLink.Effect, on carrier: some InboundLinkCarrier) {
    let delegate = carrier.delegate
    var remote: String { link.peer?.address ?? carrier.remoteAddress }
    switch effect {
    case .send(let bytes): carrier.write(bytes)
    case .established(let peer, let trafficClass):
      carrier.didEstablish(with: peer, class: trafficClass)
      delegate?.inboundUp(peer, class: trafficClass)
    case .frame(let frame):
      carrier.note(frame)
      delegate?.received(frame, from: frame.header.sender)
    case .misdirected(let target):
      let meant = target.map { "node \($0)" } ?? "nobody"
      delegate?.violation(from: remote, reason: "a frame for \(meant) was dropped")
    case .refused(let address, let refusal): delegate?.refusedInbound(address: address, refusal)
    case .violation(let reason): delegate?.violation(from: remote, reason: "\(reason); closed")
    case .closeAfterFlush: carrier.hangUp(isFlushing: true, reason: Self.violation)
    case .close: carrier.hangUp(isFlushing: false, reason: Self.violation)
    }
  }

  private static var violation: String { "the peer violated the protocol" }
}
