import RaftCore
import RaftServer
import RaftSystem
import RaftTransport

/// A replica of the key-value store.
public typealias KeyValueReplica = Replica<KeyValueMachine>

/// A protocol that clients use.
package enum ClientProtocol: String, CaseIterable, Sendable {
  case json
  case resp
  case http
}

/// The entry point for a node's clients. It detects the protocol of each client from the first bytes, and
/// holds the state that all clients share.
///
/// `@unchecked Sendable`: confined to the node's loop.
public final class ClientPort: @unchecked Sendable {
  let json: JSONProtocolOptions
  let resp: RESPOptions
  let statistics = ClientStatistics()
  let memory: ClientMemory
  let writes = WriteShares()
  let access = AccessControl()
  private let feed = ChangeFeed()
  let jsonClients: JSONClients
  let redisClients: RedisClients
  /// The start time by the loop's clock, in milliseconds.
  let startedAt = SystemClock.microseconds(SystemClock.continuous) / 1_000
  /// The start time in seconds since 1970.
  let startSeconds = SystemClock.microseconds(CLOCK_REALTIME) / 1_000_000
  let process: @Sendable () -> NodeUsage.Process?

  /// Creates the port of a node. Pass ``accept(_:_:_:)`` to `Replica.start` as `clients`.
  ///
  /// - Parameters:
  ///   - json: The limits of the JSON protocol.
  ///   - resp: The limits of the Redis protocol and of HTTP. By default, keys, values and the time for a
  ///     request have the same limits as in `json`.
  ///   - process: Describes the process for `INFO`.
  /// - Throws: ``JSONProtocolOptionsError`` if the options are invalid.
  public init(
    _ json: JSONProtocolOptions = JSONProtocolOptions(), _ resp: RESPOptions? = nil,
    process: @escaping @Sendable () -> NodeUsage.Process? = { nil }
  ) throws(JSONProtocolOptionsError) {
    self.json = try json.validated()
    self.resp = resp ?? RESPOptions(like: json)
    memory = ClientMemory(bytesMax: json.clientBytesMax)
    jsonClients = JSONClients(watchesMax: json.watchesMax, feed: feed)
    redisClients = RedisClients(feed, statistics.settings)
    self.process = process
  }

  /// Returns the time in microseconds since 1970.
  func wallMicroseconds() -> UInt64 { SystemClock.microseconds(CLOCK_REALTIME) }

  /// Returns the handler for a client that has sent its first bytes, or nil if no protocol starts with them.
  public func accept(
    _ replica: KeyValueReplica, _ connection: StreamConnection, _ firstBytes: Bytes
  ) -> (any StreamHandler)? {
    switch Language(of: firstBytes) {
    case .known(let client): handler(for: client, connection, of: replica)
    case .undecided: UndecidedClient(connection, of: replica, at: self)
    case .unknown: nil
    }
  }

  fileprivate func handler(
    for client: ClientProtocol, _ connection: StreamConnection, of replica: KeyValueReplica
  ) -> any StreamHandler {
    switch client {
    case .json: JSONClientHandler(connection, of: replica, at: self)
    case .resp: RESPClientHandler(connection, of: replica, at: self)
    case .http: HTTPClientHandler(connection, of: replica, at: self)
    }
  }
}

/// The protocol detected from a client's first bytes.
enum Language: Hashable {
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
    switch first {
    // Requests of the Redis protocol start with `*`, or with a letter if they are inline commands. HTTP
    // requests also start with a letter.
    case UInt8(ascii: "*"), 0x41...0x5A, 0x61...0x7A:
      self = HTTPParser.speaksHTTP(bytes).map { .known($0 ? .http : .resp) } ?? .undecided
    case 0x80...: self = .unknown
    default: self = .known(.json)
    }
  }

  static func isWhiteSpace(_ byte: UInt8) -> Bool {
    byte == 0x20 || byte == 0x09 || byte == 0x0D || byte == 0x0A
  }
}

/// The reason why the node closes the connection of a client that has not violated its protocol.
enum ClientRefusal {
  /// The node has reached its limit of clients.
  case tooManyClients
  /// The connection must be encrypted, but isn't.
  case plainText
  /// The node's clients use too much memory, and this one uses the most.
  case memory

  /// Returns the error message in the client's protocol.
  func text(in client: ClientProtocol) -> Bytes {
    switch client {
    case .json: request.line
    case .resp: RESPWriter.encoded(.error("ERR \(redis)"), version: 2)
    case .http: http.encoded(isLast: true)
    }
  }

  var reason: String { request.message }

  private var request: RequestRefusal {
    switch self {
    case .tooManyClients:
      RequestRefusal(
        .tooManyConnections,
        "this node has as many clients as it can serve; try another one, or try again later")
    case .plainText:
      RequestRefusal(.tlsRequired, "this node takes encrypted connections only; connect by TLS")
    case .memory: .busy()
    }
  }

  /// Redis clients recognize the first message by its text.
  private var redis: String {
    if case .tooManyClients = self { "max number of clients reached" } else { reason }
  }

  private var http: HTTPResponse {
    switch self {
    case .tooManyClients: HTTPResponse(.unavailable, "this node has as many clients as it can serve")
    case .plainText: HTTPResponse(.forbidden, "this node takes encrypted connections only; use https")
    case .memory: HTTPResponse(.unavailable, "the clients of this node have it hold too much")
    }
  }
}

/// Holds the first bytes of a client until its protocol is known. That takes more than white space, and the
/// whole line if it may be HTTP.
///
/// `@unchecked Sendable`: confined to the node's loop.
private final class UndecidedClient: StreamHandler, MemoryHolder, @unchecked Sendable {
  private let replica: KeyValueReplica
  private let connection: StreamConnection
  private let port: ClientPort
  private var account: ClientMemory.Account?
  private var timer: LoopTimer?
  private var bytes: Bytes = []

  var heldBytes: Int { bytes.count }

  init(_ connection: StreamConnection, of replica: KeyValueReplica, at port: ClientPort) {
    (self.connection, self.replica, self.port) = (connection, replica, port)
    account = port.memory.open(for: self, from: connection.origin)
  }

  func received(_ new: Bytes, on connection: StreamConnection) {
    // White space before the first request is ignored, and takes no memory.
    bytes += bytes.isEmpty ? Bytes(new.drop(while: Language.isWhiteSpace)) : new
    guard !bytes.isEmpty else { return }
    switch Language(of: bytes) {
    case .known(let client): handOver(to: client)
    // The JSON handler replies that this isn't a request.
    case .unknown: handOver(to: .json)
    case .undecided:
      if timer == nil { limitTime() }
      if let account { port.memory.note(heldBytes, for: account) }
    }
  }

  private func limitTime() {
    let limit = port.resp.receiveMillisecondsMax
    timer = connection.loop.schedule(after: limit) { [connection] in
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

  func giveWay(on connection: StreamConnection) { turnAway(.tooManyClients) }
  func refusePlainText(on connection: StreamConnection) { turnAway(.plainText) }
  func letGo() { turnAway(.memory) }

  /// A client that has sent only white space gets no message, because its protocol is unknown.
  private func turnAway(_ refusal: ClientRefusal) {
    if !bytes.isEmpty { connection.write(refusal.text(in: .resp)) }
    end()
    connection.closeAfterFlush()
  }

  func closed(_ connection: StreamConnection, reason: String) { end() }

  private func end() {
    timer?.cancel()
    if let account = account.take() { port.memory.close(account) }
    bytes = []
  }
}
