import RaftKV
import RaftTestSupport
import RaftTesting
import Synchronization
import Testing

/// A counter outside the cluster, which the holders of a lock read and write.
private final class OutsideCounter: Sendable {
  struct LostUpdate: Error {}

  private let checksTokens: Bool
  private let state = Mutex((value: 0, writes: 0, token: 0 as UInt64))

  init(checksTokens: Bool) { self.checksTokens = checksTokens }

  var isDone: Bool { state.withLock { $0.writes >= 12 } }

  /// Adds one to the counter under the lock, again and again.
  func count(in store: KeyValueStore, lease: Duration, clock: SimulatedClock) async throws {
    while !isDone {
      do {
        try await store.withLock("counter", lease: lease) { token in
          guard let value = self.read(token.number) else { return }
          try await clock.sleep(for: .milliseconds(50))
          self.write(value + 1, token.number)
        }
      } catch is KeyValueError {
        try await clock.sleep(for: .milliseconds(100))
      }
    }
  }

  func check() throws {
    guard state.withLock({ $0.value == $0.writes }) else { throw LostUpdate() }
  }

  private func read(_ token: UInt64) -> Int? {
    state.withLock { state in
      state.token = max(state.token, token)
      return checksTokens && token < state.token ? nil : state.value
    }
  }

  private func write(_ value: Int, _ token: UInt64) {
    state.withLock { state in
      guard !checksTokens || token >= state.token else { return }
      (state.value, state.writes) = (value, state.writes + 1)
    }
  }
}

@Suite("A search suspends processes for longer than their leases", .long)
struct PauseSearchTests {
  enum Holder: CaseIterable { case client, node }

  private func search(
    _ holder: Holder, checksTokens: Bool, seeds: ClosedRange<UInt64>, faults: TestFaults
  ) async throws {
    try await TestCluster<KeyValueStore>.search(seeds: seeds, faults: faults) { cluster in
      let counter = OutsideCounter(checksTokens: checksTokens)
      if holder == .node {
        cluster.onEachNode { store, _ in
          try await counter.count(in: store, lease: .seconds(2), clock: cluster.clock)
        }
        while !counter.isDone { try await cluster.advance(by: .milliseconds(500)) }
      } else {
        try await withThrowingTaskGroup(of: Void.self) { group in
          for _ in 0..<2 {
            group.addTask {
              try await counter.count(
                in: try await cluster.connect(), lease: .seconds(10), clock: cluster.clock)
            }
          }
          try await group.waitForAll()
        }
      }
      try await cluster.settle()
      try await cluster.advance(by: .milliseconds(100))
      try counter.check()
    }
  }

  @Test(
    "a holder that ignores its fencing token is found within 50 seeds",
    arguments: [(Holder.client, TestFaults.all), (.node, .pauses)])
  func missingToken(_ holder: Holder, _ faults: TestFaults) async throws {
    let error = try await #require(throws: TestClusterError.self) {
      try await search(holder, checksTokens: false, seeds: 1...50, faults: faults)
    }
    #expect(error.underlyingError is OutsideCounter.LostUpdate, "\(error)")
    #expect(error.faults.contains { $0.hasSuffix("is suspended") })
    let seeds = error.seed...error.seed
    let again = await #expect(throws: TestClusterError.self) {
      try await search(holder, checksTokens: false, seeds: seeds, faults: faults)
    }
    #expect(again?.description == error.description)
    // No other fault shows the harm, and the token prevents it.
    try await search(holder, checksTokens: false, seeds: seeds, faults: faults.subtracting(.pauses))
    try await search(holder, checksTokens: true, seeds: seeds, faults: faults)
  }
}
