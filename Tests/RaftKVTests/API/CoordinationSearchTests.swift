import Foundation
import RaftKV
import RaftTesting
import Synchronization
import Testing

@Suite("Locks, watches and registrations under random faults")
struct CoordinationSearchTests {
  private static let seeds =
    1...(ProcessInfo.processInfo.environment["RAFTNODE_SEARCH_SEEDS"].flatMap { UInt64($0) } ?? 4)

  private final class Turns: Sendable {
    let holders = Mutex(0)
    let tokens = Mutex<[UInt64]>([])
    let counts = Mutex<[Int64]>([])
  }

  /// Takes the lock until it has counted twice under it.
  private static func contend(_ store: KeyValueStore, in cluster: TestCluster<KeyValueStore>, _ turns: Turns)
    async throws
  {
    var doneCount = 0
    while doneCount < 2 {
      do {
        try await store.withLock("job", lease: .seconds(2)) { token in
          let others = turns.holders.withLock { exchange(&$0, with: 1) }
          defer { turns.holders.withLock { $0 = 0 } }
          #expect(others == 0, "seed \(cluster.seed)")
          turns.tokens.withLock { $0.append(token.number) }
          let count = try await store.fenced(by: token).increment("count")
          turns.counts.withLock { $0.append(count) }
          try await cluster.clock.sleep(for: .milliseconds(80))
        }
        doneCount += 1
      } catch let error as KeyValueError where [.lockLost, .timedOut].contains(error.code) {}
    }
  }

  private static func connect(to cluster: TestCluster<KeyValueStore>) async throws -> KeyValueStore {
    var options = KeyValueStore.Options()
    (options.learnsMembers, options.timeout) = (true, .seconds(120))
    return try await cluster.connect(options: options)
  }

  @Test("holders never overlap, every client gets its turns, and a watch has no gap")
  func locks() async throws {
    try await TestCluster<KeyValueStore>.search(seeds: Self.seeds, timeLimit: .seconds(900)) { cluster in
      let (turns, observer) = (Turns(), try await Self.connect(to: cluster))
      let watch = try await observer.watch("count", as: Int64.self).started()
      try await withThrowingTaskGroup(of: Void.self) { group in
        group.addTask {
          do {
            let values = try await watch.collected(6).map(\.value)
            try #require(values == [1, 2, 3, 4, 5, 6])
          } catch let error as KeyValueError where error.code == .historyLost {}
        }
        for _ in 0..<3 {
          group.addTask { try await Self.contend(Self.connect(to: cluster), in: cluster, turns) }
        }
        try await group.waitForAll()
      }
      let (tokens, counts) = (turns.tokens.withLock { $0 }, turns.counts.withLock { $0 })
      try #require(tokens == Set(tokens).sorted() && counts == Set(counts).sorted())
      try await cluster.settle()
      let holder = try await observer.withLock("job") { _ in try await LockState(of: "job", in: observer) }
      try #require(holder.isHeld && holder.holder != nil)
    }
  }

  @Test("a living registration never expires, and a withdrawn one is gone")
  func registrations() async throws {
    try await TestCluster<KeyValueStore>.search(seeds: Self.seeds, timeLimit: .seconds(900)) { cluster in
      let store = try await Self.connect(to: cluster)
      var registration = Registration("service", json: [0x31], lifetime: .seconds(10), in: store)
      try await registration.set()
      let absences = Mutex(0)
      await registration.keep {
        for _ in 0..<10 {
          try? await cluster.advance(by: .seconds(1))
          if case .success(nil) = await Result(awaiting: { try await store.get("service", as: Int.self) }) {
            absences.withLock { $0 += 1 }
          }
        }
        try? await cluster.settle()
      } report: { _ in
      }
      try #require(absences.withLock { $0 } == 0)
      try #require(try await store.get("service", as: Int.self) == nil)
    }
  }

  @Test("a long queue is served in order")
  func order() async throws {
    try await TestCluster<KeyValueStore>.run(nodes: 1) { cluster in
      let (store, turns) = (cluster[0], Turns())
      try await withThrowingTaskGroup(of: Void.self) { group in
        for number in 0..<20 as Range<Int64> {
          group.addTask {
            try await cluster.clock.sleep(for: .milliseconds(100 * number))
            try await store.withLock("job") { _ in
              turns.counts.withLock { $0.append(number) }
              try await cluster.clock.sleep(for: .milliseconds(number == 0 ? 2_500 : 1))
            }
          }
        }
        let start = cluster.clock.now
        try await group.waitForAll()
        #expect(start.duration(to: cluster.clock.now) < .seconds(4))
      }
      #expect(turns.counts.withLock { $0 } == Array(0..<20))
    }
  }

  @Test("an outage prolongs only the key of a registration, and only by its length")
  func outage() async throws {
    try await TestCluster<KeyValueStore>.run { cluster in
      let store = try await Self.connect(to: cluster)
      for key in ["abandoned", "overwritten"] {
        var registration = Registration(key, json: [0x31], lifetime: .seconds(10), in: store)
        try await registration.set()
      }
      try await store.put(1, for: "overwritten", expiringIn: .seconds(10))
      let before = try await store.entry(for: "abandoned", as: Int.self)
      cluster.partition([0], [1], [2])
      try await cluster.advance(by: .seconds(13))
      cluster.heal()
      try await store.put(1, for: "later")
      let (keys, after) = try await (store.keys().collected(), store.entry(for: "abandoned", as: Int.self))
      #expect(keys == ["abandoned", "later"] && after?.version == before?.version)
      try await cluster.advance(by: .seconds(10))
      #expect(try await store.keys().collected() == ["later"])
    }
  }
}
