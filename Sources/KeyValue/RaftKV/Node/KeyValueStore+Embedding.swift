import RaftTransport

extension KeyValueStore {
  /// Starts a node in this process, and returns its store. The node runs until ``close()``. It removes expired
  /// keys by itself, and the store has all permissions, whichever users the cluster has.
  ///
  /// - Parameters:
  ///   - address: The address at which peers and clients reach the node, as `host:port`.
  ///   - place: The address to listen on, if it differs from `address`.
  ///   - peers: The addresses of the other nodes; may include this one. If empty, the node is a cluster of one.
  ///   - store: The place for the data: `.folder(path)` to survive restarts, or `.memory()` for a cache.
  ///   - security: Encrypts all connections and authenticates the other nodes.
  ///   - servingClients: Whether the node serves JSON, Redis and HTTP clients on its port, like `raftnode`.
  ///     ``connect(to:security:user:password:options:)`` needs this.
  ///   - options: Timeouts and limits.
  /// - Returns: A store whose node is listening. Calls wait for the cluster to form, within their timeout.
  /// - Throws: What `Replica.start` throws, or an error that names an invalid option.
  public static func start(
    at address: String, listeningAt place: String? = nil, peers: [String] = [],
    store: ReplicaStore,
    security: TransportSecurity? = nil, servingClients: Bool = false, options: Options = Options()
  ) async throws -> KeyValueStore {
    try options.validate()
    let port = try ClientPort(options.limits)
    var clients: (@Sendable (KeyValueReplica, StreamConnection, Bytes) -> (any StreamHandler)?)?
    if servingClients { clients = { port.accept($0, $1, $2) } }
    let replica = try await Replica.start(
      KeyValueMachine(), at: address, listeningAt: place, peers: peers, store: store,
      options: options.replica,
      security: security, clients: clients)
    return KeyValueStore(
      embedding: KeyValueNode(replica, port: port), options: options, on: EventLoop(label: loopLabel))
  }
}
