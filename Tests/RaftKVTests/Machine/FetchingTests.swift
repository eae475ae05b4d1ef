import Foundation
import RaftCore
import RaftStore
import RaftTestSupport
import RaftTransport
import Synchronization
import Testing

@testable import RaftKV
@testable import RaftKVMachine
@testable import RaftKVMachineSupport
@testable import RaftReplica
@testable import RaftServer

/// A device that remembers which keys were read.
private final class ColdDevice: CacheableStateDevice {
  private let content = MemoryDevice()
  let cached = Mutex(Set<Bytes>())
  /// The keys that were read from the disk.
  let misses = Mutex([Bytes]())
  let isSlow = Atomic(true)
  /// The action between reading a value and the end of its fetch.
  private let duringLoad: @Sendable () -> Void

  init(duringLoad: @escaping @Sendable () -> Void = {}) { self.duringLoad = duringLoad }

  var cacheShares: (written: Int, records: Int) { (0, 1 << 20) }

  private func touch(_ key: Bytes) {
    if cached.withLock({ $0.insert(key).inserted }) { misses.withLock { $0.append(key) } }
  }

  func get(_ key: Bytes) -> Bytes? {
    touch(key)
    return content.get(key)
  }

  func load(_ key: Bytes, _ body: (UnsafeRawBufferPointer) -> Void) -> Bool {
    let value = get(key)
    duringLoad()
    value?.withUnsafeBytes(body)
    return true
  }

  func source(of read: () -> Void) -> SlowestTierRead {
    let before = misses.withLock { $0.count }
    read()
    guard misses.withLock({ $0.count }) > before else { return .memory }
    return isSlow.load(ordering: .relaxed) ? .slowFile : .quickFile
  }

  func apply(_ batch: WriteBatch) { content.apply(batch) }
  func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) {
    content.scan(from: lower, to: upper) { key, value in
      touch(key)
      return visit(key, value)
    }
  }
  func flush() {}
  func view() -> any OrderedView { self }
}

extension StateCachePrefetcher {
  /// Fetches the missing records, and all that they lead to. Returns the number of fetches.
  @discardableResult
  fileprivate func fetchAll(_ wanted: [PrefetchRequest]) -> Int {
    missing(wanted, above: nil).reduce(0) { count, record in
      let fetched = fetch(record)
      keep(fetched)
      return count + 1 + fetchAll(fetched.further)
    }
  }
}

@Suite("Fetching records ahead", .realTime)
struct FetchingTests {
  private func records(_ count: Int) -> [PrefetchRequest] {
    (0..<count).map { PrefetchRequest(Bytes("\($0)".utf8)) }
  }

  /// Returns a machine whose data is only on a device, with an empty cache.
  private func coldMachine(on device: ColdDevice) -> (MachineLog, MachineState) {
    let (state, long) = (MachineState(device, generation: 1), String(repeating: "x", count: 10_000))
    var log = MachineLog()
    log.machine.keep(in: state)
    log.run([
      "set a 1", "hset h f \(long) e 1",
      "zadd many " + (0..<900).map { "\($0) m\($0)" }.joined(separator: " "), "setrange whole 100000 x",
      "sadd s f \(long)", "zadd z 1 f 2 \(long)", "rpush l a \(long) b",
      "xadd x 1-1 f v", "xadd x 2-1 f v", "setbit bits 800000 1", "setbit bits 1 1",
      "bf.reserve bloom 0.01 50000",
      "bf.add bloom e",
    ])
    state.spill()
    device.cached.withLock { $0 = [] }
    return (log, state)
  }

  @Test(
    "after its fetches, a command finds its records in the cache", .tags(.slow),
    arguments: [
      "mget a b", "set a 2", "hget h f", "hset h f 1 g 2", "sismember s f", "zscore z f", "lpop l", "rpop l",
      "hgetall h", "lrange l 0 -1", "zrange z 0 -1", "zrank z f", "zrem z f", "xrange x - +",
      "xread streams x 1-1",
      "xdel x 1-1", "get bits", "setbit bits 400000 1", "setrange bits 5000 x", "append bits x",
      "bf.exists bloom e", "xdelex x ids 1 1-1", "bf.card bloom", "zrank many m5", "zincrby many 300 m7",
      "get whole",
    ])
  func forecast(line: String) throws {
    let device = ColdDevice()
    var (log, state) = coldMachine(on: device)
    try #require(state.cache).fetchAll(
      RecordPrefetchPlan(KeyValueCommand.run([MachineLog.call(line)])).records)
    device.misses.withLock { $0 = [] }
    log.run(line)
    let tables = device.misses.withLock { $0 }.map { StoredTable(of: Bytes($0.dropFirst())) }
    #expect(!tables.contains(.values) && !tables.contains(.members))
  }

  @Test("a read that stays in the cache is rarely rehearsed")
  func hotRehearsal() throws {
    let cache = try #require(coldMachine(on: ColdDevice()).1.cache)
    let wanted = RecordPrefetchPlan(KeyValueQuery.run([MachineLog.call("zrange z 0 0")])).records
    let counts = (0..<80).map { _ in cache.fetchAll(wanted) }
    #expect(counts[0] == 2 && counts.suffix(60).reduce(0, +) == 4)
  }

  @Test("keys that expire together are fetched together")
  func expiry() {
    var (log, state) = coldMachine(on: ColdDevice())
    log.run((0..<5).map { "set e\($0) v ex 100" })
    state.spill()
    var counts: [Int] = []
    state.fetcher = { records, _ in counts.append(records.count) }
    var keyspace = Keyspace(backend: NodeBackend(in: state), time: 1 << 60)
    #expect(keyspace.reclaimExpired(limit: 10) == 5)
    #expect(counts == [5])
  }

  @Test("a client's reads start in order, whichever fetch ends first")
  func order() {
    let held = DiskBoundReadQueue()
    var started: [Int] = []
    let releases = (0..<3).map { number in held.add { started.append(number) } }
    releases[1]()
    #expect(started.isEmpty)
    releases[0]()
    #expect(started == [0, 1])
    releases[2]()
    #expect(started == [0, 1, 2] && held.isEmpty)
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
    cache.fetchAll(records(64))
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
    let wanted = [PrefetchRequest([3]), PrefetchRequest([5]), PrefetchRequest([7])]
    #expect(cache.missing(wanted, above: state).map(\.key) == [[5]])
    cache.keep(cache.fetch(wanted[1]))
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
    let (state, wanted) = (MachineState(device, generation: 1), records(PrefetchThreadPool.recordsMax + 1))
    let (cache, pool) = (try #require(state.cache), PrefetchThreadPool(beside: EventLoop()))
    state.put([1], for: wanted[0].key)
    state.spill()
    #expect(pool.add(wanted, to: cache))
    #expect(!pool.add(wanted, to: cache))
    for await _ in loads.stream.prefix(PrefetchThreadPool.threadsMax) {}
    state.put([2], for: wanted[0].key)
    state.spill()

    await withCheckedContinuation { (idle: CheckedContinuation<Void, Never>) in
      let isStopped = pool.stop { idle.resume() }
      #expect(!isStopped)
      gate.signal()
    }
    let (isStopped, loaded) = (pool.stop {}, device.cached.withLock { $0.count })
    #expect(isStopped && loaded == PrefetchThreadPool.threadsMax)
    #expect(state.get(wanted[0].key) == [2])
  }
}
