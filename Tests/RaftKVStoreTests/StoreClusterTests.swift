import RaftKV
import RaftTestSupport
import RaftTesting
import Synchronization
import Testing

@Suite("A KeyValueStore under simulated faults")
struct StoreClusterTests {
  /// Returns what candidates, contending writers and watches see while a node is cut off and restarted.
  private static func trace(seed: UInt64) async throws -> [String] {
    let lines = Mutex<[String]>([])
    let holders = Mutex(0)
    try await TestCluster<KeyValueStore>.run(seed: seed) { cluster in
      let note: @Sendable (String) -> Void = { text in
        lines.withLock { $0.append("\(text) \(cluster.clock.now)") }
      }
      cluster.onEachNode { store, index in
        try await store.whileLeader(of: "e", as: "\(index)", lease: .seconds(2)) { token in
          let others = holders.withLock { exchange(&$0, with: 1) }
          defer { holders.withLock { $0 = 0 } }
          #expect(others == 0)
          note("\(index) holds \(token)")
          try await cluster.clock.sleep(for: .seconds(3_600))
        }
      }
      let client = try await cluster.connect()
      var leaders = client.watchLeader(of: "e").compactMap { $0.value.flatMap { Int($0) } }
        .makeAsyncIterator()
      let first = try #require(try await leaders.next())
      let watch = try await client.watch("n", as: Int.self).started()
      cluster.partition([first])
      try await withThrowingDiscardingTaskGroup { group in
        for task in 0..<4 {
          group.addTask {
            let sum = try await client.update("n", as: Int.self) { ($0 ?? 0) + 1 }
            note("\(task) writes \(sum ?? 0)")
          }
          group.addTask {
            let values = try await watch.collected(4).map(\.value)
            #expect(values == [1, 2, 3, 4])
            note("\(task) has watched")
          }
        }
      }
      let second = try #require(try await leaders.next())
      cluster.heal()
      try await cluster.restart(second)
      let sum = try await cluster[second].get("n", as: Int.self)
      #expect(second != first && sum == 4)
      note("end")
    }
    return lines.withLock { $0 }
  }

  @Test(
    "a lock moves on from a node that is cut off, and a seed repeats the run", .tags(.slow),
    arguments: 1...3 as ClosedRange<UInt64>)
  func repeating(seed: UInt64) async throws {
    async let other = Self.trace(seed: seed)
    let traces = try await [Self.trace(seed: seed), other]
    #expect(traces[0] == traces[1])
  }

  @Test("under random faults, a write with an idempotency key runs once")
  func searching() async throws {
    try await TestCluster<KeyValueStore>.search(seeds: 1...3) { cluster in
      func put(_ value: String, through index: Int) async throws {
        let replica = try #require(cluster[index].replica)
        let command = KeyValueCommand.put(
          namespace: Array("default".utf8), key: [0x6B], value: Array(value.utf8))
        _ = try await replica.propose(command, idempotencyKey: value)
      }
      for value in ["1", "2"] {
        while (try? await put(value, through: 0)) == nil { try await cluster.advance(by: .milliseconds(100)) }
      }
      try await cluster.settle()
      try await cluster.restart(1)
      try await cluster[1].ready()
      try await put("1", through: 1)
      try #require(try await cluster[1].get("k", as: Int.self) == 2)
    }
  }

  @Test("keys expire and calls time out by the cluster's clock")
  func time() async throws {
    try await TestCluster<KeyValueStore>.run { cluster in
      let store = cluster[0]
      try await store.put(1, for: "k", expiringIn: .seconds(3))
      for expected in [1, nil] {
        try await cluster.advance(by: .seconds(2))
        let value = try await store.get("k", as: Int.self)
        #expect(value == expected)
      }
      cluster.partition([0])
      let start = cluster.clock.now
      try await expectFailure(.timedOut) { try await store.put(2, for: "k", timeout: .seconds(2)) }
      let time = start.duration(to: cluster.clock.now)
      #expect(time > .seconds(1.9) && time < .seconds(2.1))
    }
  }
}
