import RaftSystem

/// Opens connections for a client of a cluster. All of them arrive started, and without a handler. The
/// receiver must set one before it returns to the loop.
///
/// `@unchecked Sendable` because it is confined to its loop.
package final class ClientDialer: @unchecked Sendable {
  private let loop: EventLoop
  private let options = TransportOptions()
  private let dialer: StreamDialer
  private lazy var handshakes = TLSHandshakeQueue(loop: loop)

  package init(loop: EventLoop) {
    self.loop = loop
    dialer = StreamDialer(loop: loop, options: options)
  }

  /// Starts to connect to `endpoint`, with TLS if there is a context. If a name has several addresses, each
  /// `attempt` uses the next one. `completion` is called on the loop, immediately or later.
  package func dial(
    _ endpoint: Endpoint, attempt: Int, context: TLSContext?,
    completion: @escaping @Sendable (Result<StreamConnection, TransportError>) -> Void
  ) {
    // A node stops reading from a client whose requests wait, so only the client can tell how long is too long.
    dialer.dial(endpoint, attempt: attempt, unacknowledgedMilliseconds: 0) { [self] result in
      if case .success(let connection) = result {
        if let context {
          connection.encrypt(by: TLSSession(context, .dialing(host: endpoint.host)), handshakes)
        }
        connection.start()
      }
      completion(result)
    }
  }

  /// Connects to another loop of this process, which receives its end in `accept`. No other process can
  /// reach either end.
  package func dial(
    _ other: EventLoop, accept: @escaping @Sendable (StreamConnection) -> Void
  ) throws(TransportError) -> StreamConnection {
    let name = "this process"
    var ends: [Int32] = loop.world?.makeSocketPair() ?? [-1, -1]
    guard loop.world != nil || socketpair(AF_UNIX, SystemSocket.stream, 0, &ends) == 0 else {
      throw .system(operation: "socketpair", address: name, errorNumber: errno)
    }
    for end in ends { SystemSocket.prepare(end, isBlocking: false) }
    other.async { [far = ends[1]] in
      let connection = StreamConnection(
        descriptor: far, remoteAddress: name, loop: other, isConnecting: false)
      connection.start()
      accept(connection)
    }
    let connection = StreamConnection(
      descriptor: ends[0], remoteAddress: name, loop: loop, isConnecting: false)
    connection.start()
    return connection
  }
}
