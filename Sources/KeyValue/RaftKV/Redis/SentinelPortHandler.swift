import RaftCore
import RaftServer
import RaftTransport

/// Serves a client on the sentinel port. This is the shell around a ``SentinelPortSession``.
///
/// `@unchecked Sendable`: confined to the node's loop, like the connection that it serves.
final class SentinelPortHandler: BaseClientHandler, @unchecked Sendable {
  private let clients: SharedRedisClientState
  private let id: UInt64
  private let reader: RESPRequestBuffer
  private var client: SentinelPortSession
  private var isInputOver = false
  private var isYielding = false

  /// The maximum memory for a client's input and subscriptions, and the same for its unread replies, in bytes. It is small,
  /// because the client may be anyone.
  private static let bytesMax = 256 << 10
  /// The maximum number of requests to answer before other clients get their turn.
  private static let turnMax = 16

  init(
    _ connection: StreamConnection, of replica: KeyValueReplica, in context: SharedClientState,
    among clients: SharedRedisClientState
  ) {
    (self.clients, id) = (clients, clients.nextID(on: connection.loop))
    (reader, client) = (RESPRequestBuffer(clients.options), SentinelPortSession(id: id))
    super.init(.resp, connection, of: replica, in: context, timeout: clients.options.receiveMillisecondsMax)
    clients.sentinelClients[id] = self
    clients.watchLeader(of: replica)
  }

  /// A client is sent to a port with the certificate that it has accepted here.
  var port: AnnouncedPort { connection.isEncrypted ? .tls : .main }

  override var heldBytes: Int { inputBytes + connection.pendingBytes }
  override var isIdle: Bool { reader.isDrained }
  override var isListening: Bool { client.subscriptions.isListening }
  override var names: (user: Bytes, client: Bytes) { ([], client.session.shortName) }

  private var inputBytes: Int { reader.heldBytes + client.subscriptions.bytes + client.session.bytes }

  override func received(_ bytes: Bytes, on connection: StreamConnection) {
    guard !isOver else { return }
    // There is no login that could earn this client a tenant's slot.
    guard connection.hasSlot || claimSlot() else {
      return end(telling: text(of: .tooManyClients), .maxClients)
    }
    reader.append(bytes, at: connection.loop.milliseconds)
    pump()
  }

  override func inputEnded(on connection: StreamConnection) {
    isInputOver = true
    pump()
  }

  override func deadlinePassed() {
    guard reader.checkOverdue(at: connection.loop.milliseconds, isReading: !isReadingPaused) else {
      return pump()
    }
    turnAway("ERR the request did not arrive whole within \(timeout) milliseconds", because: .slowRequest)
  }

  override func text(of refusal: ClientRefusalReason) -> Bytes { RESPWriter.encoded(closing: refusal) }

  override func forget() {
    reader.discard()
    client = SentinelPortSession(id: id)
  }

  override func closed(_ connection: StreamConnection, reason: String) {
    clients.sentinelClients[id] = nil
    super.closed(connection, reason: reason)
  }

  /// Tells a subscriber of a new master.
  func announce(_ text: Bytes) {
    guard isListening, !isOver else { return }
    client.announce(text)
    connection.write(client.writer.take())
    countMemory()
  }

  /// Sends a subscriber to another sentinel, because this one wouldn't hear of a new master.
  func dismiss() { if isListening { end(telling: [], .unavailable) } }

  override func pump() {
    guard !isOver, !isYielding else { return }
    if isReadingPaused { reader.noteNotReading(at: connection.loop.milliseconds) }
    do throws(RESPProtocolError) { try answerRequests() } catch {
      return turnAway(error.text, because: .protocolError)
    }
    guard client.subscriptions.bytes <= Self.bytesMax, !reader.isDrained || inputBytes <= Self.bytesMax else {
      return turnAway(
        "ERR a request and the subscriptions on the sentinel port may take \(Self.bytesMax) bytes",
        because: .memory)
    }
    connection.write(client.writer.take())
    if client.isClosing || isInputOver && reader.isDrained { return finish() }
    if isListening, outage.isOn { return dismiss() }
    countMemory()
    guard !isOver else { return }
    settle(wantsReading: reader.isDrained, deadline: reader.deadline)
    guard !reader.isDrained, connection.pendingBytes < Self.bytesMax else { return }
    isYielding = true
    connection.loop.async { [self] in
      isYielding = false
      pump()
    }
  }

  private func answerRequests() throws(RESPProtocolError) {
    for _ in 0..<Self.turnMax {
      guard !client.isClosing, connection.pendingBytes < Self.bytesMax, let request = try reader.parse()
      else { return }
      statistics.countCommand()
      statistics.requests.note(.resp, .other)
      commandCount &+= 1
      if let refusal = reader.refusal {
        client.writer.write(.error(refusal))
      } else {
        let facts = facts
        client.answer(request, facts)
      }
    }
  }

  private func turnAway(_ text: String, because reason: ClientDropReason) {
    connection.noteDrop(reason)
    client.writer.write(.error(text))
    finish(client.writer.take())
    forget()
  }

  private func facts() -> NodeInfoFields {
    let (status, now) = (replica.currentStatus, connection.loop.milliseconds)
    var topology = clients.topology(status, of: replica, for: port)
    topology.sentinelPorts = status.members.compactMap { member in
      member.sentinelAddress.flatMap { RedisClusterTopology.Node(member, at: $0, in: status) }
    }
    var facts = NodeInfoFields()
    let address = connection.listener?.announced?.description ?? ""
    facts.standing = { [id = status.id] in NodeInfoFields.Standing(address: address, id: id.description) }
    facts.wallMicroseconds = context.wallMicroseconds()
    facts.uptimeSeconds = (now - min(context.startedAt, now)) / 1_000
    facts.topology = { [topology] in topology }
    return facts
  }
}
