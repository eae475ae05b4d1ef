import RaftServer
import RaftTestCluster
import RaftTestSupport
import Synchronization
import Testing

@testable import RaftReplicaSupport

@Suite("Commands with idempotency keys")
struct IdempotencyKeyTests {
  /// Counts the runs of each command, and replies with the number of all runs so far.
  private struct Runs: CodableStateMachine {
    var counts = [UInt8](repeating: 0, count: 10_000)
    var total = 0

    mutating func apply(_ number: Int, at context: ApplyContext) -> Int {
      counts[number] &+= 1
      total += 1
      return total
    }
  }

  @Test(
    "after an unknown outcome, a second call runs again, unless it has the same key", arguments: [nil, "k"])
  func retry(key: String?) async throws {
    try await TestCluster.run(Ledger()) { cluster in
      let leader = try await cluster.leader()
      var changes = cluster[leader].changes().makeAsyncIterator()
      let follower = cluster[(leader + 1) % 3]
      let first = Task(executorPreference: cluster.executor) {
        try await follower.propose(.add("a"), idempotencyKey: key)
      }
      _ = try await changes.next()
      cluster.crash((leader + 1) % 3)
      await #expect(throws: ReplicaError.unknown(.stopping)) { try await first.value }
      let count = try await cluster[(leader + 2) % 3].propose(.add("a"), idempotencyKey: key)
      #expect(count == (key == nil ? 2 : 1))
    }
  }

