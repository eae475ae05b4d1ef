import RaftCore
import RaftKVSupport
import RaftServer
import RaftSystem
import RaftTransport

/// The entry point for a node's clients. It detects the protocol of each client from the first bytes, and
/// holds the state that all clients share.
///
/// `@unchecked Sendable`: confined to the node's loop.
package final class ClientPort: @unchecked Sendable {
  let context: SharedClientState
  let jsonClients: SharedJSONClientState
  let redisClients: SharedRedisClientState
  private let page: KeyValueStatusEndpoints

  /// Creates the port of a node. Pass ``accept(_:_:_:)`` to `Replica.start` as `clients`.
  ///
  /// - Parameters:
  ///   - json: The limits of the JSON protocol and of HTTP.
  ///   - resp: The limits of the Redis protocol. By default, keys, values and the time for a
  ///     request have the same limits as in `json`.
  ///   - process: Describes the process for `INFO`.
  /// - Throws: ``JSONProtocolOptionsError`` if the options are invalid.
  package convenience init(
    _ json: JSONProtocolOptions = JSONProtocolOptions(), _ resp: RESPOptions? = nil,
    process: @escaping @Sendable () -> NodeUsage.Process? = { nil }
  ) throws(JSONProtocolOptionsError) {
    try self.init(json, resp, budgetBytes: MemoryBudget.shared.bytes, process: process)
  }

  /// - Parameter budgetBytes: The size of the node's memory budget. A simulation passes `.max`, or its runs would depend on
  ///   the memory of the machine.
  package init(
    _ json: JSONProtocolOptions, _ resp: RESPOptions? = nil, budgetBytes: Int,
    process: @escaping @Sendable () -> NodeUsage.Process? = { nil }
  ) throws(JSONProtocolOptionsError) {
    let json = try json.validated()
    context = SharedClientState(bytesMax: json.clientBytesMax, budgetBytes: budgetBytes, process: process)
    jsonClients = SharedJSONClientState(options: json, feed: context.feed)
    redisClients = SharedRedisClientState(
      options: resp ?? RESPOptions(like: json), feed: context.feed,
      trackedBytesMax: min(json.clientBytesMax / 4, budgetBytes / 32))
    page = KeyValueStatusEndpoints(context) {
      [settings = redisClients.settings, servers = redisClients.servers] namespace in
      namespace.map { servers[$0]?.slow ?? SlowLog() } ?? settings.slow
    }
    redisClients.settings.cluster = { [limiter = context.limiter] in limiter.currentSettings() }
  }

  /// The name under which Sentinel clients ask for the leader, without spaces. Default `mymaster`. Set it before
  /// the replica starts, to the same value on all nodes.
  package var masterName: String {
    get { redisClients.masterName }
    set { redisClients.masterName = newValue }
  }

  /// Sends Sentinel and Cluster clients only to the node's own site, even while that is a standby. Call it before the replica starts.
  package func announceOwnSite() { redisClients.announcesOwnSite = true }

  /// Lets the console show the keys of slow commands without a login. Call it before the replica starts.
  package func showKeysToAll() { page.showsKeysToAll = true }

  /// Whether anonymous clients are kept out even of a cluster that has no users yet. Set it before the replica starts, or
  /// on its loop.
  package var expectsUsers: Bool {
    get { context.access.expectsUsers }
    set { context.access.expectsUsers = newValue }
  }

  /// The declared users that the node has yet to apply. It rejects logins that they wouldn't allow. Set it like ``expectsUsers``.
  package var pendingUsers: [DeclaredUser] {
    get { context.access.pendingUsers }
    set { context.access.pendingUsers = newValue }
  }

  /// Replaces ``pendingUsers`` with those whose rules are applied, but whose passwords aren't compared yet. Call it on the loop.
  package func expectPasswords(of users: [DeclaredUser]) {
    pendingUsers = []
    context.access.provision.uncheckedUsers = Dictionary(users.map { ($0.name, $0) }) { first, _ in first }
  }

  /// The names of those users for which logins are waiting. Read it on the loop.
  package var awaitedUsers: [Bytes] { context.access.provision.awaitedUsers }

  /// Whether requests for data wait, because the declared limits may not hold yet. Set it like ``expectsUsers``.
  package var holdsData: Bool {
    get { context.access.provision.holdsData }
    set {
      // The limiter looks at the settings only now and then, and the waiting writes run at once.
      context.limiter.currentSettings()
      context.access.provision.holdsData = newValue
    }
  }

  /// Returns the handler for a client that has sent its first bytes, or nil if no protocol starts with them.
  package func accept(
    _ replica: KeyValueReplica, _ connection: StreamConnection, _ firstBytes: Bytes
  ) -> (any StreamHandler)? {
    guard connection.listener?.kind != .sentinelPort else {
      return SentinelPortHandler(connection, of: replica, in: context, among: redisClients)
    }
    return switch DetectedProtocol(of: firstBytes) {
    case .known(let client): handler(for: client, connection, of: replica, firstBytes: firstBytes)
    case .undecided: ProtocolDetectingHandler(connection, of: replica, at: self)
    case .unknown: nil
    }
  }

  func handler(
    for client: ClientProtocol, _ connection: StreamConnection, of replica: KeyValueReplica,
    firstBytes: Bytes = []
  ) -> any StreamHandler {
    switch client {
    case .json: JSONHandler(connection, of: replica, in: context, among: jsonClients)
    case .resp: RESPHandler(connection, of: replica, in: context, among: redisClients)
    case .http:
      HTTPHandler(
        connection, firstBytes: firstBytes, of: replica, in: context, among: jsonClients, page: page)
    }
  }
}

