import RaftCore
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

extension MachineLog {
  fileprivate mutating func read(_ keys: [String]) {
    let digests = keys.map { KeyAccessTable.digest(namespace: Self.namespace, key: Bytes($0.utf8)) }
    apply(.run([InternalOperationCall.used(digests).call]))
  }

  /// Creates a cache with the keys k0 to k99, in that order. The odd ones expire, later ones sooner.
  fileprivate init(_ policy: EvictionPolicy) {
    self.init()
    set(.evictionPolicy, policy.rawValue)
    for number in 0..<100 { run("SET k\(number) v" + (number % 2 == 1 ? " EX \(1_000 - number)" : "")) }
  }

  fileprivate var evicted: [Int] {
    events.filter { $0.command == EvictionBatch.eventName }.compactMap {
      Int(String(decoding: $0.key.dropFirst(), as: UTF8.self))
    }
  }
}

@Suite("Evicting keys")
struct EvictionTests {
  @Test("each policy chooses its keys, and stops at the limit", arguments: EvictionPolicy.allCases)
  func policies(_ policy: EvictionPolicy) {
    var log = MachineLog(policy)
    let limit = log.machine.dataBytes * 8 / 10
    log.evict(below: limit)
    let evicted = log.evicted
    #expect(policy == .noEviction || (limit * 9 / 10...limit).contains(log.machine.dataBytes))
    #expect(log.machine.keyspace.figures.evicted == UInt64(evicted.count))
    switch policy {
    case .noEviction: #expect(evicted == [])
    case .allKeysLRU, .allKeysLFU: #expect(evicted == Array(evicted.indices))
    case .volatileLRU, .volatileLFU: #expect(evicted == evicted.indices.map { 2 * $0 + 1 })
    case .volatileTTL: #expect(evicted == evicted.indices.map { 99 - 2 * $0 })
    case .allKeysRandom: #expect(evicted != evicted.sorted() && Set(evicted.map { $0 % 2 }) == [0, 1])
    case .volatileRandom: #expect(evicted != evicted.sorted() && Set(evicted.map { $0 % 2 }) == [1])
    }
    log.evict(below: 1)
    #expect(log.run("DBSIZE") == .integer(policy == .noEviction ? 100 : policy.isVolatile ? 50 : 0))
  }

  @Test("a hash isn't volatile because one of its fields expires")
  func expiringFields() {
    var log = MachineLog(.volatileTTL)
    log.run(["HSET h a 1 b 2", "HEXPIRE h 100 FIELDS 1 a"])
    log.evict(below: 1)
    #expect(log.run("HLEN h") == .integer(2))
  }

  @Test("a key that is written while its eviction is on its way stays")
  func writtenAgain() throws {
    var log = MachineLog(.allKeysLRU)
    let eviction = try #require(log.eviction(below: log.machine.dataBytes - 1))
    log.run("SET k0 new")
    log.apply(eviction)
    #expect(log.run("GET k0") == .bulk("new"))
  }

  @Test("a key that was read at another node stays")
  func readElsewhere() {
    var log = MachineLog(.allKeysLRU)
    log.read(["k0"])
    log.evict(below: log.machine.dataBytes / 2)
    #expect(log.evicted.first == 1 && !log.evicted.contains(0))
  }

  @Test("two nodes that see the same excess evict it once")
  func twoNodes() throws {
    var log = MachineLog(.allKeysLRU)
    let first = try #require(log.eviction(below: log.machine.dataBytes - 1))
    log.read(["k0", "k1", "k2"])
    let second = try #require(log.eviction(below: log.machine.dataBytes - 1))
    #expect(log.apply(first) == .done)
    let evicted = log.evicted
    #expect(log.apply(second) == .changed)
    #expect(log.evicted == evicted)
  }

  @Test("the expiry of a long key counts as freed", arguments: [(7, 16), (8, 10)])
  func longKeys(level: Int, evicted: Int) {
    var log = MachineLog()
    log.level = UInt8(level)
    let victims = (10..<30).map { number in
      let key = String(repeating: "k", count: 198) + "\(number)"
      log.run("SET \(key) v EX 100")
      return WatchedKey(namespace: MachineLog.namespace, key: Bytes(key.utf8), version: log.revision)
    }
    let eviction = EvictionBatch(revision: log.revision, bytes: 4_400, victims: victims)
    log.apply(.run([InternalOperationCall.evict(eviction).call]))
    #expect(log.run("DBSIZE") == .integer(Int64(20 - evicted)))
  }

