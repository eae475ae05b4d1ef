import RaftCore
import RaftStateMachine
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("The room that limits reserve")
struct ReservedRoomTests {
  private let refused = Reply.error(CommandError.onlyReservedRoom.text)

  /// Returns a log in which the cache 1 has a limit of 100,000 bytes, and uses half of it. Database 2 has as much, without a limit.
  private func filled(level: UInt8 = FeatureLevel.highest) -> MachineLog {
    var log = MachineLog(level: level)
    log.configure("1", "maxmemory=100000")
    let value = String(repeating: "v", count: 1_000)
    for name in ["1", "2"] { log.run((0..<50).map { "@\(name) SET k\($0) \(value)" }) }
    return log
  }

  private func keys(in log: MachineLog) -> [Int] {
    ["1", "2"].map { log.machine.keyspace.count(namespace: Bytes($0.utf8)) }
  }

  @Test(
    "only namespaces without a limit give way, and they do so before the reserved room is used",
    arguments: [false, true])
  func eviction(hasOwnPolicies: Bool) {
    var log = filled()
    if hasOwnPolicies {
      for name in ["1", "2"] { log.configure(name, "maxmemory-policy=allkeys-lru") }
    } else {
      log.set(.evictionPolicy, EvictionPolicy.allKeysLRU.rawValue)
    }
    #expect(log.machine.dataBytes < 130_000)
    log.evict(below: 130_000)
    #expect(keys(in: log)[0] == 50 && (15...30).contains(keys(in: log)[1]))
  }

  @Test(
    "a cache keeps its keys beside a namespace that can't evict, unless nothing is reserved",
    arguments: [(12, 100_000, true), (12, 99_999, false), (11, 100_000, false)])
  func cache(level: Int, capacity: Int, keepsKeys: Bool) {
    var log = filled(level: UInt8(level))
    log.configure("1", "maxmemory-policy=allkeys-lru")
    log.evict(below: capacity)
    #expect((keys(in: log)[0] == 50) == keepsKeys && keys(in: log)[1] == 50)
  }

  @Test("data that is far beyond the capacity first costs caches their keys, and then stops all writes")
  func tolerance() {
    var room = filled().machine.keyspace.reservedRoom
    let capacity = 800 << 20
    let found = [850, 851, 900, 901].map { mebibytes -> [Int] in
      room.storedBytes = mebibytes << 20
      return [room.overdrawnBytes(in: capacity) >> 20, room.admitsLimited(in: capacity) ? 1 : 0]
    }
    #expect(found == [[0, 1], [1, 1], [50, 1], [51, 0]])
  }

  @Test("the unused room follows writes, failures, flushes and snapshots")
  func unused() throws {
    var log = filled()
    for line in [
      "@1 DEL k0", "@1 EVAL redis.call('SET','a',string.rep('v',3e6)) 0", "@1 HSET h a b", "@1 FLUSHDB",
    ] {
      log.run(line)
      let room = log.machine.keyspace.reservedRoom
      #expect(try room.unusedBytes == 100_000 - #require(log.record("1")).usage.bytes)
      #expect(try log.restored().machine.keyspace.reservedRoom.unusedBytes == room.unusedBytes)
    }
  }

  @Test("no call carries data from reserved room into a namespace without a limit")
  func otherNamespaces() {
    var log = filled()
    let lines = [
      "@2 SET a 1", "@1 MOVE k0 3", "@1 COPY k0 a DB 2", "@1 SET a 1", "@2 DEL k0",
    ]
    #expect(log.run(lines, marks: .onlyReservedRoom) == [refused, refused, refused, .ok, .integer(1)])
    let script = "@1 EVAL redis.call('SELECT',2)_return_redis.call('SET','a',1) 0"
    #expect("\(log.run([script], marks: .onlyReservedRoom))".contains("OOM"))
    #expect(
      log.run(["@1 SET b 1", "@2 SET b 1"], marks: [.transaction, .onlyReservedRoom]) == [
        refused, refused, refused,
      ])
    #expect(keys(in: log) == [51, 49] && log.run("@2 SET a 1") == .ok)
    #expect(
      KeyValueMachine.level(of: KeyValueCommand.run([MachineLog.call("SET a 1")]).withOnlyReservedRoom) == 12)
  }

  @Test(
    "beyond the margin, a script that adds data to a namespace without a limit is undone",
    arguments: [
      "redis.call('SET','a',1)", "pcall(redis.pcall,'SET','a',1)", "redis.call('COPY','k1','a','DB',3)",
    ])
  func margin(addition: String) {
    var log = filled()
    let script = "EVAL redis.call('DEL','k0')_\(addition) 0"
    let marks: CallListFlags = [.onlyReservedRoom, .beyondMargin]
    #expect(log.run(["@2 \(script)", "@2 EXISTS k0 a"], marks: marks) == [refused, .integer(1)])
    #expect(
      log.run(["@2 \(script)", "@2 EXISTS k0"], marks: marks.union(.transaction)) == [refused, .integer(1)])
    #expect(log.run(["@1 \(script)"], marks: marks) == [addition.contains("COPY") ? refused : .null])
    #expect(log.run(["@2 \(script)"], marks: .onlyReservedRoom) == [.null])
    #expect(log.run(["@2 EVAL return_redis.call('DEL','k2') 0"], marks: marks) == [.integer(1)])
  }

  @Test("only a raise of the sum is checked against the capacity", arguments: [11, 12])
  func raise(level: Int) {
    var log = filled(level: UInt8(level))
    func accepts(_ limit: Int, within capacity: Int) -> Bool {
      let change = NamespaceSettingChange(.dataLimit, of: Bytes("2".utf8), to: limit)
      return log.apply(KeyValueCommand.configure([change], within: .max).checked(against: capacity))
        == .replies([.ok])
    }
    #expect(accepts(50_000, within: 150_000))
    #expect(accepts(40_000, within: 1_000))
    #expect(accepts(50_001, within: 150_000) == (level < 12))
    #expect(log.record("2")?.settings.bytesMax == (level < 12 ? 50_001 : 40_000))
    log.set(.dataLimit, 200_000)
    #expect(accepts(100_001, within: .max) == (level < 12))
  }
}
