import RaftCore

/// An accepted connection. Its type is unknown at first, until it turns out to be a peer's link or a client's
/// connection.
///
/// `@unchecked Sendable` because it is confined to its loop, like ``StreamConnection``.
final class AcceptedConnection: InboundLinkCarrier, StreamHandler, @unchecked Sendable {
  /// The limit that a connection counts toward.
  enum Quota {
    case clients
    case reserve
    case peers
  }

  let connection: StreamConnection
  private(set) var share: Quota
  /// The tenant that it counts toward, and its position among that tenant's clients from the same origin.
  var tenant: UInt64?
  var place = 0
  /// Whether it may stay in the reserve for any time.
  private(set) var isOperator = false
  private weak var owner: DispatchTransport?
  private let loop: EventLoop
  private var link: InboundLinkDriver?
  /// Limits the time in the reserve, or that of a TLS handshake.
  private var timer: LoopTimer?
  private var arrivals = FrameProgressReportTimer()
  private var idleClock = ConnectionIdleTimer()
  private var isOver = false
  /// Whether a TLS handshake is in progress.
  private var isShakingHands = false

  init(_ connection: StreamConnection, share: Quota, owner: DispatchTransport) {
    self.connection = connection
    self.share = share
    self.owner = owner
    loop = owner.loop
  }

  /// The peer at the other end, once it has completed its handshake.
  var peer: RemotePeer? { isOver ? nil : link?.peer }
  var trafficClass: TrafficClass? { link?.trafficClass }

  func start() {
    connection.handler = self
    if share == .reserve, let owner {
      timer = loop.schedule(after: owner.options.reserveMilliseconds) { [weak self] in
        guard let self else { return }
        if claimSlot() { return isShakingHands ? limitHandshake() : () }
        // If the client has sent nothing, its protocol is unknown.
        connection.isClient ? closeForRoom() : connection.drop(.maxClients)
      }
    }
    connection.start()
  }

  /// Returns whether the connection has a client's slot now, and counts the refusal if not.
  func claimSlot() -> Bool {
    guard let owner, connection.isOpen else { return true }
    guard owner.admitClient(self, of: (connection.handler as? any TenantStreamHandler)?.tenant) else {
      owner.refusals.limit &+= 1
      connection.noteDrop(.maxClients)
      return false
    }
    timer?.cancel()
    isOperator = false
    return true
  }

  func stayAsOperator() {
    guard share == .reserve, !isOperator else { return }
    timer?.cancel()
    owner?.makeRoomForOperator()
    isOperator = true
  }

  /// Closes the connection to make room for another.
  func closeForRoom() {
    timer?.cancel()
    connection.noteDrop(.maxClients)
    connection.handler?.giveWay(on: connection)
  }

  /// Closes a client's connection if it has been idle for too long. Call this once a second.
  func closeIfIdle(for seconds: Int) {
    guard share == .clients, connection.isOpen else { return }
    let awaitsOutput =
      connection.pendingBytes > 0
      || (connection.handler as? any TimeoutExemptStreamHandler)?.awaitsOutput == true
    let isInUse = awaitsOutput && !connection.isOutputStalled
    if idleClock.sample(lastInput: connection.lastInput, isInUse: isInUse) >= seconds {
      connection.drop(.idleTimeout)
    }
  }

  /// Closes the connection without notifying the delegate.
  func drop() {
    end()
    connection.close()
  }

  private func end() {
    isOver = true
    timer?.cancel()
    link?.stop()
  }

  // MARK: - StreamHandler

  func received(_ bytes: Bytes, on connection: StreamConnection) {
    guard !isOver else { return }
    guard let link else { return classify(bytes) }
    link.received(bytes, on: self)
  }

  func inputEnded(on connection: StreamConnection) {
    connection.close("closed by the other side")
  }

  func closed(_ connection: StreamConnection, reason: String) {
    let lost = peer
    end()
    reportLost(lost, reason: reason)
  }

  // MARK: - The first byte

  /// Recognizes peers and encryption by their first byte. Everything else goes to the layer above.
  private func classify(_ bytes: Bytes) {
    switch bytes.first {
    case nil: break
    case FrameHeader.magic[0] where connection.listener != nil: turnAwayPeer()
    case FrameHeader.magic[0]: becomePeer(bytes)
    case Self.handshakeRecord: encrypt(bytes)
    default: becomeClient(bytes)
    }
  }

  /// The first byte of TLS.
  private static let handshakeRecord: UInt8 = 0x16

  private func cutOff(_ bytes: Bytes) {
    isOver = true
    owner?.refusals.unknown &+= 1
    owner?.delegate?.violation(
      from: connection.remoteAddress,
      reason:
        "unknown protocol, with the first byte 0x\(String(bytes.first ?? 0, radix: 16)); connection closed")
    connection.drop(.protocolError)
  }

  private func turnAwayPeer() {
    isOver = true
    owner?.refusals.unknown &+= 1
    owner?.delegate?.violation(
      from: remoteHost,
      reason: "a node has dialed a listener for clients; give it the address of --ip; connection closed")
    connection.drop(.protocolError)
  }