  @Test("the members of an evicted hash count as freed")
  func hugeHash() {
    var log = MachineLog()
    log.set(.evictionPolicy, EvictionPolicy.allKeysLRU.rawValue)
    log.run("HSET huge " + (0..<5_000).map { "f\($0) v" }.joined(separator: " "))
    for number in 0..<100 { log.run("SET k\(number) v") }
    log.evict(below: log.machine.dataBytes / 2)
    #expect(log.run(["EXISTS huge", "DBSIZE"]) == [.integer(0), .integer(100)])
  }

  @Test("under a Zipf workload, the hit rate is within three points of an exact LRU cache with as many keys")
  func hitRate() {
    var random = RandomSource(seed: 1)
    var log = MachineLog()
    log.set(.evictionPolicy, EvictionPolicy.allKeysLRU.rawValue)
    let limit = 29_000
    var (hits, exactHits, recent) = (0, 0, [Int]())
    for _ in 0..<40 {
      var read: [String] = []
      for _ in 0..<100 {
        // A uniform exponent makes the frequency of a rank about inversely proportional to it.
        let base = 1 << Int.random(in: 0..<14, using: &random)
        let number = base + Int.random(in: 0..<base, using: &random)
        if let place = recent.lastIndex(of: number) {
          exactHits += 1
          recent.remove(at: place)
        }
        recent.append(number)
        if log.run("SETNX k\(number) v") == .integer(0) { hits += 1 }
        read.append("k\(number)")
      }
      log.read(read)
      log.evict(below: limit)
      recent = recent.suffix(log.machine.keyspace.figures.keys)
    }
    #expect(log.machine.keyspace.figures.evicted > 500)
    #expect(exactHits - hits < 120, "\(hits) and \(exactHits) of 4,000")
  }

  @Test("a full node runs functions like scripts")
  func functionsWhileFull() throws {
    var log = MachineLog()
    let function = "redis.register_function('f', function(keys, args) return redis.call(unpack(args)) end)"
    let load = ["FUNCTION", "LOAD", "#!lua name=l\n" + function].map { Bytes($0.utf8) }
    log.apply(
      .run([KeyValueCall(namespace: MachineLog.namespace, arguments: load), MachineLog.call("SET a 1")]))
    func run(_ words: String) throws -> String {
      "\(log.apply(try #require(KeyValueCommand.run([MachineLog.call("FCALL f 0 \(words)")]).whileFull)))"
    }
    #expect(try run("SET b 1").contains("OOM command"))
    #expect(try run("DEL a b").contains("integer(1)"))
  }

  @Test("a full node runs scripts until their first write would add data")
  func scriptsWhileFull() throws {
    var log = MachineLog()
    log.run(["SET lock me", "RPUSH jobs a"])
    func run(_ script: String) throws -> String {
      "\(log.apply(try #require(KeyValueCommand.run([MachineLog.call("EVAL \(script) 0")]).whileFull)))"
    }
    #expect(
      try run("if_redis.call('get','lock')=='me'_then_return_redis.call('del','lock')_end").contains(
        "integer(1)"))
    #expect(try run("redis.call('get','a')_redis.call('set','a',1)").contains("OOM command"))
    #expect(try run("#!lua\nreturn_redis.call('del','jobs')").contains("OOM command"))
    #expect(try run("return_redis.call('rpush','taken',redis.call('lpop','jobs'))").contains("integer(1)"))
    #expect(try run("#!lua_flags=allow-oom\nreturn_redis.call('incr','n')").contains("integer(1)"))
    #expect(
      log.run(["EXISTS a lock jobs", "EVAL return_redis.call('incr','a') 0"]) == [.integer(0), .integer(1)])
    #expect(
      KeyValueCommand.run([MachineLog.call("EVAL return 0"), MachineLog.call("SET a 1")]).whileFull == nil)
  }
}
