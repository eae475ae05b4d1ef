import RaftReplica
import RaftTransport

extension TestCluster {
  /// Starts replicas of a state machine, runs a test once they are ready, compares their states, and stops them.
  ///
  /// - Parameters:
  ///   - machine: The machine in its initial state. The expression is evaluated for each start of a node.
  ///   - folder: For a `DurableMachine`, an existing directory in which the nodes keep its files during the test.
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
