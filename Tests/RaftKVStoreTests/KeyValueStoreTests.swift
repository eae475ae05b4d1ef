import RaftKV
import RaftTestSupport
import Testing

@testable import RaftKVMachineSupport

@Suite("The values of a KeyValueStore", .realTime, .timeLimit(.minutes(2)))
struct KeyValueStoreTests {
  @Test(
    "a namespace gets its own limits, and is then the only one that is full", arguments: StoreFace.allCases)
  func limits(face: StoreFace) async throws {
    try await withStore(face) { store, _ in
      let shop = store.inNamespace("shop")
      let limits = NamespaceLimits(maxMemory: 100, policy: .noEviction, workLimit: .milliseconds(50))
      try await shop.setLimits(limits)
      #expect(try await [shop.limits(), store.limits()] == [limits, NamespaceLimits()])
      try await shop.put(String(repeating: "x", count: 200), for: "long")
      let error = try await #require(throws: KeyValueError.self) { try await shop.put(1, for: "more") }
      #expect(error.code == .dataFull && error.message.contains("\"shop\"") && !error.mayHaveBeenApplied)
      try await store.put(1, for: "more")
      let invalid = await #expect(throws: KeyValueError.self) {
        try await shop.setLimits(NamespaceLimits(replyLimit: 1))
      }
      #expect(invalid?.code == .invalidArgument)
      let vast = NamespaceLimits(maxMemory: 1 << 50)
      try await shop.setLimits(vast, force: true)
      #expect(try await shop.limits() == vast)
      try await shop.setLimits(NamespaceLimits())
      try await shop.put(1, for: "more")
    }
  }

  @Test("typed values come back as they were put, in their namespace", arguments: StoreFace.allCases)
  func values(face: StoreFace) async throws {
    try await withStore(face) { store, _ in
      let profile = StoredProfile(name: "Zoë \"\n\u{0}", visits: .min)
      let key = "user/\"é\\\n"
      let version = try await store.put(profile, for: key)
      let entry = try #require(try await store.entry(for: key, as: StoredProfile.self))
      #expect(
        entry.key == key && entry.value == profile && entry.version == version && entry.timeToLive == nil)
      #expect(try await store.get(key, as: StoredProfile.self, consistency: .stale) == profile)
      let shop = store.inNamespace("shop")
      #expect(try await shop.get(key, as: StoredProfile.self) == nil)
      try await shop.put([UInt64.max, (1 << 53) + 1], for: key)
      #expect(try await shop.get(key, as: [UInt64].self) == [.max, (1 << 53) + 1])
      #expect(try await store.namespaces() == ["default", "shop"])
      try await store.delete(key)
      #expect(try await store.get(key, as: StoredProfile.self) == nil)
      try await store.put(Int?.none, for: key)
      #expect(try await store.get(key, as: Int.self) == nil)
      #expect(try await store.update(key, as: Int.self) { ($0 ?? 0) + 1 } == 1)
    }
  }

  @Test("an error names the key and the cause", arguments: StoreFace.allCases)
  func errors(face: StoreFace) async throws {
    var options = KeyValueStore.Options.patient
    options.limits.valueBytesMax = 100
    options.limits.requestBytesMax = 10_000
    try await withStore(face, options: options) { store, _ in
      try await store.put(["title": "x"], for: "k")
      let wrong = try await expectFailure(.wrongType) { try await store.get("k", as: StoredProfile.self) }
      #expect(
        wrong.description == #""k": the value can't be read as StoredProfile: the field "name" is missing"#)
      #expect(try await expectFailure(.wrongType) { try await store.increment("k") }.key == "k")
      try await store.put(Int64.max, for: "n")
      try await expectFailure(.overflow) { try await store.increment("n") }
      try await expectFailure(.wrongType) { try await store.get("n", as: Int32.self) }
      try await expectFailure(.invalidArgument) { try await store.put(Double.nan, for: "k") }
      try await expectFailure(.invalidArgument) { try await store.put(1, for: "k", expiringIn: .zero) }
      try await expectFailure(.invalidArgument) { try await store.apply([.delete("k"), .delete("k")]) }
      // The second size also makes the node close the connection.
      for size in [200, 20_000] {
        let value = String(repeating: "x", count: size)
        let large = try await expectFailure(.tooLarge) { try await store.put(value, for: "k") }
        #expect(large.key == "k" && !large.mayHaveBeenApplied)
      }
      try await store.put(1, for: "n", timeout: .seconds(Int64.max))
      #expect(try await store.get("k", as: [String: String].self) == ["title": "x"])
    }
  }

  @Test("a write, or a batch, with a false condition changes nothing", arguments: StoreFace.allCases)
  func conditions(face: StoreFace) async throws {
    try await withStore(face) { store, _ in
      let first = try await store.put("a", for: "k", if: .absent)
      let refused = try await expectFailure(.conditionFailed) {
        try await store.put("b", for: "k", if: .absent)
      }
      #expect(refused.currentVersion == first && !refused.mayHaveBeenApplied)
      let second = try await store.put("c", for: "k", if: .version(first))
      let batch = try await expectFailure(.conditionFailed) {
        try await store.apply([.increment("n"), .delete("k", if: .version(first))])
      }
      #expect(batch.key == "k" && batch.currentVersion == second)
      try await store.apply([.increment("n", by: 5), .delete("k", if: .version(second))])
      #expect(try await store.keys().collected() == ["n"])
      #expect(try await store.increment("n", by: -7) == -2)
    }
  }

  @Test("many tasks share a store, and none of their writes is lost", arguments: StoreFace.allCases)
  func sharing(face: StoreFace) async throws {
    try await withStore(face) { store, _ in
      let sums = try await withThrowingTaskGroup(of: Int64.self) { group in
        // These are more than a session has in progress at once.
        for number in 0..<300 {
          group.addTask {
            if number % 30 == 0 { try await store.update("updated", as: Int.self) { ($0 ?? 0) + 1 } }
            if number % 5 == 0 { _ = try await store.get("sum", as: Int.self) }
            return try await store.increment("sum")
          }
        }
        return try await group.reduce(into: [Int64]()) { $0.append($1) }
      }
      #expect(sums.sorted() == Array(1...300))
      #expect(try await store.get("updated", as: Int.self) == 10)
      try await store.update("updated", as: Int.self) { _ in nil }
      #expect(try await store.keys().collected() == ["sum"])
    }
  }

  @Test("keys expire in an idle cluster, and an update keeps them expiring", arguments: StoreFace.allCases)
  func expiry(face: StoreFace) async throws {
    try await withStore(face) { store, _ in
      try await store.put(1, for: "long", expiringIn: .seconds(3_600))
      try await store.update("long", as: Int.self) { _ in 2 }
      let left = try #require(try await store.entry(for: "long", as: Int.self)?.timeToLive)
      #expect(left > .seconds(3_000) && left <= .seconds(3_600))
      let version = try await store.put(1, for: "short", expiringIn: .milliseconds(30))
      let events = try await store.watch("short", as: Int.self, from: .after(version)).collected(1)
      #expect(events.map(\.kind) == [.expired])
      #expect(try await store.get("short", as: Int.self) == nil)
    }
  }

  @Test("a scan crosses pages, and goes on after a value of the wrong type", arguments: StoreFace.allCases)
  func scans(face: StoreFace) async throws {
    var options = KeyValueStore.Options.patient
    options.limits.scanKeysMax = 4
    try await withStore(face, options: options) { store, _ in
      try await store.apply(
        (10..<30).map { .put($0, for: "n/\($0)") } + [.put("text", for: "n/0"), .put(1, for: "o")])
      #expect(try await store.scan(prefix: "n/2", as: Int.self).collected().map(\.value) == Array(20..<30))
      var entries = store.scan(prefix: "n/", as: Int.self).makeAsyncIterator()
      #expect(try await expectFailure(.wrongType) { try await entries.next() }.key == "n/0")
      #expect(try await entries.next()?.key == "n/10")
      #expect(try await store.keys().collected().count == 22)
    }
  }

  @Test(
    "without a majority, calls end when they are cancelled, time out, or are closed",
    arguments: StoreFace.allCases)
  func endings(face: StoreFace) async throws {
    var options = KeyValueStore.Options()
    options.timeout = .seconds(3_600)
    try await withStore(face, options: options, hasMajority: false) { store, _ in
      let calls: [@Sendable () async throws -> Void] = [
        { try await store.put(1, for: "k") }, { _ = try await store.get("k", as: Int.self) },
        { try await store.ready() }, { _ = try await store.keys().collected() },
        { _ = try await store.watch("k", as: Int.self).collected() },
        { try await store.withLock("l") { _ in } },
        { try await store.whileLeader(of: "e", as: "me") { _ in } },
        { try await store.update("k", as: Int.self) { $0 } },
      ]
      let cancelled = calls.map { call in Task { try await call() } }
      let closed = calls.map { call in Task { try await call() } }
      let late = try await expectFailure(.timedOut) {
        try await store.put(1, for: "k", timeout: .milliseconds(50))
      }
      #expect(late.key == "k" && !late.mayHaveBeenApplied)
      for task in cancelled {
        task.cancel()
        #expect(try await !expectFailure(.cancelled) { try await task.value }.mayHaveBeenApplied)
      }
      await store.close()
      for task in closed { try await expectFailure(.closed) { try await task.value } }
    }
  }

  @Test("invalid arguments are rejected before anything starts")
  func arguments() async throws {
    try await expectFailure(.invalidArgument) { try await KeyValueStore.connect(to: []) }
    try await expectFailure(.invalidArgument) { try await KeyValueStore.connect(to: ["nowhere"]) }
    let port = try ReservedPort()
    try await expectFailure(.invalidArgument) {
      try await KeyValueStore.connect(to: [port.address], password: "x")
    }
    var options = KeyValueStore.Options()
    options.failoverTimeout = .zero
    try await expectFailure(.invalidArgument) {
      try await KeyValueStore.start(at: port.address, store: .memory(), options: options)
    }
  }
}