  @Test("every replica returns the first reply, also at once after a restart, and rejects another command")
  func restarts() async throws {
    try await TestCluster.run(Ledger()) { cluster in
      #expect(try await cluster[0].propose(.add("a"), idempotencyKey: "k") == 1)
      #expect(try await cluster[0].propose(.add("a"), idempotencyKey: "other") == 2)
      for index in cluster.indices { cluster.crash(index) }
      for index in cluster.indices { try await cluster.restart(index) }
      for index in cluster.indices {
        let replica = cluster[index]
        try await replica.ready()
        #expect(try await replica.propose(.add("a"), idempotencyKey: "k") == 1)
        await #expect(throws: IdempotencyKeyError.reused) {
          try await replica.propose(.clear, idempotencyKey: "k")
        }
        await #expect(throws: IdempotencyKeyError.empty) {
          try await replica.propose(.clear, idempotencyKey: "")
        }
      }
      #expect(try await cluster[0].read { $0.words } == ["a", "a"])
    }
  }

  @Test("the options decide how many keys the cluster remembers, and for how long")
  func limits() async throws {
    var options = ReplicaOptions()
    options.idempotencyKeyRetention = .seconds(1) ... .seconds(3)
    options.idempotencyKeyBytesMax = 128
    try await TestCluster.run(Ledger(), nodes: 1, options: options) { cluster in
      func add(_ key: String) async throws -> Int? {
        try await cluster[0].propose(.add("a"), idempotencyKey: key)
      }
      #expect(try await [add("a"), add("b")] == [1, 2])
      await #expect(throws: IdempotencyKeyError.tooManyKeys) { try await add("c") }
      try await cluster.advance(by: .seconds(2))
      #expect(try await [add("a"), add("c"), add("b")] == [1, 3, 2])
      try await cluster.advance(by: .seconds(2))
      #expect(try await [add("c"), add("b")] == [3, 4])
    }
    options.idempotencyKeyRetention = .zero ... .zero
    options.idempotencyKeyBytesMax = 0
    #expect(#expect(throws: ReplicaOptionsError.self) { try options.validated() }?.faults.count == 2)
  }

  @Test("the metrics show their memory, and the status warns while recent keys take most of it")
  func visibility() async throws {
    var options = ReplicaOptions()
    options.idempotencyKeyRetention = .seconds(10) ... .seconds(100)
    options.idempotencyKeyBytesMax = 320
    try await TestCluster.run(Ledger(), options: options) { cluster in
      func add(_ key: Int) async throws { try await cluster[0].propose(.add("a"), idempotencyKey: "\(key)") }
      func warnings() async throws -> [String] {
        try await cluster.advance(by: .seconds(1))
        return cluster[1].currentStatus.problems.filter { $0.code == "idempotency_keys_almost_full" }.map(
          \.what)
      }
      func samples() async -> [String] {
        await cluster[0].metricSamples().filter { $0.name.hasPrefix("raftnode_idempotency_") }.map {
          "\($0.labels.first?.1 ?? String($0.name.dropFirst(21))) \($0.value)"
        }
      }
      for key in 1...3 { try await add(key) }
      #expect(try await warnings() == [])
      try await add(4)
      #expect(try await warnings().map { $0.contains("80%") } == [true])
      try await add(5)
      await #expect(throws: IdempotencyKeyError.tooManyKeys) { try await add(6) }
      try await cluster.advance(by: .seconds(10))
      try await add(6)
      // A table that is full of old keys is normal.
      #expect(try await warnings() == [])
      let usage = try #require(cluster[0].currentMetrics.idempotencyKeys)
      #expect(usage.bytes == 320 && usage.outcomeBytes > 0)
      let expected = [
        "keys 5", "recent_keys 64", "old_keys 256", "outcomes \(usage.outcomeBytes)", "limit_bytes 320",
        "rejected_total 1",
      ]
      #expect(await samples() == expected)
    }
  }

  @Test("a command runs once at every size around that of an entry, and far above it")
  func largeCommands() async throws {
    var options = ReplicaOptions()
    options.commandBytesMax = 200
    options.largeCommandBytesMax = 10_000
    try await TestCluster.run(Ledger(), options: options) { cluster in
      let words = (Array(150...175) + [5_000]).map { String(repeating: "a", count: $0) }
      for (position, word) in words.enumerated() {
        for index in 0..<2 {
          let count = try await cluster[index].propose(.add(word), idempotencyKey: word)
          #expect(count == position + 1)
        }
        await #expect(throws: IdempotencyKeyError.reused) {
          try await cluster[2].propose(.add(word.uppercased()), idempotencyKey: word)
        }
      }
      #expect(try await cluster[2].read { $0.words } == words)
    }
  }

  @Test("under faults, 10,000 commands that are retried through other replicas each run once", .long)
  func manyRetries() async throws {
    var options = ReplicaOptions()
    options.retainedEntries = 0
    options.logEntriesMax = 20
    options.snapshotEntries = 50
    options.requestTimeout = .seconds(1)
    let seen = Mutex((unknown: 0, snapshots: 0))
    try await TestCluster.search(Runs(), seeds: 1...1, options: options, timeLimit: .seconds(3_000)) {
      cluster in
      cluster.onEachNode { replica, _ in
        for await case .snapshotInstalled in replica.events() { seen.withLock { $0.snapshots += 1 } }
      }
      let send: @Sendable (Int) async throws -> Int = { number in
        try await cluster.withRetries { replica in
          do {
            return try await replica.propose(number, idempotencyKey: "\(number)")
          } catch let error as ReplicaError where error.mayHaveRun {
            seen.withLock { $0.unknown += 1 }
            throw error
          }
        }
      }
      let start = cluster.clock.now
      try await withThrowingDiscardingTaskGroup { group in
        for client in 0..<200 {
          group.addTask {
            // Each command is sent again much later, when a snapshot has replaced its entry.
            let numbers = 50 * client..<50 * (client + 1)
            var replies: [Int] = []
            for number in numbers {
              // Without pauses, the test would be over after one or two faults.
              try await cluster.clock.sleep(until: start.advanced(by: .seconds(replies.count)))
              replies.append(try await send(number))
            }
            for (number, reply) in zip(numbers, replies) { try #require(try await send(number) == reply) }
          }
        }
      }
      try await cluster.settle()
      for index in cluster.indices {
        try #require(try await cluster[index].read { $0.total == 10_000 && $0.counts.allSatisfy { $0 == 1 } })
      }
    }
    let (unknown, snapshots) = seen.withLock { $0 }
    print("10,000 commands: \(unknown) unknown outcomes, \(snapshots) installed snapshots")
    #expect(unknown >= 100 && snapshots >= 1)
  }
}
