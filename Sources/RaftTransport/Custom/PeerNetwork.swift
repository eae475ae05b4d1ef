import RaftCore

/// A network of reliable, ordered byte streams, such as TCP through SwiftNIO. A ``StreamTransport`` runs a replica's links
/// on it. Encrypting the streams and authenticating the peers is up to the network.
public protocol PeerNetwork: Sendable {
  /// An open port, or whatever else waits for connections.
  associatedtype Listener: Sendable

  /// Starts to listen. At the replica's start, an error makes that start fail.
  func listen(at address: Endpoint) async throws -> Listener

  /// Runs `link` on each connection that arrives, concurrently, and closes the connection afterwards. When its task is
  /// cancelled, this method must close the listener and return. If it ends earlier, the transport listens again.
  func accept(on listener: Listener, running link: LinkRunner) async throws

  /// Connects to a peer, runs `link` once on the connection, and closes it. The transport limits the time for connecting by
  /// cancelling the task, and tries again after an error.
  func connect(to address: Endpoint, running link: LinkRunner) async throws
}

/// Speaks the protocol between replicas on a connection of a ``PeerNetwork``.
public struct LinkRunner: Sendable {
  let open: @Sendable () -> CustomNetworkConnection

  /// Returns when the connection has ended or failed, or should be closed.
  ///
  /// - Parameters:
  ///   - input: The bytes that arrive, in chunks of any size.
  ///   - write: Sends bytes, and should wait while the connection's buffer is full. Calls never overlap. Like reading,
  ///     it must end when its task is cancelled.
  public func run<Input: AsyncSequence & Sendable>(
    reading input: Input, writing write: @escaping @Sendable (Bytes) async throws -> Void
  ) async where Input.Element == Bytes {
    await open().run(input, write)
  }
}
