import RaftReplica

/// The sites of a ``TestCluster``. The first one is active at the start, and has the first nodes.
public struct TestSites: Sendable {
  /// The site of each node.
  package let names: [String]
  let roundTrip: Duration

  /// Creates sites, as in `TestSites(["main": 3, "west": 3])`.
  ///
  /// - Parameters:
  ///   - nodes: The name of each site, and the number of its nodes. A cluster has at most 9.
  ///   - roundTrip: The round-trip time between two sites.
  public init(_ nodes: KeyValuePairs<String, Int>, roundTrip: Duration = .milliseconds(60)) {
    names = nodes.flatMap { Array(repeating: $0.key, count: min(max($0.value, 0), 10)) }
    self.roundTrip = roundTrip
  }

  /// Gives each host its site, and the links between sites their length.
  func arrange(_ network: SocketNetwork) {
    let first = names.indices.filter { names[$0] == names[0] }
    let latency = UInt64(min(max(roundTrip / .nanoseconds(2), 0), 1e15))
    for (host, name) in names.enumerated() {
      network.machines[host].peers = first
      network.machines[host].configure = { options in
        options.site = name
        // The standbys run on other machines, and a test has no operator who could admit them.
        options.joiningNeedsPermission = false
        options.joinAddresses = first.contains(host) ? [] : first.map(SocketNetwork.address)
      }
      for other in names.indices where names[other] != name {
        network.routes[host][other] = SimulatedRoute(latency: latency)
      }
    }
  }
}

extension TestCluster {
  /// Runs a test with replicas in several sites, like ``run(_:in:nodes:seed:options:timeLimit:_:)``.
  public static func run<Machine: StateMachine, Value: Sendable>(
    _ machine: @autoclosure @escaping @Sendable () -> Machine, in folder: String? = nil, sites: TestSites,
    seed: UInt64 = 1, options: ReplicaOptions = ReplicaOptions(), timeLimit: Duration = .seconds(300),
    _ body: @escaping @Sendable (TestCluster) async throws -> Value
  ) async throws -> Value where Node == Replica<Machine> {
    try await run(
      count: sites.names.count, sites: sites, seed: seed, timeLimit: timeLimit,
      boot: boot(machine, in: folder, options: options), body: body)
  }

  /// Runs a test with replicas of a `CodableStateMachine` in several sites.
  public static func run<State: CodableStateMachine, Value: Sendable>(
    _ state: @autoclosure @escaping @Sendable () -> State, sites: TestSites, seed: UInt64 = 1,
    options: ReplicaOptions = ReplicaOptions(), timeLimit: Duration = .seconds(300),
    _ body: @escaping @Sendable (TestCluster) async throws -> Value
  ) async throws -> Value where Node == CodableReplica<State> {
    try CodableMachine<State>.checkTypes()
    return try await run(
      CodableMachine(state()), in: nil, sites: sites, seed: seed, options: options, timeLimit: timeLimit, body
    )
  }

  /// Switches to a site, as `raftnode site switch` does, and waits until a node of that site leads.
  ///
  /// - Throws: `MembershipError`, for example unless a majority of that site is up to date.
  public func switchSite(to site: String) async throws {
    try await process(try await leader()).switchSite(site)
    while true {
      let status = process(try await leader()).status()
      if status.changeIndex == nil, status.members.contains(where: { $0.id == status.id && $0.site == site })
      {
        return
      }
      try await advance(by: .milliseconds(10))
    }
  }
}
