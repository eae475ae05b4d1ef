import RaftCore
import RaftSystem

/// A link that this node dials: an ``OutboundLinkDriver`` on a socket.
///
/// `@unchecked Sendable` because it is confined to its loop, like ``StreamConnection``.
final class OutboundPeer: OutboundLinkCarrier, StreamHandler, @unchecked Sendable {
  private let driver: OutboundLinkDriver
  private let loop: EventLoop
  private let dialer: StreamDialer
  private let endpoint: Endpoint
  private weak var owner: DispatchTransport?
  private var connection: StreamConnection?
  private var attempt = 0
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
    self.owner = owner
    self.dialer = dialer
    loop = owner.loop
    queueBytesMax = owner.options.linkQueueBytesMax
    unacknowledgedMilliseconds =
      hello.trafficClass == .consensus
      ? owner.options.consensusUnacknowledgedMillisecondsMax : owner.options.unacknowledgedMillisecondsMax
    driver = OutboundLinkDriver(
      to: address, hello: hello, timing: owner.options.linkTiming, seed: seed, on: loop)
  }

  var address: String { driver.address }
  var trafficClass: TrafficClass { driver.trafficClass }
  /// The node at the other end, while the link is established.
  var node: NodeID? { driver.node }

  func setDialsMember(_ dialsMember: Bool) { driver.claim(dialsMember ? address : nil) }

  var pendingBytes: Int { connection?.pendingBytes ?? 0 }

  func start() { driver.start(on: self) }

  /// Records that the node at this address has dialed this one.
  func heardFrom() { driver.heardFrom() }

  func send(_ frames: Bytes) -> Bool {
    guard node != nil, let connection, connection.isOpen else { return false }
    guard connection.pendingBytes + frames.count <= queueBytesMax else { return false }
    connection.write(frames)
    sentBytes &+= UInt64(frames.count)
    return true
  }

  /// Ends the link without notifying the delegate. If `isFlushing` is true, the remaining data is sent first.
  func stop(isFlushing: Bool) {
    driver.stop()
    let connection = connection
    detach()
    if isFlushing { connection?.closeAfterFlush() } else { connection?.close() }
  }

  private func detach() {
    connection?.handler = nil
    connection = nil
  }

  // MARK: - OutboundLinkCarrier

  var delegate: (any TransportDelegate)? { owner?.delegate }
  var machine: IPAddress? { connection?.dialedMachine }

  func write(_ bytes: Bytes) { connection?.write(bytes) }

  func hangUp() {
    let connection = connection
    detach()
    connection?.close()
  }

  func dial() {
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
      guard number == attempt, self.connection == nil, driver.isConnecting else {
        return connection.close()
      }
      self.connection = connection
      owner?.track(connection)
      connection.handler = self
      if !isPlainNext { owner?.encrypt(connection, to: endpoint) }
      isPlainNext = false
      connection.start()
      driver.dialed()
    case .failure(let error):
      guard number == attempt, driver.isConnecting else { return }
      // This runs in a later turn, because the link may be processing an effect.
      loop.async { [weak self] in self?.driver.closed(reason: "\(error)") }
    }
  }

  // MARK: - StreamHandler

  func connected(_ connection: StreamConnection) {
    connectedAt = loop.milliseconds
    driver.connected()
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
    driver.received(bytes)
  }

  func closed(_ connection: StreamConnection, reason: String) {
    guard connection === self.connection else { return }
    if node != nil {
      let wasTooShort = reason == systemReason(ETIMEDOUT) && loop.milliseconds < connectedAt + 60_000
      patience = wasTooShort ? min(2 * patience, 8) : 1
    }
    detach()
    driver.closed(reason: reason)
  }
}