  /// Encrypts the connection. The decrypted data is then classified like the first bytes of any other
  /// connection.
  private func encrypt(_ bytes: Bytes) {
    guard !connection.isEncrypted else { return cutOff(bytes) }
    guard let owner, let security = owner.security else {
      isOver = true
      owner?.refusals.tls &+= 1
      reportStranger("it uses TLS, but this node has no key or certificate")
      connection.write(Self.tlsLine)
      return connection.closeAfterFlush()
    }
    isShakingHands = true
    // Connections in the reserve already have a shorter timeout.
    if share != .reserve { limitHandshake() }
    let session = security.session(for: connection, owner.options)
    connection.encrypt(by: session, owner.handshakes, firstBytes: bytes)
  }

  private func limitHandshake() {
    guard let owner else { return }
    timer = loop.schedule(after: owner.options.encryptionMillisecondsMax) { [weak self] in
      self?.connection.drop(.tls, "its handshake took too long")
    }
  }

  func encryptionBegan(on connection: StreamConnection, failure: String?) {
    isShakingHands = false
    if share != .reserve { timer?.cancel() }
    // Certificates may have been revoked since the handshake began.
    let objection = owner?.security.flatMap { connection.objection(under: $0.context) }
    guard let reason = failure ?? objection else { return }
    isOver = true
    owner?.refusals.tls &+= 1
    reportStranger(reason)
    if failure == nil { connection.close(reason) }
  }

  private func reportStranger(_ reason: String) {
    connection.noteDrop(.tls)
    owner?.delegate?.violation(from: remoteHost, reason: "\(reason); closed")
  }

  /// Strangers are reported by host only. Repeated attempts from different ports then produce a single log line.
  private var remoteHost: String {
    let address = connection.remoteAddress
    return String(address[..<(address.lastIndex(of: ":") ?? address.endIndex)])
  }

  private func becomeClient(_ bytes: Bytes) {
    guard let owner else { return connection.close() }
    guard let handler = owner.delegate?.acceptedClient(connection, firstBytes: bytes) else {
      return cutOff(bytes)
    }
    connection.unreadMillisecondsMax = owner.options.unreadMillisecondsMax
    connection.handler = handler
    (connection.isClient, connection.accepted) = (true, self)
    if let security = owner.security, !connection.isEncrypted,
      !security.allowsPlainClient(from: connection.remoteAddress, at: connection.listener)
    {
      timer?.cancel()
      owner.refusals.tls &+= 1
      connection.noteDrop(.tls)
      return handler.refusePlainText(on: connection)
    }
    let claimsLater = share == .reserve && handler is any TenantStreamHandler && !owner.hasFreeSlot
    guard claimsLater || claimSlot() else { return closeForRoom() }
    handler.received(bytes, on: connection)
  }

  private func becomePeer(_ bytes: Bytes) {
    connection.onDropped = nil
    timer?.cancel()
    guard let owner, let identity = owner.identity else { return drop() }
    guard owner.admitPeer(self) else {
      owner.delegate?.violation(
        from: connection.remoteAddress, reason: "too many peer connections; connection closed")
      return drop()
    }
    link = InboundLinkDriver(as: identity, proof: proof, owner.options, on: loop)
    received(bytes, on: connection)
  }

  private var proof: InboundLink.IdentityProof {
    guard let security = owner?.security else { return .notNeeded }
    if let objection = security.objection(to: connection) { return .failed(objection) }
    return connection.certificate.map { .certificate($0) } ?? .notNeeded
  }

  func count(as share: Quota) { self.share = share }

  static let tlsLine = Bytes("raftnode: this port does not speak TLS; connect without it\n".utf8)

  // MARK: - InboundLinkCarrier

  var delegate: (any TransportDelegate)? { owner?.delegate }
  var remoteAddress: String { connection.remoteAddress }

  func write(_ bytes: Bytes) { connection.write(bytes) }

  func didEstablish(with peer: RemotePeer, class trafficClass: TrafficClass) {
    owner?.supersede(self, peer: peer, class: trafficClass)
    owner?.heardFrom(peer.address)
  }

  func note(_ frame: Frame) { loop.demand.note(frame) }

  /// Reports that bytes have arrived which complete no frame, or no record of TLS.
  func noteArrival() {
    let now = loop.milliseconds
    guard arrivals.isDue(at: now), let peer, let trafficClass else { return }
    let milliseconds = arrivals.report(at: now, frameBegan: link?.frameBegan ?? now)
    owner?.whileArriving?(
      PartialFrameArrivalEvent(
        peer: peer.node, boot: peer.boot, trafficClass: trafficClass, milliseconds: milliseconds))
  }

  /// Closes the link from this side. If it was established, it is reported as lost.
  func hangUp(isFlushing: Bool, reason: String) {
    let lost = peer
    end()
    if isFlushing { connection.closeAfterFlush() } else { connection.close() }
    reportLost(lost, reason: reason)
  }

  private func reportLost(_ lost: RemotePeer?, reason: String) {
    guard let lost, let trafficClass, let owner else { return }
    guard !owner.hasLink(from: lost.node, class: trafficClass, besides: self) else { return }
    owner.delegate?.inboundDown(node: lost.node, class: trafficClass, reason: reason)
  }
}
