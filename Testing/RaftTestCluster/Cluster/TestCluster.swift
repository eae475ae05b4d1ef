import RaftCore
// Because of this export, tests only need `import RaftTestCluster`.
@_exported import RaftReplica
import RaftSimulation
import RaftSystem
import RaftTransport
import Synchronization

/// Real replicas in one process, on a simulated network, disks and clock. See <doc:TestingYourApplication>.
///
/// `Node` is what your application holds on each server: a `Replica` or a `KeyValueStore`. Nodes are numbered from 0.
public final class TestCluster<Node: Sendable>: @unchecked Sendable {
  package typealias Boot = @Sendable (TestProcessLocation) throws -> TestProcess<Node>
  private typealias Service = @Sendable (Node, Int) async throws -> Void

  private struct Host {
    let system: SimulatedSystem
    var services: [Task<Void, Never>] = []
    /// The end of a crashed process.
    var closing: Task<Void, Never>?
  }

  /// The numbers of the nodes.
  public let indices: Range<Int>
  package let testRun: TestRun
  private let boot: Boot
  /// The source of the nodes that clients choose.
  private let balancer: Mutex<RandomSource>
  /// The latest process of each node. All further properties are confined to the scheduler's thread.
  private let processes = Mutex<[TestProcess<Node>]>([])
  let network: SocketNetwork
  private var random: RandomSource
  private var hosts: [Host] = []
  private var services: [Service] = []
  private(set) var faults: RandomFaults<Node>?
  /// The upgrade of the nodes; nil if they keep their code.
  let upgrade: RollingUpgrade?
  /// The directions in which nothing arrives, because of the test's own partition and because of random faults.
  private var ownCuts: [(from: Int, to: Int)] = [] { didSet { network.cuts = ownCuts + randomCuts } }
  var randomCuts: [(from: Int, to: Int)] = [] { didSet { network.cuts = ownCuts + randomCuts } }
  /// The functions that close the clients.
  package var clients: [@Sendable () async -> Void] = []
  /// The check of the promises of each `ReplicaClient`; nil until there is one.
  private(set) var audit: ClientAudit?

  private init(_ run: TestRun, count: Int, upgrade: RollingUpgrade?, boot: @escaping Boot) {
    (testRun, indices, self.upgrade, self.boot) = (run, 0..<count, upgrade, boot)
    random = RandomSource(seed: RandomSource.mix(run.seed))
    balancer = Mutex(RandomSource(seed: RandomSource.mix(run.seed ^ (1 << 63))))
    // The last host is that of the clients.
    network = SocketNetwork(
      NodeSimulationPlan(seed: run.seed, hosts: count + 1, hasDisks: true), on: run.scheduler.timeline)
    network.scheduler = run.scheduler
    for machine in network.machines { machine.peers = Array(indices) }
  }

  package static func run<Value: Sendable>(
    count: Int, sites: TestSites? = nil, seed: UInt64, plan: FaultPlan? = nil, upgrade: RollingUpgrade? = nil,
    timeLimit: Duration,
    boot: @escaping Boot,
    body: @escaping @Sendable (TestCluster) async throws -> Value
  ) async throws -> Value {
    let run = TestRun(seed: seed, isSearch: plan != nil)
    guard (1...9).contains(count) else { throw run.error("nodes is \(count) and must be 1 to 9") }
    do {
      return try await run.perform(within: timeLimit) {
        try Task.checkCancellation()
        let cluster = TestCluster(run, count: count, upgrade: upgrade, boot: boot)
        sites?.arrange(cluster.network)
        (run.describe, run.tearDown) = (cluster.describe, cluster.tearDown)
        try await cluster.form()
        if let plan, !run.isEnding {
          cluster.faults = RandomFaults(plan, in: cluster)
          cluster.faults?.begin(for: timeLimit / 2)
          upgrade?.begin(in: cluster)
        }
        let value = try await body(cluster)
        try await cluster.conclude()
        return value
      }
    } catch {
      if error is TestClusterError || Task.isCancelled { throw error }
      // A failed `#require` has reported itself, and its description is a long dump.
      let name = "\(type(of: error))"
      let text = name == "ExpectationFailedError" ? name : "\(name): \(error)"
      let report = run.error("the test has thrown \(text)", from: error)
      if run.isSearch { throw report }
      // Tests catch the error of a single run by its type, so it can't be wrapped.
      StandardError.write("TestCluster: \(report)")
      throw error
    }
  }

