import RaftCore
import RaftKVModel
import RaftStateMachine
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

extension MachineLog {
  /// Creates a log with the keys k0 to k199 in each of the namespaces 1, 2 and 3. The odd ones expire, later ones sooner.
  fileprivate init(inDatabase: Bool) {
    self.init()
    if inDatabase { machine.keep(in: MachineState(MemoryDevice(), generation: 1)) }
    machine.victims = EvictionKeyChooser(visits: 64...64)
    for number in 0..<200 {
      run((1...3).map { "@\($0) SET k\(number) v" + (number % 2 == 1 ? " EX \(1_000 - number)" : "") })
    }
  }

  fileprivate var keyCounts: [Int] { (1...3).map { machine.keyspace.count(namespace: Bytes("\($0)".utf8)) } }

  fileprivate var evicted: [Int] {
    events.filter { $0.command == EvictionBatch.eventName }.compactMap {
      Int(String(decoding: $0.key.dropFirst(), as: UTF8.self))
    }
  }
}

@Suite("Evicting keys among namespaces")
struct NamespaceEvictionTests {
  @Test(
    "a full namespace evicts its own keys by its own policy, down to its limit", .tags(.slow),
    arguments: EvictionPolicy.allCases.dropFirst(), [false, true])
  func ownLimit(policy: EvictionPolicy, inDatabase: Bool) throws {
    var log = MachineLog(inDatabase: inDatabase)
    log.configure("2", "maxmemory-policy=\(policy.name)")
    let limit = try #require(log.record("2")).usage.bytes * 8 / 10
    log.configure("2", "maxmemory=\(limit)")
    log.evictFromNamespaces()
    let (evicted, bytes) = (log.evicted, try #require(log.record("2")).usage.bytes)
    #expect((limit * 97 / 100...limit).contains(bytes))
    #expect(log.keyCounts == [200, 200 - evicted.count, 200])
    #expect(log.machine.keyspace.figures.activity[Bytes("2".utf8)].evicted == UInt64(evicted.count))
    #expect(!policy.isVolatile || evicted.allSatisfy { $0 % 2 == 1 })
    if policy.followsUse { #expect(evicted == evicted.sorted() && evicted[0] < 2) }
    if policy == .volatileTTL { #expect(evicted == evicted.indices.map { 199 - 2 * $0 }) }
    try NamespaceRecount.check(log.machine)
  }

  @Test(
    "the cluster's limit takes from each namespace only what its own policy allows", .tags(.slow),
    arguments: EvictionPolicy.allCases, [false, true])
  func clusterLimit(policy: EvictionPolicy, inDatabase: Bool) {
    var log = MachineLog(inDatabase: inDatabase)
    log.set(.evictionPolicy, policy.rawValue)
    log.configure("1", "maxmemory-policy=noeviction")
    log.configure("2", "maxmemory-policy=volatile-ttl")
    log.evict(below: 1)
    #expect(log.keyCounts == [200, 100, policy == .noEviction ? 200 : policy.isVolatile ? 100 : 0])
  }

  @Test("the largest evictable part gives way to the cluster's limit")
  func largest() {
    var log = MachineLog(inDatabase: false)
    log.configure("1", "maxmemory-policy=allkeys-lru")
    log.configure("2", "maxmemory-policy=allkeys-lru")
    log.run((200..<600).map { "@2 SET k\($0) v" })
    log.evict(below: log.machine.dataBytes * 9 / 10)
    #expect(log.keyCounts[0] == 200 && log.keyCounts[1] < 600 && log.keyCounts[2] == 200)
  }

  @Test(
    "a choice that is on its way heeds what has changed since",
    arguments: ["maxmemory-policy=noeviction", "maxmemory-policy=", "maxmemory=1gb", "maxmemory="])
  func lateChoice(change: String) throws {
    var log = MachineLog(inDatabase: false)
    log.machine.victims = EvictionKeyChooser()
    log.configure("2", "maxmemory=100 maxmemory-policy=allkeys-lru")
    guard case .bulk(let word) = log.machine.namespaceEviction() else {
      Issue.record("no victims")
      return
    }
    let ofCluster = try #require(log.eviction(below: 1))
    log.configure("2", change)
    log.apply(.run([KeyValueCall(namespace: [], arguments: [word])]))
    log.apply(ofCluster)
    #expect(log.keyCounts == [200, 200, 200])
  }

  @Test("a volatile namespace rejects writes once nothing with an expiry is left")
  func exhausted() {
    var log = MachineLog(inDatabase: false)
    log.configure("2", "maxmemory=100 maxmemory-policy=volatile-lru")
    #expect(log.run("@2 SET new v") == .ok)
    log.evictFromNamespaces()
    #expect(log.keyCounts == [200, 101, 200] && "\(log.run("@2 SET newer v"))".contains("OOM"))
  }

  @Test("the members of a large victim make room before further keys go, whatever others have deleted")
  func largeVictim() throws {
    var log = MachineLog()
    let padding = String(repeating: "m", count: 3_000)
    for name in ["1", "2"] { log.run((0..<400).map { "@\(name) HSET big \($0) \(padding)" }) }
    log.run((0..<100).map { "@2 SET k\($0) v" })
    log.configure("1", "maxmemory=1gb")
    log.configure("2", "maxmemory=100000 maxmemory-policy=allkeys-lru")
    log.run((0..<300).map { "@1 XADD s\($0) * f v" })
    for key in (0..<300).map({ "s\($0)" }) + ["big"] {
      log.apply(.delete(namespace: [0x31], key: Bytes(key.utf8)))
    }
    log.evictFromNamespaces()
    #expect(log.keyCounts == [0, 100, 0])
    #expect(try #require(log.record("1")).usage.memberBytes > 1_000_000)
    try NamespaceRecount.check(log.machine)
  }

  @Test("many full namespaces are served by few entries")
  func many() {
    var log = MachineLog()
    for number in 0..<100 {
      log.run((0..<20).map { "@n\(number) SET k\($0) v" })
      log.configure("n\(number)", "maxmemory=500 maxmemory-policy=allkeys-random")
    }
    let start = log.revision
    log.evictFromNamespaces()
    #expect(log.machine.keyspace.namespaces.summary.excesses.isEmpty && log.revision - start < 30)
  }
}
