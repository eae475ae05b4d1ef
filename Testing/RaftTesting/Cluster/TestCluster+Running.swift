import RaftKV
import RaftKVMachine
import RaftServer
import RaftTransport

extension TestCluster {
  /// Starts replicas of a state machine, runs a test once they are ready, compares their states, and stops them.
  ///
  /// - Parameters:
  ///   - machine: The machine in its initial state. The expression is evaluated for each start of a node.
  ///   - folder: For a `DurableMachine`, an existing folder in which the nodes keep its files during the test.
  ///   - nodes: The number of nodes, 1 to 9.
  ///   - seed: The source of all delays and random choices.
  ///   - options: The options of each replica.
  ///   - timeLimit: The simulated time after which the test fails.
  ///   - body: The test.
  /// - Returns: The result of `body`.
  /// - Throws: The first error of `body`, of ``onEachNode(_:)`` or of a node's start, whose seed goes to standard
  ///   error; or ``TestClusterError``.
  public static func run<Machine: StateMachine, Value: Sendable>(
    _ machine: @autoclosure @escaping @Sendable () -> Machine, in folder: String? = nil, nodes: Int = 3,
    seed: UInt64 = 1,
    options: ReplicaOptions = ReplicaOptions(), timeLimit: Duration = .seconds(300),
    _ body: @escaping @Sendable (TestCluster) async throws -> Value
  ) async throws -> Value where Node == Replica<Machine> {
    let boot = boot(machine, in: folder, options: options)
    return try await run(count: nodes, seed: seed, timeLimit: timeLimit, boot: boot, body: body)
  }

  static func boot<Machine>(
    _ machine: @escaping @Sendable () -> Machine, in folder: String?, options: ReplicaOptions
  )
    -> Boot where Node == Replica<Machine>
  {
    { site in
      let replica = try site.start(machine(), options: options, folder: folder)
      var process = TestProcess(replica, around: replica) { await replica.stop() }
      process.probe = StateProbe(of: replica, blank: machine)
      return process
    }
  }

  /// Runs a test with replicas of a `CodableStateMachine`, like ``run(_:in:nodes:seed:options:timeLimit:_:)``.
  public static func run<State: CodableStateMachine, Value: Sendable>(
    _ state: @autoclosure @escaping @Sendable () -> State, nodes: Int = 3, seed: UInt64 = 1,
    options: ReplicaOptions = ReplicaOptions(), timeLimit: Duration = .seconds(300),
    _ body: @escaping @Sendable (TestCluster) async throws -> Value
  ) async throws -> Value where Node == CodableReplica<State> {
    try CodableMachine<State>.checkTypes()
    return try await run(
      CodableMachine(state()), in: nil, nodes: nodes, seed: seed, options: options, timeLimit: timeLimit, body
    )
  }
}

extension TestCluster where Node == KeyValueStore {
  /// Runs a test with embedded key-value nodes, like ``run(_:in:nodes:seed:options:timeLimit:_:)``.
  public static func run<Value: Sendable>(
    nodes: Int = 3, seed: UInt64 = 1, options: KeyValueStore.Options = KeyValueStore.Options(),
    timeLimit: Duration = .seconds(300), _ body: @escaping @Sendable (TestCluster) async throws -> Value
  ) async throws -> Value {
    try options.validate()
    return try await run(count: nodes, seed: seed, timeLimit: timeLimit, boot: boot(options), body: body)
  }

  static func boot(_ options: KeyValueStore.Options) -> Boot {
    { site in
      let port = try ClientPort(options.limits, budgetBytes: .max)
      let replica = try site.start(KeyValueMachine(), options: options.replica, clients: port.accept)
      let store = KeyValueStore(
        embedding: replica, port: port, options: options, on: SimulatedThread.makeLoop(in: site.system))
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
