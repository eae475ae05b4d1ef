import RaftCore
import RaftSystem

/// A link that this node dials, made of an ``OutboundLink``, its connection and its timer.
///
/// `@unchecked Sendable` because it is confined to its loop, like ``StreamConnection``.
final class OutboundPeer: StreamHandler, @unchecked Sendable {
  let address: String
  let trafficClass: TrafficClass
  private let loop: EventLoop
  private let dialer: StreamDialer
  private let endpoint: Endpoint
  private weak var owner: DispatchTransport?
  private var link: OutboundLink
  private var connection: StreamConnection?
  private var timer: LoopTimer?
  private var attempt = 0
  private var isStopped = false
  /// Whether the next attempt uses no encryption, because the last encrypted one failed.
  private var isPlainNext = false
  /// The number of bytes of frames queued on this link since the start.
  private(set) var sentBytes: UInt64 = 0
  private let queueBytesMax: Int
  private let unacknowledgedMilliseconds: UInt64
  /// The factor on that limit. Counter-example to a fixed one: a large entry fills a router's queue for longer, so each
  /// connection breaks before the entry has arrived.
  private var patience: UInt64 = 1
  private var connectedAt: UInt64 = 0

  init(
    endpoint: Endpoint, address: String, hello: Hello, owner: DispatchTransport, dialer: StreamDialer,
    seed: UInt64
  ) {
    self.endpoint = endpoint
    self.address = address
    self.owner = owner
    self.dialer = dialer
    loop = owner.loop
    trafficClass = hello.trafficClass
    queueBytesMax = owner.options.linkQueueBytesMax
    unacknowledgedMilliseconds =
      hello.trafficClass == .consensus
      ? owner.options.consensusUnacknowledgedMillisecondsMax : owner.options.unacknowledgedMillisecondsMax
    link = OutboundLink(
      hello: hello, timing: owner.options.linkTiming, seed: seed, now: owner.loop.milliseconds)
  }

  /// The node at the other end, while the link is established.
  private(set) var node: NodeID?

  var pendingBytes: Int { connection?.pendingBytes ?? 0 }

  func start() { perform { $0.advance(to: $1, into: &$2) } }

  /// Records that the node at this address has dialed this one.
  func heardFrom() { perform { link, now, _ in link.heardFrom(at: now) } }

  func send(_ frames: Bytes) -> Bool {
    guard node != nil, let connection, connection.isOpen else { return false }
    guard connection.pendingBytes + frames.count <= queueBytesMax else { return false }
    connection.write(frames)
    sentBytes &+= UInt64(frames.count)
    return true
  }

  /// Ends the link without notifying the delegate. If `isFlushing` is true, the remaining data is sent first.
  func stop(isFlushing: Bool) {
    isStopped = true
    timer?.cancel()
    let connection = connection
    detach()
    if isFlushing { connection?.closeAfterFlush() } else { connection?.close() }
  }

  private func detach() {
    connection?.handler = nil
    connection = nil
  }

  /// Passes an input to the link, performs the resulting effects, and sets the timer for its next deadline.
  private func perform(_ input: (inout OutboundLink, UInt64, inout [OutboundLink.Effect]) -> Void) {
    guard !isStopped else { return }
    let previous = node
    var effects: [OutboundLink.Effect] = []
    input(&link, loop.milliseconds, &effects)
    node = link.welcome?.identity.node
    for effect in effects where !isStopped { perform(effect, previous: previous) }
    timer?.cancel()
    guard !isStopped, let deadline = link.nextDeadline else { return }
    timer = loop.schedule(at: deadline) { [weak self] in self?.start() }
  }

  private func perform(_ effect: OutboundLink.Effect, previous: NodeID?) {
    switch effect {
    case .connect: dial()
    case .send(let bytes): connection?.write(bytes)
    case .established(let welcome):
      let peer = RemotePeer(
        address: address, identity: welcome.identity, version: welcome.chosenVersion,
        features: welcome.chosenFeatures)
      owner?.delegate?.linkUp(peer, class: trafficClass)
    case .lost(let reason):
      owner?.delegate?.linkDown(address: address, node: previous, class: trafficClass, reason: reason)
    case .failed(let reason):
      owner?.delegate?.unreachable(address: address, class: trafficClass, reason: reason)
    case .refused(let refusal):
      owner?.delegate?.refused(byAddress: address, refusal)
    case .close:
      let connection = connection
      detach()
      connection?.close()
    }
  }

  private func dial() {
    attempt += 1
    let number = attempt
    dialer.dial(
      endpoint, attempt: number - 1, unacknowledgedMilliseconds: patience * unacknowledgedMilliseconds
    ) { [weak self] result in
      self?.dialed(result, attempt: number)
    }
  }

  private func dialed(_ result: Result<StreamConnection, TransportError>, attempt number: Int) {
    switch result {
    case .success(let connection):
      // The resolver may answer after the link has stopped waiting for it.
      guard !isStopped, number == attempt, self.connection == nil, link.isConnecting else {
        return connection.close()
      }
      self.connection = connection
      owner?.track(connection)
      connection.handler = self
      if !isPlainNext { owner?.encrypt(connection, to: endpoint) }
      isPlainNext = false
      connection.start()
      perform { link, now, _ in link.dialed(at: now) }
    case .failure(let error):
      guard number == attempt, link.isConnecting else { return }
      // This runs in a later turn, because the link may be processing an effect.
      loop.async { [weak self] in self?.perform { $0.closed("\(error)", at: $1, into: &$2) } }
    }
  }

  // MARK: - StreamHandler

  func connected(_ connection: StreamConnection) {
    connectedAt = loop.milliseconds
    perform { $0.connected(at: $1, into: &$2) }
  }

  func encryptionBegan(on connection: StreamConnection, failure: String?) {
    // The certificate may have been revoked since the handshake began.
    let objection = owner?.security.flatMap { connection.objection(under: $0.context) }
    guard let reason = failure ?? objection else { return }
    if failure != nil { isPlainNext = owner?.security?.allowsPlainNodes ?? false }
    owner?.delegate?.violation(from: address, reason: "\(reason); closed")
    if failure == nil { connection.close(reason) }
  }

  func received(_ bytes: Bytes, on connection: StreamConnection) {
    perform { $0.received(bytes, at: $1, into: &$2) }
  }

  func closed(_ connection: StreamConnection, reason: String) {
    guard connection === self.connection else { return }
    if node != nil {
      let wasTooShort = reason == systemReason(ETIMEDOUT) && loop.milliseconds < connectedAt + 60_000
      patience = wasTooShort ? min(2 * patience, 8) : 1
    }
    detach()
    perform { $0.closed(reason, at: $1, into: &$2) }
  }
}
