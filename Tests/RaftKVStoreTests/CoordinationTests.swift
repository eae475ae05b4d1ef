import RaftKV
import RaftTesting
import Synchronization
import Testing

@Suite("The queue of a lock, and registrations in an outage")
struct CoordinationTests {
  private final class Turns: Sendable {
    let counts = Mutex<[Int64]>([])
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
      let store = try await cluster.connect()
      for key in ["abandoned", "overwritten"] {
        var registration = ServiceRegistration(key, json: [0x31], lifetime: .seconds(10), in: store)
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
