import RaftReplica

extension TestCluster {
  /// Searches like ``search(_:nodes:seeds:faults:options:timeLimit:_:)``, while the nodes move from the old state machine to
  /// the new one. See <doc:TestingYourApplication#Upgrades>.
  ///
  /// All nodes start with `old`. They restart one at a time, at least one after a crash, and one goes back to the old code
  /// for a while. ``settle()`` and the end of the test complete the upgrade. A run also fails if a node stops, or if the new
  /// code gives a command that the old code has applied another reply or another effect.
  ///
  /// - Parameters:
  ///   - new: The new machine in its initial state.
  ///   - old: The old machine in its initial state.
  ///   - nodes: The number of nodes, 1 to 9. A single node isn't downgraded.
  ///   - seeds: The seeds to try, in this order.
  ///   - faults: The kinds of faults besides the restarts of the upgrade.
  ///   - options: The options of each replica.
  ///   - timeLimit: The simulated time after which a run fails.
  ///   - body: The test.
  /// - Throws: ``TestClusterError`` with the seed, its restarts and faults, and the cause.
  public static func search<Old, New>(
    _ new: @autoclosure @escaping @Sendable () -> New,
    upgradingFrom old: @autoclosure @escaping @Sendable () -> Old,
    nodes: Int = 3, seeds: ClosedRange<UInt64> = 1...50, faults: TestFaults = .all,
    options: ReplicaOptions = ReplicaOptions(), timeLimit: Duration = .seconds(300),
    _ body: @escaping @Sendable (TestCluster) async throws -> Void
  ) async throws where Node == UpgradingReplica<Old, New> {
    try CodableMachine<Old>.checkTypes()
    try CodableMachine<New>.checkTypes()
    let (old, new) = ({ @Sendable in CodableMachine(old()) }, { @Sendable in CodableMachine(new()) })
    for seed in seeds {
      let plan = FaultPlan(seed: seed, kinds: faults, options: options)
      let upgrade = RollingUpgrade(seed: seed)
      let history = UpgradeHistory(
        old: old(), new: new, comparesStates: options.checksCodableMachine || options.checks != nil)
      try await run(count: nodes, seed: seed, plan: plan, upgrade: upgrade, timeLimit: timeLimit) { site in
        guard upgrade.upgraded.contains(site.system.host) else {
          return try site.process(old, plan.options, { Node(.old($0), blank: new) }, history.add(old:on:))
        }
        return try site.process(new, plan.options, { Node(.new($0), blank: new) }, history.add(new:on:))
      } body: {
        try await body($0)
      }
    }
  }

  /// Calls `request` with a random node, and again with another after each `ReplicaError`, like a client behind a load
  /// balancer. During the upgrade, it first waits for up to two seconds, so that the requests meet all of its stages.
  ///
  /// - Throws: Any other error of `request`, such as `UnsupportedCommandError`, and a `ReplicaError` that no retry can cure.
  @discardableResult
  public func withRetries<Old, New, Value>(_ request: (UpgradingReplica<Old, New>) async throws -> Value)
    async throws -> Value where Node == UpgradingReplica<Old, New>
  {
    if let time = upgrade?.drawThinkTime() { try await advance(by: time) }
    return try await retry(request)
  }
}

extension TestProcessLocation {
  /// Starts a node of an upgrade. If `check` rejects a command that it has applied, the run ends.
  fileprivate func process<Machine: StateMachine, Node>(
    _ machine: @escaping @Sendable () -> Machine, _ options: ReplicaOptions,
    _ node: (Replica<Machine>) -> Node,
    _ check:
      @escaping @Sendable (AppliedCommand<Machine.Command, Machine.Outcome>, _ node: Int) throws -> Void
  ) throws -> TestProcess<Node> {
    let replica = try start(
      machine(), options: options,
      observe: { replica in
        replica.observeChanges { change in
          do { try check(change, system.host) } catch { fail("\(error)") }
        }
        replica.observeEvents { event in
          if system.hasPower, case .tooOld(let reason) = event {
            fail("node \(system.host) has stopped: \(reason)")
          }
        }
      })
    var process = TestProcess(node(replica), around: replica) { await replica.stop() }
    process.probe = StateProbe(of: replica, blank: machine)
    return process
  }
}
