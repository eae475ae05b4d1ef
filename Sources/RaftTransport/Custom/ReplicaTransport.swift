/// A ``Transport`` that a replica starts and stops. If your network has byte streams, use ``StreamTransport`` instead of
/// writing one.
///
/// The replica calls the methods of ``Transport`` on its loop, after ``start(in:)`` has returned and before ``stop()``.
/// They must not block.
public protocol ReplicaTransport: Transport, Sendable {
  /// Prepares to accept peers. Until ``Transport/setIdentity(_:)`` is called, turn them away; they try again.
  ///
  /// - Throws: Any error, which the start of the replica then throws. ``stop()`` isn't called in that case.
  func start(in context: TransportContext) async throws

  /// Sends the frames that are queued if that is quick, and closes everything. The replica's stop waits for this.
  func stop() async
}

/// What a replica gives to its ``ReplicaTransport``.
public struct TransportContext: Sendable {
  /// The address to listen on.
  public let address: Endpoint
  /// The replica's limits and delays for links.
  public let options: TransportOptions
  /// The replica's loop. A transport may keep its own state on it.
  public let loop: EventLoop
  /// The receiver of the transport's events. Unlike other delegates, it may be called from any thread, and from within the
  /// methods of ``Transport``. The replica handles the events in the order of the calls. It accepts no clients.
  /// Its `isMember` waits for the loop, so don't call it under a lock that those methods take.
  public let delegate: any TransportDelegate & Sendable
}
