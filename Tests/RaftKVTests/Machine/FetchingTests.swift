import Foundation
import RaftCore
import RaftStore
import RaftTestSupport
import RaftTransport
import Synchronization
import Testing

@testable import RaftKVMachine
@testable import RaftServer

/// A device that remembers which keys were read.
private final class ColdDevice: CachingDevice {
  private let content = MemoryDevice()
  let cached = Mutex(Set<Bytes>())
  /// The keys that the state itself has read from the disk.
  let misses = Mutex([Bytes]())
  let isSlow = Atomic(true)
  /// The action between reading a value and the end of its fetch.
  private let duringLoad: @Sendable () -> Void

  init(duringLoad: @escaping @Sendable () -> Void = {}) { self.duringLoad = duringLoad }

  func get(_ key: Bytes) -> Bytes? {
    if cached.withLock({ $0.insert(key).inserted }) { misses.withLock { $0.append(key) } }
    return content.get(key)
  }

  func peek(_ key: Bytes, _ body: (UnsafeRawBufferPointer) -> Void) -> Bool {
    guard cached.withLock({ $0.contains(key) }) else { return false }
    content.get(key)?.withUnsafeBytes(body)
    return true
  }

  func load(_ key: Bytes, _ body: (UnsafeRawBufferPointer) -> Void) {
    let value = content.get(key)
    duringLoad()
    cached.withLock { _ = $0.insert(key) }
    value?.withUnsafeBytes(body)
  }

  func waits(during read: () -> Void) -> Bool {
    read()
    return isSlow.load(ordering: .relaxed)
  }

  func apply(_ batch: WriteBatch) { content.apply(batch) }
  func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) {
    content.scan(from: lower, to: upper, visit)
  }
  func flush() {}
  func view() -> any OrderedView { content.view() }
}

@Suite("Fetching records ahead", .realTime)
struct FetchingTests {
  private func records(_ count: Int) -> [WantedRecord] {
    (0..<count).map { WantedRecord(Bytes("\($0)".utf8)) }
  }

  @Test(
    "after its fetches, a command finds its records in the cache",
    arguments: [
      "mget a b", "set a 2", "hget h f", "hset h f 1 g 2", "sismember s f", "zscore z f", "lpop l", "rpop l",
    ])
  func forecast(line: String) throws {
    let (device, long) = (ColdDevice(), String(repeating: "x", count: 10_000))
    let state = MachineState(device, generation: 1)
    let cache = try #require(state.cache)
    var log = MachineLog()
    log.machine.keep(in: state)
    log.run([
      "set a 1", "hset h f \(long)", "sadd s f \(long)", "zadd z 1 f 2 \(long)", "rpush l a \(long) b",
    ])
    state.spill()
    device.cached.withLock { $0 = [] }
    device.misses.withLock { $0 = [] }

    let wanted = RecordForecast(KeyValueCommand.run([MachineLog.call(line)])).records
    for record in cache.missing(wanted, above: state) { cache.fetch(record) }
    #expect(cache.missing(wanted, above: state).isEmpty)
    log.run(line)
    let tables = device.misses.withLock { $0 }.map { StoredTable(of: Bytes($0.dropFirst())) }
    #expect(!tables.contains(.values) && !tables.contains(.members))
  }

  @Test("a disk counts as slow after several reads have waited, and until they no longer do")
  func speed() throws {
    let device = ColdDevice()
    let state = MachineState(device, generation: 1)
    let cache = try #require(state.cache)
    // Every second read hits the cache.
    for number in 0..<9 as Range<UInt8> {
      #expect(!cache.isDiskSlow)
      _ = state.get([number / 2])
    }
    #expect(cache.isDiskSlow)
    device.isSlow.store(false, ordering: .relaxed)
    for record in records(64) { cache.fetch(record) }
    #expect(!cache.isDiskSlow)
  }

  @Test("a database lacks a record until it is fetched, and neither changes nor long values are fetched")
  func database() throws {
    let database = try RocksDatabase(
      at: NSTemporaryDirectory() + "/raftnode-test-\(UUID().uuidString)",
      .init(hasLog: false, cacheBytes: 1 << 20, writeBufferBytes: 256 << 10))
    database.leave()
    let state = MachineState(database, generation: 1)
    let cache = try #require(state.cache)
    for number in 0..<10 as Range<UInt8> {
      state.put(Bytes(repeating: 1, count: number == 3 ? 1 << 20 : 8_000), for: [number])
    }
    try state.flush()
    state.put([2], for: [7])
    let wanted = [WantedRecord([3]), WantedRecord([5]), WantedRecord([7])]
    #expect(cache.missing(wanted, above: state).map(\.key) == [[5]])
    cache.fetch(wanted[1])
    #expect(cache.missing(wanted, above: state).isEmpty)
  }

  @Test("threads and records are bounded, a write may overtake a fetch, and stopping waits for the threads")
  func pool() async throws {
    let (gate, loads) = (DispatchSemaphore(value: 0), AsyncStream.makeStream(of: Void.self))
    let device = ColdDevice {
      loads.continuation.yield()
      gate.wait()
      gate.signal()
    }
    let (state, wanted) = (MachineState(device, generation: 1), records(FetchPool.recordsMax + 1))
    let (cache, pool) = (try #require(state.cache), FetchPool(beside: EventLoop()))
    state.put([1], for: wanted[0].key)
    state.spill()
    #expect(pool.add(wanted, to: cache))
    #expect(!pool.add(wanted, to: cache))
    for await _ in loads.stream.prefix(FetchPool.threadsMax) {}
    state.put([2], for: wanted[0].key)
    state.spill()

    await withCheckedContinuation { (idle: CheckedContinuation<Void, Never>) in
      let isStopped = pool.stop { idle.resume() }
      #expect(!isStopped)
      gate.signal()
    }
    let (isStopped, loaded) = (pool.stop {}, device.cached.withLock { $0.count })
    #expect(isStopped && loaded == FetchPool.threadsMax)
    #expect(state.get(wanted[0].key) == [2])
  }
}
