import RaftReplica

extension TestCluster {
  /// Returns a `ReplicaClient` on a host of its own. The end of the test closes it.
  ///
  /// The run fails if one of its commands runs twice in one history, or runs although its call has ruled that out. In a search,
  /// partitions also hit the client's connections.
  public func connect<State>(timeout: Duration = .seconds(10)) async throws -> ReplicaClient<State>
  where Node == CodableReplica<State> {
    try await connect(as: State.self, timeout: timeout)
  }

  /// Returns a client like ``connect(timeout:)`` whose code is older or newer than that of the nodes.
  public func connect<State>(as state: State.Type, timeout: Duration = .seconds(10)) async throws
    -> ReplicaClient<State>
  {
    try await inside { [self] in
      while true {
        guard !testRun.isEnding else { throw CancellationError() }
        do {
          let client = try await ReplicaClient<State>(
            indices.map(SocketNetwork.address), security: nil, timeout: timeout,
            on: SimulatedThread.makeLoop(in: makeSystem(on: indices.count)),
            observer: auditClients().addClient())
          clients.append { await client.close() }
          return client
        } catch let error as ReplicaClientError where error.reason == .unreachable && faults != nil {
          // A random fault may keep all nodes down for longer than the timeout.
          continue
        }
      }
    }
  }
}
