import Dispatch
import RaftSystem

/// Dials TCP connections. It resolves the host on a separate thread, because the resolver blocks, and then
/// starts to connect to one of the addresses.
///
/// `@unchecked Sendable` because it is confined to its loop, except for `resolver`, which is a queue.
final class StreamDialer: @unchecked Sendable {
  private let loop: EventLoop
  private let keepAliveSeconds: Int
  private let resolver = DispatchQueue(label: "raftnode.resolver")

  init(loop: EventLoop, options: TransportOptions) {
    self.loop = loop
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
    if let addresses = try? SocketAddress.resolve(endpoint, isNumericOnly: true) {
      let address = addresses[attempt % addresses.count]
      return completion(connect(endpoint, to: address, unacknowledgedMilliseconds))
    }
    resolver.async {
      let result: Result<[SocketAddress], TransportError>
      do throws(TransportError) {
        result = .success(try SocketAddress.resolve(endpoint))
      } catch {
        result = .failure(error)
      }
      self.loop.async {
        completion(
          result.flatMap { self.connect(endpoint, to: $0[attempt % $0.count], unacknowledgedMilliseconds) })
      }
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
    return .success(
      StreamConnection(descriptor: descriptor, remoteAddress: "\(endpoint)", loop: loop, isConnecting: true))
  }
}