/// The protocol detected from a client's first bytes.
enum DetectedProtocol: Hashable {
  case known(ClientProtocol)
  /// More bytes are needed.
  case undecided
  /// No protocol starts with these bytes.
  case unknown

  init(of bytes: Bytes) {
    guard let first = bytes.first, !Self.isWhiteSpace(first) else {
      self = .undecided
      return
    }
    // As Redis does, the node takes any line for an inline command, unless it's JSON or HTTP.
    switch first {
    case UInt8(ascii: "{"), UInt8(ascii: "["): self = .known(.json)
    // A quote may begin an HTTP method too, and an inline command would drop it.
    case 0x41...0x5A, 0x61...0x7A, UInt8(ascii: "'"):
      self = HTTPParser.speaksHTTP(bytes).map { .known($0 ? .http : .resp) } ?? .undecided
    case 0xEF, 0xFE, 0xFF: self = Self.afterByteOrderMark(bytes)
    // No text in UTF-8 begins with these.
    case 0x80...0xC1, 0xF5...: self = .unknown
    default: self = .known(.resp)
    }
  }

  /// Editors put a mark before either protocol, so the first other character decides.
  private static func afterByteOrderMark(_ bytes: Bytes) -> Self {
    let skipped: Bytes = [0xEF, 0xBB, 0xBF, 0xFE, 0xFF, 0]
    guard
      let first = bytes.prefix(markedBytesMax).first(where: { !skipped.contains($0) && !isWhiteSpace($0) })
    else { return bytes.count < markedBytesMax ? .undecided : .known(.json) }
    return first == UInt8(ascii: "{") || first == UInt8(ascii: "[") ? .known(.json) : .known(.resp)
  }

  private static var markedBytesMax: Int { 256 }

  static func isWhiteSpace(_ byte: UInt8) -> Bool {
    byte == 0x20 || byte == 0x09 || byte == 0x0D || byte == 0x0A
  }
}

/// Holds the first bytes of a client until its protocol is known. That takes more than white space, and the
/// whole line if it may be HTTP.
///
/// `@unchecked Sendable`: confined to the node's loop.
private final class ProtocolDetectingHandler: StreamHandler, ClientMemoryHolder, @unchecked Sendable {
  private let replica: KeyValueReplica
  private let connection: StreamConnection
  private let port: ClientPort
  private var account: ClientMemory.Account?
  private var timer: LoopTimer?
  private var bytes: Bytes = []

  var heldBytes: Int { bytes.count }
  private(set) var isStalled = false

  init(_ connection: StreamConnection, of replica: KeyValueReplica, at port: ClientPort) {
    (self.connection, self.replica, self.port) = (connection, replica, port)
    account = port.context.memory.open(for: self, from: connection.origin)
  }

  func received(_ new: Bytes, on connection: StreamConnection) {
    // White space before the first request is ignored, and takes no memory.
    bytes += bytes.isEmpty ? Bytes(new.drop(while: DetectedProtocol.isWhiteSpace)) : new
    guard !bytes.isEmpty else { return }
    switch DetectedProtocol(of: bytes) {
    case .known(let client): handOver(to: client)
    // The JSON handler replies that this isn't a request.
    case .unknown: handOver(to: .json)
    case .undecided:
      if timer == nil { limitTime() }
      if let account { port.context.memory.note(heldBytes, for: account) }
    }
  }

  private func limitTime() {
    let limit = port.redisClients.options.receiveMillisecondsMax
    timer = connection.loop.schedule(after: limit) { [weak self] in
      guard let self else { return }
      let access = port.context.access
      access.attach(to: replica)
      isStalled = true
      if access.isLoggedIn(access.login(of: connection), on: connection) { return limitTime() }
      connection.noteDrop(.slowRequest)
      let text = "ERR the request did not arrive whole within \(limit) milliseconds"
      connection.write(RESPWriter.encoded(.error(text), version: 2))
      connection.closeAfterFlush()
    }
  }

  func inputEnded(on connection: StreamConnection) {
    guard !bytes.isEmpty else { return connection.close("closed by the other side") }
    handOver(to: .resp)
    connection.handler?.inputEnded(on: connection)
  }

  private func handOver(to client: ClientProtocol) {
    let received = bytes
    end()
    let handler = port.handler(for: client, connection, of: replica)
    connection.handler = handler
    handler.received(received, on: connection)
  }

  func giveWay(on connection: StreamConnection) {
    port.context.statistics.rejectedConnections &+= 1
    turnAway(.tooManyClients)
  }

  func refusePlainText(on connection: StreamConnection) { turnAway(.plainText) }

  func letGo() {
    connection.noteDrop(.memory)
    turnAway(.memory)
  }

  /// A client that has sent only white space gets no message, because its protocol is unknown.
  private func turnAway(_ refusal: ClientRefusalReason) {
    if !bytes.isEmpty { connection.write(RESPWriter.encoded(closing: refusal)) }
    end()
    connection.closeAfterFlush()
  }

  func closed(_ connection: StreamConnection, reason: String) { end() }

  private func end() {
    timer?.cancel()
    if let account = account.take() { port.context.memory.close(account) }
    bytes = []
  }
}

extension RESPOptions {
  init(like json: JSONProtocolOptions) {
    self.init()
    (keyBytesMax, valueBytesMax) = (json.keyBytesMax, json.valueBytesMax)
    receiveMillisecondsMax = json.receiveMillisecondsMax
  }
}
