import Dispatch
import RaftTestCluster
import RaftTestSupport
import Synchronization
import Testing

@testable import RaftReplicaSupport

@Suite("The test cluster")
struct TestClusterTests {
  private typealias Ledgers = TestCluster<CodableReplica<Ledger>>

  private actor Notes {
    var lines: [String] = []

    func add(_ line: String) async {
      await Task.yield()
      lines.append(line)
    }
  }

  /// Returns all that workers, and tasks that share a session and an actor, see under faults.
  private static func trace(seed: UInt64) async throws -> [String] {
    try await TestCluster.run(Ledger(), seed: seed) { cluster in
      let notes = Notes()
      cluster.onEachNode { replica, index in
        try await replica.whileLeader { await notes.add("\(index) leads \($0) at \(cluster.clock.now)") }
          .work()
      }
      let leader = try await cluster.leader()
      let session = try await cluster[(leader + 1) % 3].openSession()
      async let writing: Void = withThrowingDiscardingTaskGroup { group in
        for writer in 0..<6 {
          group.addTask(priority: writer % 2 == 0 ? .low : .high) {
            for _ in 0..<4 {
              let count = try await session.propose(.add("\(writer)"))
              await notes.add("\(writer) gets \(count ?? 0) at \(cluster.clock.now)")
            }
          }
        }
      }
      try await cluster.advance(by: .milliseconds(8))
      cluster.partition([leader])
      try await writing
      cluster.heal()
      for index in cluster.indices { cluster.crash(index) }
      for index in cluster.indices { try await cluster.restart(index) }
      try await cluster[leader].ready()
      let words = try await cluster[leader].read { $0.words }
      #expect(words.count == 24)
      return await notes.lines + words
    }
  }

  @Test(
    "a seed repeats a run to the nanosecond, beside other runs", .tags(.slow),
    arguments: 1...3 as ClosedRange<UInt64>)
  func repeating(seed: UInt64) async throws {
    async let first = Self.trace(seed: seed)
    async let second = Self.trace(seed: seed)
    let traces = try await [Self.trace(seed: seed + 10), first, second]
    #expect(traces[1] == traces[2] && traces[0] != traces[1])
  }

  @Test("without a majority, calls end at their simulated timeout, or when they are cancelled")
  func timeouts() async throws {
    try await TestCluster.run(Ledger(), nodes: 5) { cluster in
      let leader = try await cluster.leader()
      cluster.partition([leader, (leader + 1) % 5])
      let start = cluster.clock.now
      let cancelled = Task(executorPreference: cluster.executor) { try await cluster[leader].propose(.clear) }
      await #expect(throws: ReplicaError.unknown(.noLeader)) {
        try await cluster[leader].propose(.add("a"), timeout: .seconds(2))
      }
      cancelled.cancel()
      await #expect(throws: ReplicaError.unknown(.deadline)) { try await cancelled.value }
      let (time, next) = (start.duration(to: cluster.clock.now), try await cluster.leader())
      #expect(time > .seconds(1.9) && time < .seconds(2.1))
      #expect(!cluster[leader].isLeader && cluster[next].isLeader)
    }
  }

  @Test("a crash cancels a node's work, a restart begins it again, and late calls fail")
  func lives() async throws {
    let log = Mutex<[String]>([])
    let kept = try await TestCluster.run(Ledger(), nodes: 1) { cluster in
      cluster.onEachNode { _, _ in
        log.withLock { $0.append("start") }
        defer { log.withLock { $0.append("end") } }
        try await cluster.clock.sleep(for: .seconds(Int.max))
      }
      let old = cluster[0]
      try await old.propose(.add("a"))
      try await cluster.restart(0)
      await #expect(throws: ReplicaError.notExecuted(.stopping)) { try await old.propose(.clear) }
      try await cluster[0].ready()
      #expect(try await cluster[0].propose(.add("b")) == 2)
      return cluster[0]
    }
    #expect(log.withLock { $0 } == ["start", "end", "start", "end"])
    await #expect(throws: ReplicaError.notExecuted(.stopping)) { try await kept.propose(.clear) }
    #expect(!kept.isLeader)
  }

  @Test("an error of a node's work ends the test, and so does the caller's cancellation")
  func errors() async throws {
    struct Broken: Error {}
    await #expect(throws: Broken.self) {
      try await TestCluster.run(Ledger(), nodes: 1) { cluster in
        cluster.onEachNode { _, _ in throw Broken() }
        try await cluster.advance(by: .seconds(100))
      }
    }
    let endless = Task {
      try await TestCluster.run(Ledger(), timeLimit: .seconds(1e9)) {
        try await $0.advance(by: .seconds(1e8))
      }
    }
    endless.cancel()
    await #expect(throws: CancellationError.self) { try await endless.value }
  }

  private func expectEnd(
    _ words: String, nodes: Int = 1, limit: Duration = .seconds(1e9),
    _ body: @escaping @Sendable (Ledgers) async throws -> Void
  ) async {
    let error = await #expect(throws: TestClusterError.self) {
      try await TestCluster.run(Ledger(), nodes: nodes, seed: 7, timeLimit: limit, body)
    }
    let text = error?.description ?? ""
    #expect(text.hasPrefix("seed 7: ") && text.contains(words), "\(text)")
  }

  @Test("a test that would hang, or wouldn't repeat, fails with the cause")
  func mistakes() async {
    await expectEnd("must be 1 to 9", nodes: 0) { _ in }
    await expectEnd("node 0 has crashed", limit: .seconds(5)) { cluster in
      cluster.crash(0)
      _ = try await cluster.leader()
    }
    await expectEnd("outside the simulation") { _ in try await Task.sleep(for: .milliseconds(50)) }
    await expectEnd("outside the simulation") { cluster in _ = await Task { cluster[0].isLeader }.value }
    await expectEnd("without waiting") { _ in while true { await Task.yield() } }
    await expectEnd("after its cancellation") { cluster in
      cluster.onEachNode { _, _ in await withUnsafeContinuation { (_: UnsafeContinuation<Void, Never>) in } }
      try await cluster.advance(by: .zero)
    }
    let gate = DispatchSemaphore(value: 0)
    let block: @Sendable () -> Void = { gate.wait() }
    await TestRun.$lookPause.withValue(.milliseconds(5)) { await expectEnd("has blocked") { _ in block() } }
    gate.signal()
  }
}
