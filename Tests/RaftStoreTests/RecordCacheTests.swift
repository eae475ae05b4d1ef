import Foundation
import RaftCore
import Testing

@testable import RaftStore

@Suite("The cache of records")
struct RecordCacheTests {
  private func key(_ number: Int) -> Bytes { [UInt8(number >> 8), UInt8(number & 255)] }

  /// Returns nil if the cache doesn't know the key.
  private func known(_ number: Int, in cache: RecordCache) -> Bytes?? {
    var value: Bytes?
    let isFound = BorrowedStateKey.KeyOwnerPrefix.machine.withKey(key(number)) {
      cache.lendValue(of: $0) { value = Bytes($0) }
    }
    return isFound.map { _ in value }
  }

  private func add(_ value: Bytes?, _ number: Int, to cache: RecordCache, asOf edition: Int) {
    BorrowedStateKey.KeyOwnerPrefix.machine.withKey(key(number)) {
      cache.add(value.map { BorrowedKeyOrValue($0) }, for: $0, asOf: edition)
    }
  }

  @Test(
    "it agrees with its device through writes, removed ranges and late fetches",
    arguments: [16 << 10, 8 << 20])
  func agreement(bytesMax: Int) {
    let cache = RecordCache(bytesMax: bytesMax)
    var device = [Bytes?](repeating: nil, count: 100)
    var (seed, hits) = (1 as UInt64, 0)
    func draw(_ end: Int) -> Int {
      seed = seed &* 6_364_136_223_846_793_005 &+ 1
      return Int(seed >> 33) % end
    }
    for round in 0..<1_000 {
      let (former, edition) = (device, cache.edition)
      var changes = UnflushedStateChanges()
      if draw(2) == 0 {
        let (first, owner) = (draw(90), BorrowedStateKey.KeyOwnerPrefix.machine)
        changes.remove(from: owner.stored(key(first)), to: owner.stored(key(first + 10)))
        for number in first..<first + 10 { device[number] = nil }
      }
      for _ in 0..<10 {
        let number = draw(100)
        let value =
          draw(8) == 0 ? nil : Bytes(repeating: UInt8(round & 255), count: [0, 9, 300, 1_100][draw(4)])
        device[number] = value
        BorrowedStateKey.KeyOwnerPrefix.machine.withKey(key(number)) {
          changes.set(value.map { BorrowedKeyOrValue($0) }, for: $0)
        }
      }
      cache.didWrite(changes)
      for _ in 0..<10 {
        let (late, timely, read) = (draw(100), draw(100), draw(100))
        add(former[late], late, to: cache, asOf: edition)
        add(device[timely], timely, to: cache, asOf: cache.edition)
        guard let value = known(read, in: cache) else { continue }
        if round % 8 == 0 {
          BorrowedStateKey.KeyOwnerPrefix.machine.withKey(key(read), cache.forget)
          #expect(known(read, in: cache) == nil)
        }
        hits += 1
        #expect(value == device[read])
      }
    }
    #expect(hits > 2_000)
  }

  @Test("a new record takes the memory of the one that makes room for it")
  func reuse() {
    var shard = RecordCacheShard(bytesMax: 100_000)
    let waste = (0..<1_000).map { number in
      let value = BorrowedKeyOrValue(Bytes(repeating: 1, count: 333))
      BorrowedStateKey.KeyOwnerPrefix.machine.withKey(key(number)) { shard.add(value, for: $0) }
      return shard.wastedBytes
    }
    #expect(waste.max() == 0)
  }

  @Test("a full cache keeps the newest records and those in use")
  func eviction() {
    let cache = RecordCache(bytesMax: 100_000)
    for number in 0..<3_000 {
      add(Bytes(repeating: 1, count: 333), number, to: cache, asOf: 0)
      #expect(known(0, in: cache) != nil)
    }
    let kept = (0..<3_000).filter { known($0, in: cache) != nil }
    #expect(kept.count == 200 && kept.suffix(150) == Array(2_850..<3_000))
  }

  @Test("written records stay in memory beyond the write buffer, and read ones return to it")
  func filling() throws {
    let database = try RocksDatabase(
      at: NSTemporaryDirectory() + "/raftnode-test-\(UUID().uuidString)",
      .init(hasLog: false, cacheBytes: 64 << 20, writeBufferBytes: 64 << 10))
    database.leave()
    let (state, wanted) = (MachineState(database, generation: 1), (0..<400).map { PrefetchRequest(key($0)) })
    for number in 0..<400 {
      state.put(Bytes(repeating: 1, count: 900), for: key(number))
      guard number % 100 == 99 else { continue }
      try state.flush(state.seal())
      state.didFlush()
    }
    #expect(state.cache?.missing(wanted, above: state).count == 0)
    let restarted = MachineState(database, generation: 1)
    #expect(restarted.get(key(7))?.count == 900)
    #expect(restarted.cache?.missing(wanted, above: restarted).count == 399)
  }
}
