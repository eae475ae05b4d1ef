import Dispatch
import RaftCore
import RaftSystem

/// A transport over TCP on one ``EventLoop``. It listens for peers and clients on one port, and dials the
/// peers.
///
/// Each pair of nodes has four connections, one per direction and traffic class. The dialing node sends, and
/// the accepting node only reads. If a node can't be reached, the transport keeps dialing it forever, with
/// backoff.
///
/// Call all methods on the loop. Call ``stop(then:)`` before releasing the transport, because its connections
/// keep themselves alive.
///
/// `@unchecked Sendable` because it is confined to its loop, which every entry point checks.
public final class DispatchTransport: Transport, @unchecked Sendable {
  /// The loop that the transport is confined to.
  public let loop: EventLoop
  /// The limits and delays.
  public let options: TransportOptions
  /// The receiver of events.
  public weak var delegate: (any TransportDelegate)?
  /// Called up to 50 times a second for each link on which a frame is arriving in chunks.
  package var whileArriving: ((PartialFrameArrivalEvent) -> Void)?
  /// This node's identity, or nil until ``setIdentity(_:)`` is called. Peers that dial earlier are turned
  /// away and try again.
  public private(set) var identity: LocalIdentity?
  /// The addresses of the members of this node's cluster. A node of another cluster learns it if it runs at one of them.
  package var memberAddresses: [String] = [] {
    didSet {
      guard memberAddresses != oldValue else { return }
      for link in outbound { link.setDialsMember(memberAddresses.contains(link.address)) }
    }
  }

  /// A program's own transport, which then has all links to peers. This one opens no socket.
  package var guest: CustomTransportLinks?

  /// The protection of connections, or nil for plain text.
  private(set) var security: TransportSecurity?
  /// Whether nodes must prove their identity and connections are encrypted.
  public var isProtected: Bool { security != nil }
  /// The node's certificate, or nil without encryption.
  public var certificate: Certificate? { security?.context.certificate }
  /// The earliest expiry of a trusted authority, in seconds since 1970, or nil without encryption.
  public var authorityExpirySeconds: Int64? { security?.context.authorityExpirySeconds }
  /// The node's certificate and its authorities, each with the seconds since 1970 in which its renewal is overdue.
  package var certificateEndings: [(certificate: Certificate, seconds: Range<Int64>)] {
    security?.context.endings ?? []
  }
  /// The certificate that clients get instead of the node's own; nil if there is none.
  package var certificateForClients: CertificateForClients? { security?.certificateForClients }
  /// The queue that runs handshakes for encrypted connections.
  private(set) lazy var handshakes = TLSHandshakeQueue(loop: loop)

  private let dialer: StreamDialer
  private var random: RandomSource
  private var listener: StreamListener?
  /// The sockets of ``TransportOptions/listeners``.
  private var clientListeners: [StreamListener] = []
  /// The peer addresses, sorted so that the order of dialing depends on nothing else.
  private var addresses: [String] = []
  private var outbound: [OutboundPeer] = []
  private var accepted: [ObjectIdentifier: AcceptedConnection] = [:]
  private var connections: [ObjectIdentifier: StreamConnection] = [:]
  private var clients = ClientConnectionSlots()
  /// Connections that speak the peer protocol, in order of arrival.
  private var peers: [AcceptedConnection] = []
  /// Connections accepted beyond the client limit that are not known to be peers or are about to close. The
  /// first has waited longest.
  private var reserve: [AcceptedConnection] = []
  /// The number of connections that the process has descriptors for.
  private var room = Int.max
  private var shares: InboundConnectionQuotas {
    InboundConnectionQuotas(room: room, links: outbound.count, options)
  }
  package var clientConnectionsMax: Int { shares.clients }
  /// The number of rejected connections, by reason.
  public internal(set) var refusals = ConnectionRefusals()
  package private(set) var droppedClients = DroppedClients()
  /// The time after which an idle client is dropped, in seconds; 0 for never.
  package var idleSecondsMax = 0 { didSet { scheduleIdleCheck() } }
  private var idleTimer: LoopTimer?
  private var isStopping = false
  private var stopped: (() -> Void)?

