import RaftKV
import RaftTesting
import Synchronization
import Testing

@Suite("The locks and elections of a KeyValueStore")
struct KeyValueLockTests {
  private struct OperationalFault: Error {}

  @Test("holders take turns, and their tokens rise", arguments: StoreFace.allCases)
  func turns(face: StoreFace) async throws {
    try await withSimulatedStore(face) { store, cluster in
      try await withThrowingTaskGroup(of: Void.self) { group in
        for _ in 0..<8 {
          group.addTask(executorPreference: cluster.executor) {
            try await store.withLock("tokens", lease: .seconds(60)) { token in
              let tokens = try await store.get("tokens", as: [FencingToken].self) ?? []
              try await store.fenced(by: token).put(tokens + [token], for: "tokens")
            }
          }
        }
        try await group.waitForAll()
      }
      let tokens = try #require(try await store.get("tokens", as: [FencingToken].self))
      #expect(tokens.count == 8 && zip(tokens, tokens.dropFirst()).allSatisfy { $0 < $1 })
    }
  }

  @Test("a former holder can't write, in any namespace", arguments: StoreFace.allCases)
  func fencing(face: StoreFace) async throws {
    try await withSimulatedStore(face) { store, _ in
      let old = try await store.withLock("l", lease: .seconds(60)) { $0 }
      let shop = store.inNamespace("shop")
      #expect(
        try await expectFailure(.lockLost) { try await shop.fenced(by: old).put(1, for: "n") }.key == "l")
      try await store.withLock("l", lease: .seconds(60)) { token in
        let stale = try await expectFailure(.lockLost) { try await shop.fenced(by: old).increment("n") }
        #expect(!stale.mayHaveBeenApplied)
        #expect(try await shop.fenced(by: token).increment("n") == 1)
        let refused = try await expectFailure(.conditionFailed) {
          try await shop.fenced(by: token).put(5, for: "n", if: .absent)
        }
        #expect(refused.key == "n")
        #expect(try await store.keys().collected() == [])
      }
    }
  }

  @Test("a lock is released when its body throws or is cancelled", arguments: StoreFace.allCases)
  func releasing(face: StoreFace) async throws {
    try await withSimulatedStore(face) { store, cluster in
      let lease = Duration.seconds(3_600)
      await #expect(throws: OperationalFault.self) {
        try await store.withLock("l", lease: lease) { _ in throw OperationalFault() }
      }
      let (began, begin) = AsyncStream.makeStream(of: Void.self)
      let holder = Task(executorPreference: cluster.executor) {
        try await store.withLock("l", lease: lease, waitingAtMost: .zero) { _ in
          begin.finish()
          try await cluster.clock.sleep(for: lease)
        }
      }
      for await _ in began {}
      for patience in [Duration.zero, .milliseconds(20)] {
        try await expectFailure(.lockHeld) { try await store.withLock("l", waitingAtMost: patience) { _ in } }
      }
      holder.cancel()
      await #expect(throws: CancellationError.self) { try await holder.value }
      #expect(try await store.withLock("l", lease: lease) { _ in 7 } == 7)
      try await expectFailure(.invalidArgument) { try await store.withLock("l", lease: .zero) { _ in } }
    }
  }

  @Test("a lock is renewed, and its body is cancelled once it is removed", arguments: StoreFace.allCases)
  func renewing(face: StoreFace) async throws {
    try await withSimulatedStore(face) { store, cluster in
      let renewals = Mutex<[KeyValueEventKind]>([])
      try await expectFailure(.lockLost) {
        try await store.withLock("l", lease: .seconds(2)) { token in
          let events = try await store.watch("l#raftnode.lock", as: UInt64.self, from: .after(token.number))
            .collected(1)
          renewals.withLock { $0 = events.map(\.kind) }
          try await store.delete("l#raftnode.lock")
          try await cluster.clock.sleep(for: .seconds(3_600))
        }
      }
      #expect(renewals.withLock { $0 } == [.put])
    }
  }

  @Test("on a full node, an elected client keeps its lock, and can make room")
  func fullNode() async throws {
    var options = KeyValueStore.Options()
    options.replica.dataBytesMax = 1 << 20
    try await withSimulatedStore(.embedded, options: options) { store, _ in
      try await store.whileLeader(of: "cleaner", as: "me", lease: .seconds(3)) { token in
        for key in ["a", "b"] { try await store.put(String(repeating: "x", count: 600_000), for: key) }
        try await expectFailure(.dataFull) { try await store.put(1, for: "c") }
        // The second renewal was certainly sent while the node was full.
        let renewals = store.watch("cleaner#raftnode.leader", as: String.self)
        #expect(try await renewals.collected(2).map(\.value) == ["me", "me"])
        try await store.fenced(by: token).delete("a")
      }
      try await store.put(1, for: "c")
    }
  }

  @Test("a body is cancelled when the lock can't be renewed")
  func nodeGone() async throws {
    try await withSimulatedStore(.client) { store, cluster in
      try await expectFailure(.lockLost) {
        try await store.withLock("l", lease: .milliseconds(500)) { _ in
          await cluster[0].close()
          try await cluster.clock.sleep(for: .seconds(3_600))
        }
      }
    }
  }

  @Test("one candidate leads at a time, and a deposed one campaigns again", arguments: StoreFace.allCases)
  func election(face: StoreFace) async throws {
    try await withSimulatedStore(face) { store, cluster in
      #expect(try await store.leader(of: "e") == nil)
      let (terms, report) = AsyncStream.makeStream(of: FencingToken.self)
      let (orders, order) = AsyncStream.makeStream(of: Void.self)
      let ada = Task(executorPreference: cluster.executor) {
        try await store.whileLeader(of: "e", as: "ada", lease: .seconds(60)) { token in
          report.yield(token)
          for await _ in orders { try await store.fenced(by: token).put(1, for: "k") }
        }
      }
      var tokens = terms.makeAsyncIterator()
      let first = try #require(await tokens.next())
      try await store.delete("e#raftnode.lock")
      var leaders = store.watchLeader(of: "e").makeAsyncIterator()
      #expect(try await leaders.next()?.value == "ada")
      order.yield()
      let second = try #require(await tokens.next())
      let bob = Task(executorPreference: cluster.executor) {
        try await store.whileLeader(of: "e", as: "bob", lease: .seconds(60)) {
          ($0, try await store.leader(of: "e"))
        }
      }
      order.finish()
      try await ada.value
      let (third, leader) = try await bob.value
      #expect(first < second && second < third && leader == "bob")
      for name in [nil, "bob", nil] { #expect(try await leaders.next()?.value == name) }
      #expect(try await store.get("k", as: Int.self) == nil)
    }
  }
}
