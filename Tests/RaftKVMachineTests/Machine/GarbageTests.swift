import RaftCore
import RaftKVModel
import RaftStateMachine
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

private func text(_ bytes: Int) -> String { String(repeating: "v", count: bytes) }

extension MachineLog {
  /// Gives a namespace a hash of about 3 kB for each field.
  fileprivate mutating func addHash(_ key: String = "big", fields: Int, to namespace: String) {
    run((0..<fields).map { "@\(namespace) HSET \(key) \($0) \(text(3_000))" })
  }

  fileprivate func bytes(of namespace: String) -> Int { record(namespace)?.usage.bytes ?? 0 }

  fileprivate func garbage(of namespace: String) -> UInt64 {
    machine.keyspace.garbageCount(of: Bytes(namespace.utf8))
  }
}

@Suite("The garbage of a namespace, and its growth beyond its limit")
struct GarbageTests {
  private let full = Reply.error("OOM command not allowed when used memory > 'maxmemory' of namespace \"1\".")

  @Test(
    "writes after a large deletion lose nothing, even without ticks", .tags(.slow),
    arguments: ["allkeys-lru", "noeviction"])
  func rewrite(policy: String) throws {
    var log = MachineLog()
    for name in ["0", "1"] { log.configure(name, "maxmemory=4mb maxmemory-policy=\(policy)") }
    // The other namespace's garbage is older, and is no help.
    for name in ["0", "1"] { log.addHash(fields: 1_100, to: name) }
    log.run(["@0 DEL big", "@1 DEL big"])
    for number in 0..<16 {
      #expect(log.run("@1 SET k\(number) \(text(200_000))") == .ok)
      log.evictFromNamespaces()
    }
    #expect(log.run("@1 DBSIZE") == .integer(16))
    #expect([log.garbage(of: "0"), log.garbage(of: "1")] == [1, 0])
    try NamespaceRecount.check(log.machine)
  }

  @Test(
    "a namespace above its limit is neither refused nor evicted while garbage remains", .tags(.slow),
    arguments: ["allkeys-lru", "noeviction"])
  func aboveLimit(policy: String) {
    var log = MachineLog()
    log.configure("1", "maxmemory=1gb")
    log.addHash(fields: 1_000, to: "1")
    log.run(["@1 SET kept v", "@1 DEL big"])
    log.configure("1", "maxmemory=100kb maxmemory-policy=\(policy)")
    #expect(log.bytes(of: "1") > 2 << 20 && log.run("@1 SET new \(text(50_000))") == .ok)
    log.evictFromNamespaces()
    #expect(log.run("@1 DBSIZE") == .integer(2))
  }

  @Test("a job that writes expiring keys and flushes them leaves at most one round behind")
  func flushes() throws {
    var log = MachineLog()
    log.run("SET login v EX 9")
    var sizes: [Int] = []
    for round in 0..<5 {
      for part in 0..<11 { log.run((0..<100).map { "@1 SET \(round):\(part):\($0) v EX 9000" }) }
      log.run("@1 FLUSHDB")
      sizes.append(log.machine.keyspace.countedBytes)
      try NamespaceRecount.check(log.machine)
    }
    #expect(sizes.allSatisfy { $0 <= sizes[0] } && log.garbage(of: "1") == 1)
    log.settle()
    #expect(log.machine.keyspace.countedBytes < 200 && log.garbage(of: "1") == 0)
  }

  @Test("a flush during the upgrade isn't replaced by an older item with its number")
  func flushDuringUpgrade() throws {
    var log = MachineLog(level: 10)
    log.run("SET other v")
    log.addHash(fields: 100, to: "1")
    let streams = (0..<1_100).map { Bytes("s\($0)".utf8) }
    log.run((0..<1_100).map { "@1 XADD s\($0) * f v" })
    log.apply(.change(streams.map { KeyChange(namespace: [0x31], key: $0, action: .delete) }))
    log.level = 11
    log.run("@1 FLUSHDB")
    log.settle()
    try NamespaceRecount.check(log.machine)
  }

  @Test("ticks serve one namespace after another", .tags(.slow))
  func turns() {
    var log = MachineLog()
    log.addHash(fields: 2_000, to: "1")
    log.addHash(fields: 100, to: "2")
    log.run(["@1 DEL big", "@2 DEL big"])
    #expect([log.garbage(of: "1"), log.garbage(of: "2")] == [1, 1])
    for _ in 0..<2 { log.apply(.tick) }
    #expect([log.garbage(of: "1"), log.garbage(of: "2")] == [1, 0])
    log.settle()
    #expect(!log.machine.keyspace.hasGarbage)
  }