  /// Creates a transport that neither listens nor dials yet.
  ///
  /// - Parameters:
  ///   - loop: The loop that the transport is confined to.
  ///   - options: The limits and delays.
  ///   - seed: The seed for the jitter between attempts to dial.
  /// - Precondition: The options are valid. ``TransportOptions/validated()`` reports any faults.
  public init(loop: EventLoop, options: TransportOptions = TransportOptions(), seed: UInt64) {
    precondition((try? options.validated()) != nil, "the options of a transport are validated before")
    self.loop = loop
    self.options = options
    random = RandomSource(seed: seed)
    dialer = StreamDialer(loop: loop, options: options)
  }

  /// The number of connected clients, including connections that have not sent anything.
  public var clientConnections: Int { clients.count }
  /// The number of accepted connections from peers.
  public var peerConnections: Int { peers.count }

  /// The open port that ``listen(on:)`` takes instead of opening one.
  package var freePort: FreePort?

  /// Starts to listen for peers and clients. Raises the process's file descriptor limit as far as the system
  /// allows, and lowers the client limit to fit.
  ///
  /// - Throws: ``TransportError`` if the endpoint cannot be used.
  /// - Precondition: The transport is not listening yet.
  public func listen(on endpoint: Endpoint) throws(TransportError) {
    loop.preconditionOnLoop()
    precondition(listener == nil && !isStopping, "a transport listens once")
    guard guest == nil else { return }
    // The main port comes first. If the same node is running already, its socket file then stays untouched.
    let main = try StreamListener(loop: loop, endpoint: endpoint, port: freePort.take(), accepted: acceptor())
    do {
      for each in options.listeners {
        clientListeners.append(
          try StreamListener(loop: loop, address: each.address, accepted: acceptor(of: each)))
      }
    } catch {
      for each in [main] + exchange(&clientListeners, with: []) { each.close() }
      throw error
    }
    listener = main
    room = OpenFileQuotas.claim().connections
  }

  /// Sets this node's identity. If it differs from the current one, every link is dropped and dialed again
  /// under the new identity.
  public func setIdentity(_ identity: LocalIdentity) {
    loop.preconditionOnLoop()
    guard identity != self.identity, !isStopping else { return }
    self.identity = identity
    guest?.setIdentity(identity)
    for link in outbound { link.stop(isFlushing: false) }
    outbound = []
    for link in peers { link.drop() }
    dialMissing()
  }

  /// Protects all connections from now on. New ones are encrypted and must prove their identity. Existing
  /// encrypted connections are closed if their certificate is no longer accepted. Call this before listening,
  /// and whenever certificates have changed.
  public func protect(by security: TransportSecurity) {
    loop.preconditionOnLoop()
    guard guest == nil else { return }
    let isFirst = self.security == nil
    self.security = security
    if !isFirst { judgeAgain(Array(connections.values)[...]) }
  }

  /// Checks one connection per turn of the loop, because each check takes a fraction of a millisecond.
  private func judgeAgain(_ rest: ArraySlice<StreamConnection>) {
    guard let next = rest.firstIndex(where: { $0.certificate != nil }), let security else { return }
    let connection = rest[next]
    if let objection = connection.objection(under: security.context) {
      let reason = objection.replacing(TLSContext.foreignKeyHint, with: " any more")
      // A link outlives the certificate that it began with, so after `key retire` this is expected. If the node still
      // has that certificate, its next handshake is reported.
      let isOutdatedLink = reason != objection && connection.certificate?.isForNodes == true
      if !isOutdatedLink { delegate?.violation(from: connection.remoteAddress, reason: "\(reason); closed") }
      connection.drop(
        .tls,
        isOutdatedLink ? "reconnecting, because the connection's certificate authority was retired" : reason)
    }
    loop.async { [weak self] in self?.judgeAgain(rest[(next + 1)...]) }
  }

