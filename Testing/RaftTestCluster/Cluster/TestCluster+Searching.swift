import RaftCore
import RaftReplica

extension TestCluster {
  /// Runs a test once for each seed, on a new cluster with random faults, and stops at the first run that fails. See
  /// <doc:TestingYourApplication>.
  ///
  /// A run fails if your code throws, so check with `try #require`. A failed `#expect` doesn't end the search.
  ///
  /// - Parameters:
  ///   - machine: The machine in its initial state. The expression is evaluated for each start of a node.
  ///   - folder: For a `DurableMachine`, an existing directory in which the nodes keep its files during the test.
  ///   - nodes: The number of nodes, 1 to 9.
  ///   - seeds: The seeds to try, in this order.
  ///   - faults: The kinds of faults. They go on until ``settle()``, or for half of `timeLimit`.
  ///   - options: The options of each replica.
  ///   - timeLimit: The simulated time after which a run fails.
  ///   - body: The test. Create its fakes and counters inside, so that each run has its own.
  /// - Throws: ``TestClusterError`` with the seed, its faults, and your error.
  public static func search<Machine: StateMachine>(
    _ machine: @autoclosure @escaping @Sendable () -> Machine, in folder: String? = nil, nodes: Int = 3,
    seeds: ClosedRange<UInt64> = 1...50, faults: TestFaults = .all,
    options: ReplicaOptions = ReplicaOptions(),
    timeLimit: Duration = .seconds(300), _ body: @escaping @Sendable (TestCluster) async throws -> Void
  ) async throws where Node == Replica<Machine> {
    for seed in seeds {
      let plan = FaultPlan(seed: seed, kinds: faults, options: options)
      let boot = boot(machine, in: folder, options: plan.options)
      try await run(count: nodes, seed: seed, plan: plan, timeLimit: timeLimit, boot: boot, body: body)
    }
  }

  /// Searches with replicas of a `CodableStateMachine`, like ``search(_:in:nodes:seeds:faults:options:timeLimit:_:)``.
  public static func search<State: CodableStateMachine>(
    _ state: @autoclosure @escaping @Sendable () -> State, nodes: Int = 3,
    seeds: ClosedRange<UInt64> = 1...50,
    faults: TestFaults = .all, options: ReplicaOptions = ReplicaOptions(),
    timeLimit: Duration = .seconds(300),
    _ body: @escaping @Sendable (TestCluster) async throws -> Void
  ) async throws where Node == CodableReplica<State> {
    try CodableMachine<State>.checkTypes()
    try await search(
      CodableMachine(state()), in: nil, nodes: nodes, seeds: seeds, faults: faults, options: options,
      timeLimit: timeLimit, body)
  }

  /// Ends all faults for good, restarts the nodes that are down, and waits until every node has caught up with a leader.
  /// It also completes an upgrade. Call this before you check the final state.
  public func settle() async throws {
    try await inside { [self] in
      try await endFaults()
      await upgrade?.finish()
      for index in indices where !isRunning(index) { try await restart(index) }
    }
    while true {
      let leader = try await leader()
      let goal = try await inside { self.process(leader).status() }
      try await advance(by: .milliseconds(10))
      if try await inside({ self.indices.allSatisfy { self.has($0, reached: goal) } }) { return }
    }
  }

  private func has(_ index: Int, reached leader: NodeStatus) -> Bool {
    guard upgrade == nil || process(index).isUpgradeComplete() else { return false }
    let status = process(index).status()
    return process(index).isReady() && status.term == leader.term && status.appliedIndex >= leader.commitIndex
  }

  /// Calls `request` with a random node, and again with another after each `ReplicaError`, like a client behind a load
  /// balancer. A command that has no idempotency key may therefore run twice.
  ///
  /// - Throws: Any other error of `request`, and a `ReplicaError` that no retry can cure.
  @discardableResult
  public func withRetries<Machine, Value>(_ request: (Replica<Machine>) async throws -> Value) async throws
    -> Value
  where Node == Replica<Machine> {
    try await retry(request)
  }

  func retry<Value>(_ request: (Node) async throws -> Value) async throws -> Value {
    var index = drawNode(besides: nil)
    var pause = Duration.milliseconds(10)
    var unsupportedCount = 0
    while true {
      do {
        return try await request(self[index])
      } catch let error as ReplicaError where error.reason != .tooLarge && error.reason != .unreadable {
        // A level rises within moments after an upgrade, unless faults get in the way. One that is held never does.
        if error.reason == .notSupportedYet, upgrade == nil || faults == nil { unsupportedCount += 1 }
        guard unsupportedCount < 60 else { throw error }
        try await advance(by: pause)
        pause = min(pause * 2, .seconds(1))
        index = drawNode(besides: index)
      }
    }
  }
}
