import Foundation
import RaftCore
import RaftStateMachine
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport
@testable import RaftStore

extension MachineLog {
  /// Creates a cache whose searches take short steps, so that a few hundred keys need many of them.
  fileprivate init(cache policy: EvictionPolicy, inDatabase: Bool = false, patience: Int = 64) {
    self.init()
    if inDatabase { machine.keep(in: MachineState(MemoryDevice(), generation: 1)) }
    machine.victims = EvictionKeyChooser(visits: 64...64, patience: patience)
    set(.evictionPolicy, policy.rawValue)
  }

  fileprivate func ask(_ lines: [String]) { _ = machine.read(.run(lines.map(Self.call))) }

  /// Evicts a part of the data, and returns the prefixes of the victims.
  fileprivate mutating func evictedPrefixes(percent: Int) -> Set<String> {
    evict(below: machine.dataBytes * (100 - percent) / 100)
    let keys = events.filter { $0.command == EvictionBatch.eventName }.map(\.key)
    return Set(keys.map { String(decoding: $0.prefix { $0 != UInt8(ascii: ":") }, as: UTF8.self) })
  }
}

@Suite("Choosing the keys to evict")
struct VictimChoiceTests {
  @Test(
    "keys that were read at any node stay, whatever their names", arguments: ["active", "used"],
    [false, true])
  func names(prefix: String, inDatabase: Bool) {
    var nodes = (0..<2).map { _ in MachineLog(cache: .allKeysLRU, inDatabase: inDatabase) }
    for node in nodes.indices {
      for name in [prefix, "old"] { nodes[node].run((0..<300).map { "SET \(name):\($0) v" }) }
    }
    nodes[0].ask((0..<300).map { "GET \(prefix):\($0)" })
    nodes[1].apply(.run([InternalOperationCall.used(nodes[0].machine.use.takeReads {}).call]))
    let evicted = nodes.indices.map { nodes[$0].evictedPrefixes(percent: 30) }
    #expect(evicted == [["old"], ["old"]])
  }

  @Test("keys in use stay in a database whose older half exceeds a pool", arguments: [(300, 100), (83, 45)])
  func largeDatabase(active: Int, old: Int) {
    var log = MachineLog(cache: .allKeysLRU, inDatabase: true)
    let value = Bytes(repeating: 0, count: 1 << 20)
    // All keys share the memory of their record.
    for (prefix, count, version) in [("active", active, 90), ("old", old, 10)] {
      let record = StoredValue(kind: .string, payload: value, version: UInt64(version)).encoded
      for number in 0..<count {
        let stored = KeyLayout.storedKey(
          namespace: MachineLog.namespace, key: Bytes("\(prefix):\(number)".utf8))
        log.machine.keyspace.backend.put(record, for: stored)
        log.machine.keyspace.counts.count(restored: stored, record)
      }
    }
    log.machine.victims = EvictionKeyChooser()
    log.revision = 100
    log.apply(.tick)
    let evicted = log.evictedPrefixes(percent: 20)
    #expect(evicted == ["old"])
  }

  @Test(
    "a sample finds the old keys, or leaves them to the next lap",
    arguments: [EvictionPolicy.allKeysLRU, .volatileLRU])
  func sample(policy: EvictionPolicy) throws {
    let database = try RocksDatabase(
      at: NSTemporaryDirectory() + "/raftnode-test-\(UUID().uuidString)",
      .init(hasLog: false, cacheBytes: 1 << 20, writeBufferBytes: 256 << 10))
    database.leave()
    var log = MachineLog()
    let state = MachineState(database, generation: 1)
    log.machine.keep(in: state)
    log.machine.victims = EvictionKeyChooser(visits: 64...64, sampledFrom: 1)
    log.set(.evictionPolicy, policy.rawValue)
    // No key of the sample has an expiry.
    log.run((1...600).map { "SET old:\(1_000 + $0) v" + ($0 % 17 == 0 ? "" : " EX 9") })
    log.run((1...340).map { "SET active:\($0) v" })
    try state.flush()
    let evicted = log.evictedPrefixes(percent: 30)
    #expect(evicted == ["old"])
  }

