import Foundation
import RaftCore
import RaftReplica
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftReplicaSupport

/// Replicas in this process that communicate over real sockets on 127.0.0.1.
final class LocalCluster: Sendable {
  let replicas: [Replica<Register>]

  init(_ count: Int, options: ReplicaOptions = .steady) async throws {
    replicas = try await startCluster(of: count) { address, all in
      try await Replica.start(
        Register(), at: address, peers: all.filter { $0 != address }, store: .memory(), options: options)
    }
  }

  func stop() async {
    for replica in replicas { await replica.stop() }
  }

  /// The position of the leader on which all replicas in `among` agree.
  func leader(among positions: [Int]? = nil) async throws -> Int {
    let positions = positions ?? Array(replicas.indices)
    let deadline = ContinuousClock.now + .seconds(20)
    while ContinuousClock.now < deadline {
      var named: Set<String> = []
      for position in positions { named.insert(await replicas[position].status().leaderAddress ?? "") }
      if named.count == 1, let address = named.first,
        let leader = positions.first(where: { replicas[$0].address == address })
      {
        return leader
      }
      try await Task.sleep(for: .milliseconds(5))
    }
    throw NoLeader()
  }

  struct NoLeader: Error {}
}

@Suite("Replicas on real sockets", .realTime, .timeLimit(.minutes(2)))
struct ReplicaClusterTests {
  @Test("a cluster of one responds immediately")
  func clusterOfOne() async throws {
    let cluster = try await LocalCluster(1)
    #expect(try await cluster.replicas[0].propose(Register.Add(2)) == 2)
    #expect(try await cluster.replicas[0].read(()).value == 2)
    let metrics = await cluster.replicas[0].metrics()
    #expect(metrics.leaderChanges == 1 && metrics.pendingWrites == 0)
    #expect(metrics.writeDurations.count == 1 && metrics.readDurations.count == 1)
    await cluster.stop()
    await #expect(throws: ReplicaError.notExecuted(.stopping)) {
      try await cluster.replicas[0].propose(Register.Add(2))
    }
    #expect(await cluster.replicas[0].metrics().refusedWrites == 1)
  }

  @Test("a replica is ready once it can serve, at each start, and reports if it never will be")
  func readiness() async throws {
    let folder = FileManager.default.temporaryDirectory.appending(path: "raftnode-test-\(UUID().uuidString)")
    defer { try? FileManager.default.removeItem(at: folder) }
    let address = try reservedAddress()
    for count in 1...2 {
      let replica = try await Replica.start(
        Register(), at: address, store: .folder(folder.path))
      try await replica.ready()
      #expect(try await replica.propose(Register.Add(1)) == count)
      await replica.stop()
    }
    let alone = try await Replica.start(
      Register(), at: reservedAddress(), peers: [reservedAddress()], store: .memory())
    let waiting = Task { try await alone.ready() }
    await alone.stop()
    await #expect(throws: ReplicaError.notExecuted(.stopping)) { try await waiting.value }
  }

  @Test("every replica accepts writes and linearizable reads", .tags(.slow))
  func everyReplicaAnswers() async throws {
    let cluster = try await LocalCluster(3)
    var expected = 0
    for round in 1...30 {
      expected += round
      #expect(try await cluster.replicas[round % 3].propose(Register.Add(round)) == expected)
      #expect(try await cluster.replicas[(round + 1) % 3].read(()).value == expected)
    }
    await cluster.stop()
  }

  @Test("if a node forgets the cluster before the first write, the other bootstraps a new one with it")
  func repeatedBootstrap() async throws {
    var options = ReplicaOptions()
    // No election happens during the test.
    options.raft.electionTimeoutTicksMin = 6_000
    options.raft.electionTimeoutTicksMax = 12_000
    let addresses = try reservedAddresses(2).sorted()
    func start(_ position: Int) async throws -> Replica<Register> {
      try await Replica.start(
        Register(), at: addresses[position], peers: addresses, store: .memory(), options: options)
    }
    let first = try await start(0)
    let second = try await start(1)
    var events = second.events.makeAsyncIterator()
    func nextBootstrap() async -> ReplicaEvent? {
      while let event = await events.next() {
        switch event {
        case .founded, .foundingFailed: return event
        default: continue
        }
      }
      return nil
    }
    let founded = await nextBootstrap()
    guard case .founded(let cluster, _)? = founded else {
      Issue.record("\(String(describing: founded))")
      return
    }
    await first.stop()
    let again = try await start(0)
    #expect(await nextBootstrap() == .foundingFailed(cluster: cluster))
    let next = await nextBootstrap()
    guard case .founded(let newCluster, let members)? = next, newCluster != cluster,
      members.sorted() == addresses
    else {
      Issue.record("\(String(describing: next))")
      return
    }
    await second.stop()
    await again.stop()
  }

  @Test("time in the log never goes back, whichever replica leads")
  func timeIsMonotone() async throws {
    let cluster = try await LocalCluster(3)
    let leader = try await cluster.leader()
    for _ in 0..<20 { _ = try await cluster.replicas[0].propose(Register.Add(1)) }
    await cluster.replicas[leader].stop()
    let rest = [0, 1, 2].filter { $0 != leader }
    _ = try await cluster.leader(among: rest)
    for _ in 0..<20 { _ = try await cluster.replicas[rest[0]].propose(Register.Add(1)) }
    let times = try await cluster.replicas[rest[1]].read(()).times
    #expect(times.count == 40)
    #expect(times == times.sorted())
    await cluster.stop()
  }

  @Test("a leader that shuts down transfers leadership, and no acknowledged write is lost")
  func leaderHandsOver() async throws {
    let cluster = try await LocalCluster(3)
    let leader = try await cluster.leader()
    #expect(try await cluster.replicas[leader].propose(Register.Add(7)) == 7)
    await cluster.replicas[leader].stop()
    let rest = [0, 1, 2].filter { $0 != leader }
    let next = try await cluster.leader(among: rest)
    #expect(next != leader)
    #expect(try await cluster.replicas[rest[0]].read(()).value == 7)
    #expect(try await cluster.replicas[rest[1]].propose(Register.Add(1)) == 8)
    await cluster.stop()
  }

  @Test("without a majority, writes are not acknowledged, and reads fail", .tags(.slow))
  func noMajorityNoAnswer() async throws {
    let cluster = try await LocalCluster(3)
    let leader = try await cluster.leader()
    let rest = [0, 1, 2].filter { $0 != leader }
    await cluster.replicas[rest[0]].stop()
    await cluster.replicas[rest[1]].stop()
    await #expect(throws: ReplicaError.self) {
      try await cluster.replicas[leader].propose(Register.Add(1), timeout: .seconds(1))
    }
    await #expect(throws: ReplicaError.self) {
      try await cluster.replicas[leader].read((), timeout: .seconds(1))
    }
    #expect(try await cluster.replicas[leader].read((), .stale).value == 0)
    await cluster.stop()
  }

  @Test("many concurrent commands through every replica run exactly once each", .tags(.slow))
  func concurrentCommands() async throws {
    let cluster = try await LocalCluster(3)
    try await withThrowingTaskGroup(of: Void.self) { group in
      for worker in 0..<30 {
        group.addTask {
          for _ in 0..<50 { _ = try await cluster.replicas[worker % 3].propose(Register.Add(1)) }
        }
      }
      try await group.waitForAll()
    }
    for replica in cluster.replicas { #expect(try await replica.read(()).value == 1500) }
    await cluster.stop()
  }

  @Test("a session runs each command once, and a closed session runs none")
  func sessions() async throws {
    let cluster = try await LocalCluster(3)
    let leader = try await cluster.leader()
    let session = try await cluster.replicas[(leader + 1) % 3].openSession()
    for value in 1...10 { #expect(try await session.propose(Register.Add(1)) == value) }
    try await session.close()
    await #expect(throws: ReplicaError.unknown(.sessionExpired)) {
      try await session.propose(Register.Add(1))
    }
    #expect(try await cluster.replicas[leader].read(()).value == 10)
    await cluster.stop()
  }

  @Test("wrong addresses, too many peers and impossible options are errors, not traps")
  func wrongStarts() async {
    await #expect(throws: EndpointError.self) {
      try await Replica.start(Register(), at: "nowhere", store: .memory())
    }
    let many = (1...64).map { "127.0.0.1:\(30_000 + $0)" }
    await #expect(throws: ReplicaOptionsError.self) {
      try await Replica.start(Register(), at: reservedAddress(), peers: many, store: .memory())
    }
    var options = ReplicaOptions()
    options.tickMilliseconds = 0
    options.raft.heartbeatTicks = 100
    await #expect(throws: ReplicaOptionsError.self) {
      try await Replica.start(Register(), at: reservedAddress(), store: .memory(), options: options)
    }
  }
}