  /// The seed of this run, for the random choices of your test.
  public var seed: UInt64 { testRun.seed }

  // MARK: - Nodes

  /// Returns a node as it was last started. A crashed one fails its calls, like one that has stopped.
  public subscript(index: Int) -> Node { process(index).node }

  /// Waits until a majority follows a leader that it can reach, and returns that leader's number.
  public func leader() async throws -> Int {
    while true {
      if let leader = try await inside({ self.currentLeader }) { return leader }
      try await advance(by: .milliseconds(10))
    }
  }

  /// Starts a part of your application on each running node, and again after each restart.
  ///
  /// The node's crash and the end of the test cancel it. If it throws before that, the test ends with its error.
  public func onEachNode(_ service: @escaping @Sendable (_ node: Node, _ index: Int) async throws -> Void) {
    testRun.scheduler.perform { [self] in
      guard !testRun.isEnding else { return }
      services.append(service)
      for index in indices where hosts[index].system.hasPower { launch(service, on: index) }
    }
  }

  // MARK: - Faults

  /// Ends a node at once. Its connections break, and its disk may lose what wasn't synced.
  public func crash(_ index: Int) {
    let process = process(index)
    testRun.scheduler.perform { [self] in
      let system = hosts[index].system
      guard system.hasPower else { return }
      system.cutPower(isSilent: false)
      system.machine.disk?.cutPower()
      cancelServices(on: index)
      process.halt()
      hosts[index].closing = testRun.spawn { await process.close() }
    }
  }

  /// Starts a node again from its disk. If it still runs, it crashes first. Like a real one, the new node may reject
  /// calls until its `ready()` returns.
  public func restart(_ index: Int) async throws {
    try await inside { [self] in
      crash(index)
      try await revive(index)
    }
  }

  /// Stops the application's work on a node, and then the node, as after a signal.
  func shutDown(_ index: Int) async {
    cancelServices(on: index)
    await process(index).close()
  }

  /// Starts a node again if it has crashed.
  func revive(_ index: Int) async throws {
    let crashed = hosts[index].system
    guard !crashed.hasPower else { return }
    await hosts[index].closing?.value
    guard !testRun.isEnding else { throw CancellationError() }
    // Another task may have restarted it meanwhile.
    guard hosts[index].system === crashed else { return }
    crashed.machine.disk?.recover(&random)
    try start(index)
  }

  /// Ends the random faults and the test's own partition, and starts the crashed nodes again.
  func endFaults() async throws {
    faults.take()?.end()
    ownCuts = []
    for index in indices { try await revive(index) }
  }

  /// Splits the network silently, in place of any earlier partition. The nodes that aren't named form one more group,
  /// so `partition([0])` cuts off node 0. The test and its clients still reach every node.
  public func partition(_ groups: [Int]...) {
    for index in groups.joined() { check(index) }
    let sides = indices.map { index in groups.firstIndex { $0.contains(index) } }
    testRun.scheduler.perform { [self] in
      ownCuts = indices.flatMap { one in
        indices.filter { sides[$0] != sides[one] }.map { (from: one, to: $0) }
      }
    }
  }

  /// Ends the partition.
  public func heal() { partition() }

  // MARK: - Time and tasks

  /// The clock for your application's sleeps and deadlines.
  public var clock: SimulatedClock { SimulatedClock(scheduler: testRun.scheduler) }

  /// The executor for `Task(executorPreference:)`. Child tasks use it by themselves.
  public var executor: any TaskExecutor { testRun.scheduler }

  /// Lets simulated time pass, while the nodes and all other tasks run.
  public func advance(by duration: Duration) async throws { try await clock.sleep(for: duration) }

  // MARK: - Processes

