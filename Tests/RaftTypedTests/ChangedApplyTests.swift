import RaftReplica
import RaftTestSupport
import Synchronization
import Testing

@testable import RaftReplicaSupport
@testable import RaftTestCluster

private protocol Release: SendableMetatype { static var step: Int { get } }
private enum Old: Release { static let step = 1 }
private enum Rebuilt: Release { static let step = 1 }
private enum Changed: Release { static let step = 2 }

/// Counts its commands. Only a command that asks gets the count.
private struct Counter<Build: Release>: CodableStateMachine {
  var count = 0

  mutating func apply(_ asks: Bool, at context: ApplyContext) -> Int {
    count += Build.step
    return asks ? count : 0
  }
}

/// `test_changed_apply.py` has the cases with real processes.
@Suite("A replica whose apply has changed", .timeLimit(.minutes(2)))
struct ChangedApplyTests {
  private func start<Build>(
    _ build: Build.Type, in directory: String, at address: String, peers: [String] = [],
    options: ReplicaOptions = .steady
  ) async throws -> CodableReplica<Counter<Build>> {
    try await Replica.start(
      Counter<Build>(), at: address, peers: peers, store: .folder(directory), options: options)
  }

  /// Leaves a directory as a crash would, after 50 silent commands and one that asks.
  private func crash(into folder: TemporaryDirectory, at address: String, options: ReplicaOptions = .steady)
    async throws -> String
  {
    let replica = try await start(Old.self, in: folder.path, at: address, options: options)
    try await replica.ready()
    for number in 0...50 { try await replica.propose(number == 50) }
    await replica.crash()
    return folder.path
  }

  @Test("stores no state before it has compared all outcomes, and shows no different one", .realTime)
  func nothingIsStored() async throws {
    let (folder, address) = (try TemporaryDirectory(), try reservedAddress())
    defer { folder.remove() }
    let directory = try await crash(into: folder, at: address)
    var eager = ReplicaOptions.steady
    (eager.snapshotEntries, eager.applyBytesMax) = (1, 1)
    let changed = try await start(Changed.self, in: directory, at: address, options: eager)
    let changes = changed.changes()
    await #expect(throws: ReplicaError.notExecuted(.stopping)) { try await changed.ready() }
    await changed.stop()
    for try await change in changes { #expect(change.outcome == 0) }
    let old = try await start(Rebuilt.self, in: directory, at: address)
    try await old.ready()
    #expect(try await old.read { $0.count } == 51)
    await old.stop()
  }

  @Test("replays like earlier releases if the check is off", .realTime)
  func turnedOff() async throws {
    let (folder, address) = (try TemporaryDirectory(), try reservedAddress())
    defer { folder.remove() }
    var options = ReplicaOptions.steady
    options.checksReplay = false
    let directory = try await crash(into: folder, at: address, options: options)
    let changed = try await start(Changed.self, in: directory, at: address)
    try await changed.ready()
    #expect(try await changed.read { $0.count } == 102)
    await changed.stop()
  }

  @Test(
    "joins with a current snapshot, whether or not the leader has an older one", .tags(.slow), .realTime,
    arguments: [4, 1_000])
  func joining(snapshotEntries: Int) async throws {
    let (folder, addresses) = (try TemporaryDirectory(), try reservedAddresses(2))
    defer { folder.remove() }
    var options = ReplicaOptions.steady
    options.snapshotEntries = snapshotEntries
    let leader = try await start(Old.self, in: folder.path + "/1", at: addresses[0], options: options)
    try await leader.ready()
    for _ in 0..<11 { try await leader.propose(true) }
    let joiner = try await start(Changed.self, in: folder.path + "/2", at: addresses[1], peers: addresses)
    try await joiner.ready()
    #expect(try await joiner.read { $0.count } == 11)
    await joiner.stop()
    await leader.stop()
  }

  @Test(
    "joins with a snapshot after all have restarted, although one member is lost", .tags(.slow), .realTime)
  func joiningAfterRestart() async throws {
    let (folder, addresses) = (try TemporaryDirectory(), try reservedAddresses(4))
    defer { folder.remove() }
    func start<Build>(_ build: Build.Type, _ nodes: [Int]) async throws -> [CodableReplica<Counter<Build>>] {
      var replicas: [CodableReplica<Counter<Build>>] = []
      for node in nodes {
        replicas.append(
          try await self.start(
            build, in: "\(folder.path)/\(node)", at: addresses[node], peers: Array(addresses.prefix(3))))
      }
      for replica in replicas { try await replica.ready() }
      return replicas
    }
    let old = try await start(Old.self, [0, 1, 2])
    for _ in 0..<11 { try await old[0].propose(true) }
    for replica in old { #expect(try await replica.read { $0.count } == 11) }
    for replica in old { await replica.stop() }
    let survivors = try await start(Changed.self, [0, 1])
    let joiner = try await start(Changed.self, [3])
    #expect(try await joiner[0].read { $0.count } == 11)
    for replica in joiner + survivors { await replica.stop() }
  }

  /// Runs a test in which each node is a function that proposes, and starts with the build that `builds` has for it.
  private func simulate(
    seed: UInt64, options: ReplicaOptions, builds: @escaping @Sendable (Int) -> any Release.Type,
    _ body: @escaping @Sendable (TestCluster<@Sendable () async throws -> Int>) async throws -> Void
  ) async throws {
    typealias Node = @Sendable () async throws -> Int
    @Sendable func boot<Build: Release>(_: Build.Type, at site: TestProcessLocation) throws -> TestProcess<
      Node
    > {
      let replica = try site.start(CodableMachine(Counter<Build>()), options: options)
      let node: Node = { try await replica.propose(true) }
      return TestProcess(node, around: replica) { await replica.stop() }
    }
    try await TestCluster<Node>.run(
      count: 3, seed: seed, timeLimit: .seconds(300), boot: { try boot(builds($0.system.host), at: $0) },
      body: body)
  }

  @Test("fails a simulation with its error")
  func simulated() async throws {
    let isChanged = Atomic(false)
    let error = await #expect(throws: TestClusterError.self) {
      try await simulate(seed: 1, options: ReplicaOptions()) { _ in
        if isChanged.load(ordering: .relaxed) { Changed.self } else { Old.self }
      } _: { cluster in
        _ = try await cluster[0]()
        isChanged.store(true, ordering: .relaxed)
        try await cluster.restart(0)
        try await cluster.advance(by: .seconds(5))
      }
    }
    let text = error?.description ?? ""
    #expect(text.contains("would change acknowledged history"))
  }

  @Test(
    "is not mistaken for one that changes only its build, among crashes and installed snapshots",
    .tags(.slow),
    arguments: 1...5 as ClosedRange<UInt64>)
  func rebuilt(seed: UInt64) async throws {
    var options = ReplicaOptions()
    (options.snapshotEntries, options.retainedEntries, options.logEntriesMax) = (7, 0, 5)
    let starts = Mutex([0, 0, 0])
    try await simulate(seed: seed, options: options) { host in
      let count = starts.withLock { starts in
        starts[host] += 1
        return starts[host]
      }
      if count % 2 == 0 { return Old.self }
      return Rebuilt.self
    } _: { cluster in
      var (random, count) = (RandomSource(seed: seed), 0)
      for _ in 0..<8 {
        let victim = random.pick(Array(cluster.indices))
        cluster.crash(victim)
        let leader = try await cluster.leader()
        for _ in 0..<random.pick([1, 3, 20]) {
          count += 1
          try #require(try await cluster[leader]() == count)
        }
        try await cluster.restart(victim)
        try await cluster.advance(by: .seconds(1))
      }
    }
  }
}