  @Test("in a large database, victims of a similar age go in the order of their keys")
  func neighbours() {
    var log = MachineLog(cache: .allKeysLRU, inDatabase: true)
    log.machine.victims = EvictionKeyChooser(sampledFrom: 1)
    for number in (100..<400).reversed() { log.run(["SET \(number) v"]) }
    let machine = log.machine
    let choice = machine.victims.choose(
      freeing: 1 << 20, below: 1, by: EvictionRanking(.allKeysLRU, KeyAccessTable()), in: machine.keyspace)
    guard case .victims(let victims) = choice else {
      Issue.record("no victims")
      return
    }
    #expect(
      victims.map { Int(String(decoding: $0.key, as: UTF8.self)) } == Array(300..<400) + Array(250..<300))
  }

  @Test(
    "each lap through a full database finds half of the keys that may go",
    arguments: [EvictionPolicy.allKeysLRU, .volatileLRU])
  func laps(policy: EvictionPolicy) throws {
    var log = MachineLog(cache: policy, inDatabase: true)
    var (sweep, ranking) = (EvictionCandidateScan(policy), EvictionRanking(policy, KeyAccessTable()))
    if policy.isVolatile { log.run((0..<300).map { "SET lasting:\($0) v" }) }
    var (visits, oldest) = (Int.max, 0)
    for number in 0..<200 { log.run(["SET \(number) v EX 9999"]) }
    for lap in 0..<5 {
      let pool = sweep.step(visits: &visits, wanted: 1, isHurried: false, &ranking, in: log.machine.keyspace)
      guard lap > 0 else { continue }
      let count = try #require(pool?.count)
      #expect((99...101).contains(count))
      for number in oldest..<oldest + count { log.run(["DEL \(number)", "SET \(number + 200) v EX 9999"]) }
      oldest += count
    }
  }

  @Test("in a large database, a random policy spreads even a small eviction")
  func spread() {
    var log = MachineLog(cache: .allKeysRandom, inDatabase: true)
    log.machine.victims = EvictionKeyChooser(sampledFrom: 1)
    for name in ["a", "b", "c"] { log.run((0..<300).map { "SET \(name):\($0) v" }) }
    let evicted = log.evictedPrefixes(percent: 10)
    #expect(evicted == ["a", "b", "c"])
  }

  @Test("a search fails if a damaged block hides many keys from it", arguments: [0, Int.max])
  func damage(sampledFrom: Int) throws {
    let folder = URL.temporaryDirectory.appending(path: "raftnode-test-\(UUID().uuidString)")
    let database = try RocksDatabase(
      at: folder.path, .init(hasLog: false, cacheBytes: 1 << 20, writeBufferBytes: 256 << 10))
    database.leave()
    var (log, random) = (MachineLog(), RandomSource(seed: 1))
    let state = MachineState(database, generation: 1)
    log.machine.keep(in: state)
    log.set(.evictionPolicy, EvictionPolicy.allKeysLRU.rawValue)
    log.machine.victims = EvictionKeyChooser(sampledFrom: sampledFrom)
    let noise: Bytes = (0..<8_000).map { _ in random.next() }.withUnsafeBytes { Bytes($0) }
    for half in UInt8(0)...1 {
      for byte in UInt8(0)..<100 {
        log.apply(
          .run([
            KeyValueCall(
              namespace: MachineLog.namespace, arguments: [Bytes("SET".utf8), [byte, half], noise])
          ]))
      }
      try state.flush()
    }
    database.compactor.files.compact(nil)
    let names = try FileManager.default.contentsOfDirectory(atPath: folder.path).filter {
      $0.hasSuffix(".sst")
    }
    // RocksDB 7.8 loses an error in the first block of a level's second file.
    let file = try FileHandle(forUpdating: URL(filePath: "\(folder.path)/\(try #require(names.max()))"))
    try file.write(contentsOf: Data("damage".utf8))
    try file.close()
    log.evict(below: log.machine.dataBytes - 1)
    #expect(state.failure != nil)
  }

  @Test("the node that has chosen the victims evicts the same as others", arguments: [false, true])
  func changedVictims(flushesAgain: Bool) throws {
    var nodes = (0..<2).map { _ in MachineLog(cache: .allKeysLRU, inDatabase: true) }
    let state = try #require(nodes[0].machine.keyspace.backend.store.state)
    let first = [
      "SET a v EX 9", "SET b v", "SET c v", "XADD d 1 f v", "HSET e f v", "HEXPIRE e 9 FIELDS 1 f",
    ]
    for node in nodes.indices { nodes[node].run(first) }
    try state.flush()
    let eviction = try #require(nodes[0].eviction(below: 1))
    for node in nodes.indices { nodes[node].run(["SET b new", "DEL c"]) }
    if flushesAgain { try state.flush() }
    for node in nodes.indices { nodes[node].apply(eviction) }
    #expect(nodes[0].snapshot == nodes[1].snapshot)
    #expect(nodes[0].run(["GET b", "EXISTS a"]) == [.bulk("new"), .integer(0)])
  }

  @Test("fresh locks outlast old pages, also among many keys without expiry", arguments: [0, 2_000])
  func locks(lasting: Int) {
    var log = MachineLog(cache: .volatileLRU)
    log.run((0..<lasting).map { "SET lasting:\($0) v" })
    for page in 0..<20 { log.run("SET page:\(page) \(String(repeating: "v", count: 2_000)) EX 3600") }
    log.run((0..<300).map { "SET lock:\($0) me NX EX 30" })
    let evicted = log.evictedPrefixes(percent: 10)
    #expect(evicted == ["page"])
  }

  @Test("every command that uses a key saves it, and one that inspects it doesn't")
  func commands() {
    let cases: [(make: String, use: String, stays: Bool)] = [
      ("XGROUP CREATE k g 0 MKSTREAM", "XREADGROUP GROUP g c STREAMS k >", true),
      ("RPUSH k 1", "SORT k", true),
      ("SET k v", "SET k w NX", true), ("SADD k 1", "SADD k 1", true), ("SET k v", "COPY k other", true),
      ("SET k v", "EVAL return_redis.call('get','k') 0", true), ("SET k v", "TOUCH k", true),
      ("SET k v", "SORT names ALPHA GET *", true), ("SET k v", "BITCOUNT k", true),
      ("SET k v", "EXISTS k", false), ("SET k v", "TTL k", false), ("SET k v", "SCAN 0 MATCH k", false),
    ]
    for (make, use, stays) in cases {
      var log = MachineLog(cache: .allKeysLRU)
      log.run(make)
      log.run(["RPUSH names k"] + (0..<40).map { "SET old:\($0) v" })
      if MachineLog.call(use).isRead { log.ask([use]) } else { log.run(use) }
      let isEvicted = log.evictedPrefixes(percent: 20).contains("k")
      #expect(isEvicted != stays, "\(use)")
    }
  }

  @Test("a key that is read after it has become a candidate stays")
  func readLater() {
    var log = MachineLog(cache: .allKeysLRU)
    for name in ["read", "old"] { log.run((0..<50).map { "SET \(name):\($0) v" }) }
    _ = log.eviction(below: log.machine.dataBytes - 1)
    log.ask((0..<50).map { "GET read:\($0)" })
    let evicted = log.evictedPrefixes(percent: 20)
    #expect(evicted == ["old"])
  }

  @Test(
    "hashes whose fields expire are passed in short steps, and only once",
    arguments: [EvictionPolicy.volatileLRU, .volatileTTL, .volatileRandom])
  func expiringFields(policy: EvictionPolicy) {
    var log = MachineLog(cache: policy)
    log.run((0..<100).flatMap { ["HSET h:\($0) a 1", "HEXPIRE h:\($0) 100 FIELDS 1 a"] })
    var replies = [log.machine.eviction(below: 1)]
    log.evict(below: 1)
    log.run("HEXPIRE h:1 50 FIELDS 1 a")
    replies.append(log.machine.eviction(below: 1))
    log.run(["EXPIRE h:7 1000"])
    log.evict(below: 1)
    replies.append(log.run("DBSIZE"))
    #expect(replies == [InternalOperationCall.undecided, .null, .integer(99)])
  }

  @Test("a long search settles for the best keys nearby only if writes outrun it", arguments: [0, 50])
  func hurry(written: Int) {
    var log = MachineLog(cache: .allKeysLRU, patience: 1)
    log.run((0..<500).map { "SET old:\($0) v" })
    let limit = log.machine.dataBytes / 2
    _ = log.machine.eviction(below: limit)
    log.run((0..<written).map { "SET young:\($0) v" })
    let goesOn = log.machine.eviction(below: limit) == InternalOperationCall.undecided
    #expect(goesOn == (written == 0))
  }

  @Test("a search ends although every key is used again during each lap")
  func allInUse() {
    var log = MachineLog(cache: .volatileLRU, patience: 1_000)
    log.run((0..<30).flatMap { ["HSET h:\($0) a 1", "HEXPIRE h:\($0) 100 FIELDS 1 a"] })
    let isDecided = (0..<100).contains { _ in
      log.run("SET hot v EX 1000")
      return log.machine.eviction(below: log.machine.dataBytes - 1) != InternalOperationCall.undecided
    }
    #expect(isDecided)
  }

  @Test("a full table of uses forgets the oldest ones")
  func forgetting() {
    var (recency, random) = (KeyAccessTable(slotsMax: 256), RandomSource(seed: 1))
    let digests = (0..<2_000).map { _ in random.next() }
    for (time, digest) in digests.enumerated() { recency.note(digest, at: UInt64(time + 1)) }
    let known = digests.indices.filter { recency.lastUse(of: digests[$0]) == UInt64($0 + 1) }
    let isRight = known.count == 256 && known.suffix(100).elementsEqual(1_900..<2_000)
    #expect(isRight)
  }

  @Test("only queries leave something to report")
  func reports() {
    var log = MachineLog(cache: .allKeysLRU)
    log.run(["SET a 1", "SET b 1", "GET a"])
    _ = log.eviction(below: 1)
    log.ask(["GET b", "GET b", "GET absent"])
    let counts = (0..<2).map { _ in log.machine.use.takeReads {}.count }
    #expect(counts == [1, 0])
  }
}
