import RaftCore
import RaftTestSupport
import RaftTesting
import Testing

@testable import RaftKV
@testable import RaftKVClient
@testable import RaftKVMachineSupport

@Suite("The watches of a KeyValueStore")
struct KeyValueWatchTests {
  @Test("a watch reports the changes of its keys in order", arguments: StoreFace.allCases)
  func changes(face: StoreFace) async throws {
    try await withSimulatedStore(face) { store, cluster in
      try await store.put(0, for: "a/old")
      let watch = try await store.watch(prefix: "a/", as: Int.self).started()
      let version = try await store.apply([.put(1, for: "a/1"), .put(2, for: "b"), .put(3, for: "a/3")])
      try await store.inNamespace("other").put(4, for: "a/4")
      try await store.withLock("a/lock") { _ in }
      try await store.delete("a/1")
      try await store.put("text", for: "a/5")
      let flush = KeyValueCall(namespace: Bytes("default".utf8), arguments: [Bytes("FLUSHDB".utf8)])
      _ = try await cluster[0].replica?.propose(.run([flush]))
      let events = try await watch.collected(3)
      #expect(events.map(\.key) == ["a/1", "a/3", "a/1"] && events.map(\.value) == [1, 3, nil])
      #expect(events.map(\.kind) == [.put, .put, .deleted] && events.map(\.hasMore) == [true, false, false])
      #expect(events[0].version == version && events[1].version == version)
      var rest = store.watch(prefix: "a/", as: Int.self, from: .after(events[2].version)).makeAsyncIterator()
      #expect(try await expectFailure(.wrongType) { try await rest.next() }.key == "a/5")
      #expect(try await rest.next()?.kind == .cleared)
    }
  }

  @Test("a watch of a hash has its latest fields", arguments: StoreFace.allCases)
  func hashes(face: StoreFace) async throws {
    try await withSimulatedStore(face) { store, _ in
      var events = try await store.watch("h", as: [String: String].self).started().makeAsyncIterator()
      let long = String(repeating: "x", count: 65)
      let steps: [(lines: [String], values: [[String: String]?])] = [
        (["HSET h a 1"], [["a": "1"]]), (["HSET h a \(long)"], [["a": long]]),
        (["HSET h b 2", "HDEL h a"], [["b": "2"], ["b": "2"]]), (["HSET h c 3", "DEL h"], [nil]),
        (["HSET h d 4"], [["d": "4"]]),
      ]
      for (lines, values) in steps {
        for line in lines { try await store.run(line) }
        for value in values { #expect(try await events.next()?.value == value, "\(lines)") }
      }
    }
  }

  @Test("current values come first, and a change during the scan comes once", arguments: StoreFace.allCases)
  func currentValues(face: StoreFace) async throws {
    var options = KeyValueStore.Options()
    options.limits.scanKeysMax = 1
    try await withSimulatedStore(face, options: options) { store, _ in
      try await store.apply([.put(1, for: "a"), .put(2, for: "b"), .put(3, for: "c")])
      var events = store.watch(prefix: "", as: Int.self, from: .currentValues).makeAsyncIterator()
      #expect(try await events.next()?.value == 1)
      try await store.put(20, for: "b")
      try await store.put(4, for: "d")
      for value in [3, 20, 4] { #expect(try await events.next()?.value == value) }
      #expect(try await store.watch("c", as: Int.self, from: .currentValues).collected(1).map(\.value) == [3])
    }
  }

  @Test("a reader that falls behind misses nothing, or is told", .long, arguments: StoreFace.allCases)
  func slowReader(face: StoreFace) async throws {
    try await withSimulatedStore(face) { store, _ in
      let first = try await store.put("", for: "k/first")
      var events = store.watch(prefix: "k/", as: String.self, from: .after(first - 1)).makeAsyncIterator()
      #expect(try await events.next()?.key == "k/first")
      // These are more than a subscription holds, and it ends in the middle of a batch.
      let value = String(repeating: "x", count: 200_000)
      let keys = (0..<24).map { "k/\($0)" }
      for start in [0, 8, 16] {
        try await store.apply(keys[start..<(start + 8)].map { .put(value, for: $0) })
      }
      try await store.put("", for: "k/last")
      for key in keys + ["k/last"] { #expect(try await events.next()?.key == key) }
      try await expectFailure(.historyLost) {
        try await store.watch(prefix: "k/", as: String.self, from: .after(5)).collected(1)
      }
    }
  }

  @Test("a store has more watches than one connection may", arguments: StoreFace.allCases)
  func manyWatches(face: StoreFace) async throws {
    try await withSimulatedStore(face) { store, _ in
      let version = try await store.put(1, for: "k")
      var iterators: [KeyValueWatch<Int>.AsyncIterator] = []
      for _ in 0..<70 {
        var events = store.watch("k", as: Int.self, from: .after(version - 1)).makeAsyncIterator()
        #expect(try await events.next()?.value == 1)
        iterators.append(events)
      }
      try await store.put(2, for: "k")
      for var events in iterators { #expect(try await events.next()?.value == 2) }
    }
  }

  @Test("wherever subscriptions break, each change is passed on once", arguments: 0..<20 as Range<UInt64>)
  func resuming(seed: UInt64) {
    var random = RandomSource(seed: seed)
    var changes: [(version: UInt64, hasMore: Bool)] = []
    var version: UInt64 = 1
    for _ in 0..<50 {
      version += 1 + random.next() % 2
      for left in (0...(random.next() % 4)).reversed() { changes.append((version, left > 0)) }
    }
    var position = WatchPosition(from: 1)
    var passed: [Int] = []
    for _ in 0..<1_000 {
      position.resume()
      let sent = changes.indices.filter { changes[$0].version >= position.from }.prefix(
        Int(random.next() % 7))
      for index in sent {
        if position.pass(changes[index].version, hasMore: changes[index].hasMore) { passed.append(index) }
        if !changes[index].hasMore, random.next() % 3 == 0 { position.skip(through: changes[index].version) }
      }
    }
    #expect(passed == Array(changes.indices))
  }
}