  /// Runs `body` on the scheduler's thread, wherever the caller is.
  package func inside<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) async throws
    -> Value
  {
    try await Task(executorPreference: executor) { try await body() }.value
  }

  package func makeSystem(on host: Int) -> SimulatedSystem {
    SimulatedSystem(host: host, in: network, random: random.split())
  }

  func auditClients() -> ClientAudit {
    if let audit { return audit }
    let audit = ClientAudit { [testRun] reason in
      testRun.scheduler.post { testRun.end(testRun.error(reason)) }
    }
    for index in indices { process(index).observeRuns(audit.addProcess()) }
    self.audit = audit
    return audit
  }

  func system(of index: Int) -> SimulatedSystem { hosts[index].system }

  /// Returns whether a node has neither crashed nor been stopped.
  func isRunning(_ index: Int) -> Bool { hosts[index].system.hasPower && !process(index).isStopping() }

  /// Returns whether a node has neither crashed nor been suspended.
  func isAwake(_ index: Int) -> Bool { hosts[index].system.hasPower && !hosts[index].system.isSuspended }

  /// Returns a random node: another one than `last`, if there is one.
  func drawNode(besides last: Int?) -> Int {
    let choices = indices.filter { $0 != last || indices.count == 1 }
    return balancer.withLock { $0.pick(choices) }
  }

  /// Cancels the application's work on all nodes for good.
  func stopServices() {
    services = []
    for index in hosts.indices { cancelServices(on: index) }
  }

  private func cancelServices(on index: Int) {
    for service in exchange(&hosts[index].services, with: []) { service.cancel() }
  }

  private func check(_ index: Int) {
    precondition(indices.contains(index), "there is no node \(index); the cluster has \(indices)")
  }

  func process(_ index: Int) -> TestProcess<Node> {
    check(index)
    return processes.withLock { $0[index] }
  }

  private func form() async throws {
    for index in indices { try start(index) }
    for index in indices { try await process(index).ready() }
    _ = try await leader()
  }

  private func start(_ index: Int) throws {
    let system = makeSystem(on: index)
    let process = try boot(TestProcessLocation(system: system, run: testRun))
    let former = index..<min(index + 1, hosts.count)
    hosts.replaceSubrange(former, with: [Host(system: system)])
    processes.withLock { $0.replaceSubrange(former, with: [process]) }
    if let audit { process.observeRuns(audit.addProcess()) }
    for service in services { launch(service, on: index) }
  }

  private func launch(_ service: @escaping Service, on index: Int) {
    let task = testRun.spawn(in: hosts[index].system) { [node = self[index]] in
      try Task.checkCancellation()
      try await service(node, index)
    }
    hosts[index].services.append(task)
  }

  /// After a failover, both sites may have one, and the new site's has the later term.
  var currentLeader: Int? {
    indices.filter(isFollowed).max { process($0).status().term < process($1).status().term }
  }

  private func isFollowed(_ leader: Int) -> Bool {
    guard isAwake(leader), let term = process(leader).leadingTerm() else { return false }
    let voters = process(leader).status().members.filter(\.isVoter).map(\.id)
    let followers = indices.count { index in
      guard isAwake(index), !network.cuts.contains(where: { $0 == (leader, index) }) else {
        return false
      }
      let status = process(index).status()
      return status.term == term && voters.contains(status.id)
    }
    return 2 * followers > voters.count
  }

  private func describe() -> String {
    let states = hosts.indices.map { index in
      let state =
        !hosts[index].system.hasPower
        ? "has crashed" : process(index).leadingTerm() == nil ? "doesn't lead" : "leads"
      return "node \(index) \(state)"
    }
    return (states + (network.cuts.isEmpty ? [] : ["the network is partitioned"])).joined(separator: ", ")
  }

  private func tearDown() {
    faults?.endPauses()
    for close in exchange(&clients, with: []) { testRun.spawn { await close() } }
    for index in hosts.indices { crash(index) }
    (services, network.cuts) = ([], [])
    faults = nil
    network.listeners = network.listeners.map { _ in nil }
    testRun.spawn { [self] in
      for closing in hosts.map(\.closing) { await closing?.value }
      for machine in network.machines { machine.disk?.removeDirectories() }
    }
  }
}
