import RaftKV
import RaftTestCluster
import RaftTransport

extension TestCluster where Node == KeyValueStore {
  /// Runs a test with embedded key-value nodes, like ``run(_:in:nodes:seed:options:timeLimit:_:)``.
  public static func run<Value: Sendable>(
    nodes: Int = 3, seed: UInt64 = 1, options: KeyValueStore.Options = KeyValueStore.Options(),
    timeLimit: Duration = .seconds(300), _ body: @escaping @Sendable (TestCluster) async throws -> Value
  ) async throws -> Value {
    try options.validate()
    return try await run(count: nodes, seed: seed, timeLimit: timeLimit, boot: boot(options), body: body)
  }

  /// Runs a test with embedded key-value nodes in several sites.
  public static func run<Value: Sendable>(
    sites: TestSites, seed: UInt64 = 1, options: KeyValueStore.Options = KeyValueStore.Options(),
    timeLimit: Duration = .seconds(300), _ body: @escaping @Sendable (TestCluster) async throws -> Value
  ) async throws -> Value {
    try options.validate()
    return try await run(
      count: sites.names.count, sites: sites, seed: seed, timeLimit: timeLimit, boot: boot(options),
      body: body)
  }

  /// Searches with embedded key-value nodes, like ``search(_:in:nodes:seeds:faults:options:timeLimit:_:)``.
  public static func search(
    nodes: Int = 3, seeds: ClosedRange<UInt64> = 1...50, faults: TestFaults = .all,
    options: KeyValueStore.Options = KeyValueStore.Options(), timeLimit: Duration = .seconds(300),
    _ body: @escaping @Sendable (TestCluster) async throws -> Void
  ) async throws {
    try options.validate()
    for seed in seeds {
      let plan = FaultPlan(seed: seed, kinds: faults, options: options.replica)
      var options = options
      options.replica = plan.options
      try await run(
        count: nodes, seed: seed, plan: plan, timeLimit: timeLimit, boot: boot(options), body: body)
    }
  }

  private static func boot(_ options: KeyValueStore.Options) -> Boot {
    { site in
      let port = try ClientPort(options.limits, budgetBytes: .max)
      var trusting = options.replica
      trusting.trustedNetworks.append(SocketNetwork.allHosts)
      let replica = try site.start(KeyValueMachine(), options: trusting, clients: port.accept)
      let store = KeyValueStore(
        embedding: KeyValueNode(replica, port: port), options: options,
        on: SimulatedThread.makeLoop(in: site.system))
      return TestProcess(store, around: replica) { await store.close() }
    }
  }

  /// Returns a client on a host of its own, like `KeyValueStore.connect`. It begins with node 0, and turns to the next
  /// when one fails. The end of the test closes it.
  public func connect(options: KeyValueStore.Options = KeyValueStore.Options()) async throws -> KeyValueStore
  {
    try await inside { [self] in
      guard !testRun.isEnding else { throw CancellationError() }
      let store = try await KeyValueStore.connect(
        to: indices.map(SocketNetwork.address), security: nil, user: nil, password: "", options: options,
        on: SimulatedThread.makeLoop(in: makeSystem(on: indices.count)))
      clients.append { await store.close() }
      return store
    }
  }
}