  @Test("a script that deletes before it adds grows only to the margin", arguments: [10, 11] as [UInt8])
  func margin(level: UInt8) {
    var log = MachineLog(level: level)
    log.configure("1", "maxmemory=200kb")
    let add = "@1 EVAL redis.call('DEL','x')_return_redis.call('RPUSH','list',ARGV[1]) 0 \(text(100_000))"
    let replies = (0..<20).map { _ in log.run(add) }
    #expect(replies.count { $0 == full } == (level == 11 ? 8 : 0))
    #expect((log.bytes(of: "1") <= (200 << 10) + (1 << 20)) == (level == 11))
    let rotate = "@1 EVAL local_v=redis.call('LPOP','list')_return_redis.call('RPUSH','list',v:sub(100)) 0"
    #expect(log.run(rotate) == .integer(level == 11 ? 12 : 20))
  }

  @Test(
    "no single write takes a namespace beyond its margin, and a refused one changes nothing", .tags(.slow),
    arguments: [
      ["@1 SETRANGE a 2000000 x"], ["@1 MSET a 1 b \(text(2_000_000))"], ["MOVE long 1"],
      ["COPY long c DB 1"],
      ["@1 RPUSH list \(text(2_000_000))"], ["INCR n", "@1 DEL a", "@1 SETBIT b 16000000 1"],
      ["EVAL redis.call('INCR','n')_redis.call('SELECT',1)_redis.call('SETRANGE','a',2e6,'x') 0"],
    ])
  func oneWrite(lines: [String]) {
    var log = MachineLog()
    log.configure("1", "maxmemory=100kb")
    log.run(["@1 SET a 1", "SETRANGE long 2000000 x"])
    let (before, events) = (log.snapshot, log.events.count)
    let replies = log.run(lines, marks: lines.count > 1 ? .transaction : [])
    #expect(replies == Array(repeating: full, count: lines.count > 1 ? lines.count + 1 : 1))
    let value = Bytes("\"\(text(2_000_000))\"".utf8)
    #expect(log.apply(.put(namespace: [0x31], key: [0x61], value: value)) == .replies([full]))
    #expect(log.snapshot == before && log.events.count == events)
  }

  @Test("far beyond the limit, a write that replaces a collection runs, and one that adds to it doesn't")
  func replacing() {
    var log = MachineLog()
    log.configure("1", "maxmemory=1gb")
    log.addHash(fields: 700, to: "1")
    log.configure("1", "maxmemory=100kb")
    func replace(fields: Int) -> Reply {
      log.run(
        "@1 EVAL redis.call('DEL','big')_for_i=1,\(fields)_do_redis.call('HSET','big',i,ARGV[1])_end 0 \(text(3_000))"
      )
    }
    #expect([replace(fields: 690), replace(fields: 800)] == [.null, full])
    #expect(log.run("@1 HLEN big") == .integer(690))
  }

  @Test(
    "the counts agree with a recount, through rollbacks, snapshots, restarts and the upgrade", .tags(.slow),
    arguments: 1...3)
  func model(seed: UInt64) throws {
    var (random, log) = (RandomSource(seed: seed), MachineLog(level: 10))
    func one<Value>(of values: Value...) -> Value { values[Int.random(in: values.indices, using: &random)] }
    log.set(.replyLimit, 4_000)
    for (name, policy) in [("1", "noeviction"), ("2", "allkeys-random")] {
      log.configure(name, "maxmemory=300kb maxmemory-policy=\(policy)")
    }
    var (twin, sawGarbage) = (log, false)
    for step in 0..<60 {
      let (name, key) = (one(of: "1", "2", "named"), one(of: "a", "b"))
      let push = "RPUSH \(key)" + String(repeating: " " + text(3_000), count: 60)
      let lines = (0..<one(of: 1, 3)).map { _ in
        "@\(name) "
          + one(
            of: push, push, "DEL \(key)", "LTRIM \(key) 0 9", "FLUSHDB", "PEXPIRE \(key) 5",
            "SETRANGE s 1500000 x",
            "EVAL return_string.rep('x',5000) 0")
      }
      let command: KeyValueCommand = .run(lines.map(MachineLog.call), marks: one(of: [], .transaction))
      if step == 20 { log.level = 11 }
      log.time += 2
      twin = step % 2 == 0 ? try log.restored() : log
      if step % 2 == 1 { twin.machine = KeyValueMachine(backend: log.machine.keyspace.backend) }
      for next in step % 7 == 6 ? [command, .tick] : [command] {
        #expect(log.apply(next) == twin.apply(next))
      }
      try #require(log.snapshot == twin.snapshot, "\(step)")
      log.evictFromNamespaces()
      try NamespaceRecount.check(log.machine)
      sawGarbage = sawGarbage || log.garbage(of: name) > 0
    }
    log.run(["@1 FLUSHDB", "@2 FLUSHDB", "@named FLUSHDB"])
    log.settle()
    #expect(sawGarbage && log.machine.keyspace.countedBytes == 0)
  }
}
