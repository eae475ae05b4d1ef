import RaftCore

/// The connection below an ``OutboundLinkDriver``: a socket, or a stream of a ``PeerNetwork``.
protocol OutboundLinkCarrier: AnyObject {
  var delegate: (any TransportDelegate)? { get }
  /// The machine at the other end; nil if the network doesn't tell.
  var machine: IPAddress? { get }
  /// Begins to connect, and passes the connection's events to the driver.
  func dial()
  func write(_ bytes: Bytes)
  /// Closes the connection without an event.
  func hangUp()
}

extension OutboundLinkCarrier {
  var machine: IPAddress? { nil }
}

/// Carries out the effects of an ``OutboundLink``, and keeps its timer. Use it on the loop.
final class OutboundLinkDriver {
  let address: String
  let trafficClass: TrafficClass
  /// The node at the other end, while the link is established.
  private(set) var node: NodeID?
  private let loop: EventLoop
  private weak var carrier: (any OutboundLinkCarrier)?
  private var link: OutboundLink
  private var timer: LoopTimer?
  private var isStopped = false

  init(to address: String, hello: Hello, timing: LinkTiming, seed: UInt64, on loop: EventLoop) {
    (self.address, trafficClass, self.loop) = (address, hello.trafficClass, loop)
    link = OutboundLink(hello: hello, timing: timing, seed: seed, now: loop.milliseconds)
  }

  /// Whether the link waits for the connection that it has asked for.
  var isConnecting: Bool { !isStopped && link.isConnecting }

  /// Sets the address that later handshakes claim as a member's; nil for none.
  func claim(_ address: String?) { link.hello.claim(address) }

  func start(on carrier: some OutboundLinkCarrier) {
    self.carrier = carrier
    advance()
  }

  /// Ignores all further inputs. The carrier closes its connection itself.
  func stop() {
    isStopped = true
    timer?.cancel()
  }

  /// Records that the node at this address has dialed this one.
  func heardFrom() { perform { link, now, _ in link.heardFrom(at: now) } }

  func dialed() { perform { link, now, _ in link.dialed(at: now) } }
  func connected() { perform { $0.connected(at: $1, into: &$2) } }
  func received(_ bytes: Bytes) { perform { $0.received(bytes, at: $1, into: &$2) } }
  func closed(reason: String) { perform { $0.closed(reason, at: $1, into: &$2) } }
  private func advance() { perform { $0.advance(to: $1, into: &$2) } }

  /// Passes an input to the link, performs the resulting effects, and sets the timer for its next deadline.
  private func perform(_ input: (inout OutboundLink, UInt64, inout [OutboundLink.Effect]) -> Void) {
    guard !isStopped, let carrier else { return }
    let previous = node
    var effects: [OutboundLink.Effect] = []
    input(&link, loop.milliseconds, &effects)
    node = link.welcome?.identity.node
    for effect in effects where !isStopped { perform(effect, on: carrier, previous: previous) }
    timer?.cancel()
    guard !isStopped, let deadline = link.nextDeadline else { return }
    timer = loop.schedule(at: deadline) { [weak self] in self?.advance() }
  }

  private func perform(_ effect: OutboundLink.Effect, on carrier: any OutboundLinkCarrier, previous: NodeID?)
  {
    let delegate = carrier.delegate
    switch effect {
    case .connect: carrier.dial()
    case .send(let bytes): carrier.write(bytes)
    case .established(let welcome):
      var peer = RemotePeer(
        address: address, identity: welcome.identity, version: welcome.chosenVersion,
        features: welcome.chosenFeatures)
      peer.machine = carrier.machine
      delegate?.linkUp(peer, class: trafficClass)
    case .lost(let reason):
      delegate?.linkDown(address: address, node: previous, class: trafficClass, reason: reason)
    case .failed(let reason): delegate?.unreachable(address: address, class: trafficClass, reason: reason)
    case .refused(let refusal): delegate?.refused(byAddress: address, refusal)
    case .close: carrier.hangUp()
    }
  }
}