  /// Encrypts a connection being made to a node, if this node has a key.
  func encrypt(_ connection: StreamConnection, to endpoint: Endpoint) {
    guard let security else { return }
    connection.encrypt(by: TLSSession(security.context, .dialing(host: endpoint.host)), handshakes)
  }

  /// Maintains links of both classes to each of these addresses, and to no others. The node's own address is
  /// skipped.
  public func setPeers(_ addresses: [String]) {
    loop.preconditionOnLoop()
    guard !isStopping else { return }
    var sorted: [String] = []
    for address in addresses.sorted() where address != sorted.last { sorted.append(address) }
    if let guest { return guest.setPeers(sorted) }
    self.addresses = sorted
    for link in outbound where !isWanted(link.address) { link.stop(isFlushing: true) }
    outbound.removeAll { !isWanted($0.address) }
    dialMissing()
  }

  /// Sends complete frames to a node, over the established link of that class.
  ///
  /// - Returns: False if the frames were dropped, because there is no such link or
  ///   ``TransportOptions/linkQueueBytesMax`` would be exceeded.
  public func send(_ frames: Bytes, to node: NodeID, class trafficClass: TrafficClass) -> Bool {
    loop.preconditionOnLoop()
    // A cluster has few links, so a search is faster than hashing, and needs no table to be kept up to date.
    // It names no link, which would be retained. That is slow for an object with weak references.
    let links = outbound
    for place in links.indices where links[place].trafficClass == trafficClass && links[place].node == node {
      if links[place].send(frames) { return true }
    }
    return guest?.send(frames, to: node, class: trafficClass) ?? false
  }

  /// Returns the number of bytes sent to the node at an address, since the start or since it became a peer.
  public func sentBytes(to address: String) -> UInt64 {
    loop.preconditionOnLoop()
    if let guest { return guest.sentBytes(to: address) }
    return outbound.reduce(0) { $1.address == address ? $0 &+ $1.sentBytes : $0 }
  }

  /// Returns the number of bytes waiting to be sent to a node over the link of that class.
  public func pendingBytes(to node: NodeID, class trafficClass: TrafficClass) -> Int {
    loop.preconditionOnLoop()
    return outbound.first { $0.trafficClass == trafficClass && $0.node == node }?.pendingBytes ?? 0
  }

  /// Closes everything. The port closes at once. Links and clients close when their remaining data has been
  /// sent, or after ``TransportOptions/stopMillisecondsMax``. The delegate receives no more calls, but client
  /// handlers are notified as usual. `completion` runs on the loop when every connection is closed.
  public func stop(then completion: @escaping () -> Void) {
    loop.preconditionOnLoop()
    precondition(!isStopping, "a transport is stopped once")
    isStopping = true
    idleTimer?.cancel()
    delegate = nil
    if let guest { return guest.stop(then: completion) }
    stopped = completion
    for link in outbound { link.stop(isFlushing: true) }
    outbound = []
    for link in accepted.values {
      if link.share == .peers { link.drop() } else { link.connection.closeAfterFlush() }
    }
    for connection in connections.values { connection.closeAfterFlush() }
    loop.schedule(after: options.stopMillisecondsMax) {
      for connection in self.connections.values { connection.close() }
    }
    for each in exchange(&clientListeners, with: []) { each.close() }
    guard let listener else { return loop.async { self.finishStopping() } }
    listener.close {
      self.listener = nil
      self.finishStopping()
    }
  }

  private func finishStopping() {
    guard isStopping, listener == nil, connections.isEmpty else { return }
    stopped?()
    stopped = nil
  }

  private func isWanted(_ address: String) -> Bool {
    addresses.contains(address) && address != identity?.address
  }

