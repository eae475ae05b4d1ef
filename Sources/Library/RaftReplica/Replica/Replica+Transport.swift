import RaftTransport

extension Replica {
  /// Starts a replica that reaches its peers through a transport of your own. See <doc:UsingYourOwnTransport>.
  ///
  /// The replica opens no port. It starts the transport once its store is open, and stops it when it stops itself. For the
  /// other parameters, see ``start(_:at:listeningAt:peers:store:options:security:clients:)``; here, the port can't be 0.
  ///
  /// - Throws: The errors of that method, and those of the transport's start.
  public static func start(
    _ machine: Machine, at address: String, listeningAt place: String? = nil, peers: [String] = [],
    store: ReplicaStore, options: ReplicaOptions = ReplicaOptions(),
    transport: any ReplicaTransport
  ) async throws -> Replica {
    try await launch(
      machine, at: address, place, peers, store, options, nil, transport: transport, clients: nil)
  }

  /// Starts a replica of a ``CodableStateMachine`` that reaches its peers through a transport of your own. See
  /// <doc:UsingYourOwnTransport>.
  public static func start<State>(
    _ state: State, at address: String, listeningAt place: String? = nil, peers: [String] = [],
    store: ReplicaStore, options: ReplicaOptions = ReplicaOptions(),
    transport: any ReplicaTransport
  ) async throws -> Replica where Machine == CodableMachine<State> {
    try Machine.checkTypes()
    return try await launch(
      CodableMachine(state), at: address, place, peers, store, options, nil, transport: transport,
      clients: nil)
  }
}
