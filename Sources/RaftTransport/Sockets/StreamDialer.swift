import RaftSystem

/// Dials TCP connections. It resolves the host, and then starts to connect to one of the addresses.
///
/// `@unchecked Sendable` because it is confined to its loop.
final class StreamDialer: @unchecked Sendable {
  private let loop: EventLoop
  private let keepAliveSeconds: Int
  private let resolver: NameResolver

  init(loop: EventLoop, options: TransportOptions) {
    self.loop = loop
    resolver = NameResolver(loop: loop)
    keepAliveSeconds = options.keepAliveSeconds
  }

  /// Starts to connect to an address of `endpoint`. If a name has several addresses, each `attempt` uses the
  /// next one. The connection is dropped if sent bytes stay unacknowledged for `unacknowledgedMilliseconds`.
  /// `completion` is called on the loop, immediately or later.
  func dial(
    _ endpoint: Endpoint, attempt: Int, unacknowledgedMilliseconds: UInt64,
    completion: @escaping @Sendable (Result<StreamConnection, TransportError>) -> Void
  ) {
    loop.preconditionOnLoop()
    if let socket = loop.world?.connect(to: endpoint, unacknowledgedMilliseconds: unacknowledgedMilliseconds)
    {
      return completion(
        .success(
          StreamConnection(descriptor: socket, remoteAddress: "\(endpoint)", loop: loop, isConnecting: true)))
    }
    if let addresses = try? SocketAddress.resolve(endpoint, isNumericOnly: true) {
      let address = addresses[attempt % addresses.count]
      return completion(connect(endpoint, to: address, unacknowledgedMilliseconds))
    }
    resolver.resolve(endpoint) { [self] result in
      completion(result.flatMap { connect(endpoint, to: $0[attempt % $0.count], unacknowledgedMilliseconds) })
    }
  }

  private func connect(
    _ endpoint: Endpoint, to address: SocketAddress, _ unacknowledgedMilliseconds: UInt64
  ) -> Result<StreamConnection, TransportError> {
    let descriptor = SystemSocket.make(family: address.family, isBlocking: false)
    guard descriptor >= 0 else {
      return .failure(TransportError(operation: "socket", address: "\(endpoint)", errorNumber: errno))
    }
    Socket.prepare(descriptor, keepAliveSeconds: keepAliveSeconds)
    SystemSocket.limitUnacknowledged(descriptor, milliseconds: unacknowledgedMilliseconds)
    let status = address.withPointer { RaftSystem.connect(descriptor, $0, $1) }
    guard status == 0 || errno == EINPROGRESS || errno == EINTR else {
      let errorNumber = errno
      RaftSystem.close(descriptor)
      return .failure(.system(operation: "connect", address: "\(endpoint)", errorNumber: errorNumber))
    }
    let connection = StreamConnection(
      descriptor: descriptor, remoteAddress: "\(endpoint)", loop: loop, isConnecting: true)
    // A connection to one of the machine's own addresses also comes from that address.
    let source = SocketAddress.filled { getsockname(descriptor, $0, $1) }.address.ipAddress
    connection.dialedMachine = source == address.ipAddress ? IPAddress("::1") : address.ipAddress
    return .success(connection)
  }
}