  private func dialMissing() {
    guard let identity else { return }
    for address in addresses where isWanted(address) && !outbound.contains(where: { $0.address == address }) {
      let endpoint: Endpoint
      do throws(EndpointError) {
        endpoint = try Endpoint(address)
      } catch {
        for trafficClass in TrafficClass.allCases {
          delegate?.unreachable(address: address, class: trafficClass, reason: "\(error)")
        }
        continue
      }
      let links = TrafficClass.allCases.map { trafficClass in
        OutboundPeer(
          endpoint: endpoint, address: address, hello: Hello(identity: identity, trafficClass: trafficClass),
          owner: self, dialer: dialer, seed: random.next())
      }
      outbound += links
      for link in links {
        link.setDialsMember(memberAddresses.contains(address))
        link.start()
      }
    }
  }
}

// MARK: - Accepting

extension DispatchTransport {
  private func acceptor(of listener: ClientListener? = nil) -> (Int32, SocketAddress) -> Void {
    { [weak self] descriptor, remote in
      guard let self else {
        RaftSystem.close(descriptor)
        return
      }
      accept(descriptor, from: remote, at: listener)
    }
  }

  private func accept(_ descriptor: Int32, from remote: SocketAddress, at listener: ClientListener?) {
    let share: AcceptedConnection.Quota = hasFreeSlot ? .clients : .reserve
    Socket.prepare(descriptor, keepAliveSeconds: options.keepAliveSeconds)
    let connection = StreamConnection(
      descriptor: descriptor, remoteAddress: remote.description, origin: remote.origin, loop: loop,
      isConnecting: false)
    (connection.listener, connection.remoteIP) = (listener, remote.ipAddress)
    let link = AcceptedConnection(connection, share: share, owner: self)
    count(link)
    accepted[ObjectIdentifier(connection)] = link
    track(connection)
    connection.onDropped = { [weak self, address = connection.remoteAddress] reason in
      guard let self, let line = droppedClients.note(reason, of: address, at: loop.milliseconds) else {
        return
      }
      (delegate as? any ClientDropLogger)?.log(drop: line)
    }
    link.start()
  }

  private func scheduleIdleCheck() {
    guard idleSecondsMax > 0, idleTimer == nil, !isStopping else { return }
    idleTimer = loop.schedule(after: 1_000) { [weak self] in
      guard let self else { return }
      idleTimer = nil
      guard idleSecondsMax > 0 else { return }
      for link in accepted.values { link.closeIfIdle(for: idleSecondsMax) }
      scheduleIdleCheck()
    }
  }

  /// Keeps a connection alive and counted until it closes.
  func track(_ connection: StreamConnection) {
    let key = ObjectIdentifier(connection)
    connections[key] = connection
    connection.onClosed = { [weak self] in
      guard let self else { return }
      connections[key] = nil
      if let link = accepted.removeValue(forKey: key) { uncount(link) }
      if isStopping { loop.async { self.finishStopping() } }
    }
  }

  var hasFreeSlot: Bool { clients.count < clientConnectionsMax }

  /// Counts an accepted connection as that of a tenant's client if there is room. If not, tries to close another one to make
  /// room.
  func admitClient(_ link: AcceptedConnection, of tenant: UInt64?) -> Bool {
    if link.share == .clients {
      guard link.tenant != tenant else { return true }
      clients.remove(link)
      link.tenant = tenant
      clients.insert(link)
      return true
    }
    guard !isStopping else { return false }
    link.tenant = tenant
    let other = hasFreeSlot ? nil : clients.longestIdle(for: link)
    guard hasFreeSlot || other != nil else { return false }
    // The newcomer leaves the reserve first, or the other connection could displace it there.
    recount(link, as: .clients)
    if let other {
      recount(other, as: .reserve)
      other.closeForRoom()
    }
    return true
  }

  /// Closes the oldest connection of an operator if those have half of the reserve. The rest is for peers and new clients.
  func makeRoomForOperator() {
    let operators = reserve.filter { $0.isOperator && $0.connection.isOpen }
    if operators.count >= max(shares.reserve / 2, 1) { operators[0].connection.drop(.maxClients) }
  }

  /// Counts an accepted connection as a peer's if there is room. If not, tries to make room by closing a
  /// connection that has not completed its handshake, or else one from a node that is not a member. Real
  /// nodes complete their handshake at once.
  func admitPeer(_ link: AcceptedConnection) -> Bool {
    guard !isStopping else { return false }
    if peers.count >= shares.peers {
      let other =
        peers.first { $0.peer == nil }
        ?? peers.first { link in link.peer.map { !(delegate?.isMember($0.node) ?? false) } ?? true }
      guard let other else { return false }
      recount(other, as: .reserve)
      other.connection.close("closed to make room for another peer connection")
    }
    recount(link, as: .peers)
    return true
  }

  private func recount(_ link: AcceptedConnection, as share: AcceptedConnection.Quota) {
    uncount(link)
    link.count(as: share)
    count(link)
  }

  private func count(_ link: AcceptedConnection) {
    switch link.share {
    case .clients: clients.insert(link)
    case .peers: peers.append(link)
    case .reserve:
      if reserve.count >= shares.reserve { shortenReserve() }
      reserve.append(link)
    }
  }

  /// Closes the connection that has waited longest in the reserve, from the origin with the most connections
  /// there. A peer sends data as soon as it is connected, and must get in no matter how many silent clients
  /// arrive. Operators stay.
  private func shortenReserve() {
    var counts: [UInt64: Int] = [:]
    for link in reserve where !link.isOperator { counts[link.connection.origin, default: 0] += 1 }
    let most = counts.values.max()
    guard let position = reserve.firstIndex(where: { !$0.isOperator && counts[$0.connection.origin] == most })
    else { return }
    refusals.limit &+= 1
    reserve.remove(at: position).connection.drop(.maxClients)
  }

  private func uncount(_ link: AcceptedConnection) {
    switch link.share {
    case .clients: clients.remove(link)
    case .peers: peers.removeAll { $0 === link }
    case .reserve: reserve.removeAll { $0 === link }
    }
  }

  /// Closes the older connections of a node that has restarted. The node has lost them, even if this end has
  /// not noticed yet. They are not reported as lost, because the node is up.
  ///
  /// Connections from the same boot are kept. Otherwise, if a node dials this one under two names, each link
  /// would keep cutting off the other.
  func supersede(_ newer: AcceptedConnection, peer: RemotePeer, class trafficClass: TrafficClass) {
    for link in peers where link !== newer && link.trafficClass == trafficClass {
      if let older = link.peer, older.node == peer.node, older.boot != peer.boot { link.drop() }
    }
  }

  /// Records that a node at this address has dialed. Links to it that are backing off try again soon.
  func heardFrom(_ address: String) {
    for link in outbound where link.address == address { link.heardFrom() }
  }

  /// Whether a link of that class to a node is established, at any address.
  package func hasLink(to node: NodeID, class trafficClass: TrafficClass) -> Bool {
    guest?.hasLink(to: node, class: trafficClass)
      ?? outbound.contains { $0.trafficClass == trafficClass && $0.node == node }
  }

  /// Whether a node also sends to this one over another connection of that class.
  func hasLink(from node: NodeID, class trafficClass: TrafficClass, besides lost: AcceptedConnection) -> Bool
  {
    peers.contains { $0 !== lost && $0.trafficClass == trafficClass && $0.peer?.node == node }
  }
}

/// The number of connections that a node has rejected, by reason.
public struct ConnectionRefusals: Hashable, Sendable {
  /// Rejected because there were too many connections.
  public var limit: UInt64 = 0
  /// Rejected because encryption failed or was missing.
  public var tls: UInt64 = 0
  /// Rejected because the protocol is unknown.
  public var unknown: UInt64 = 0

  /// Creates counters that are all 0.
  public init() {}
}
