import RaftCore
import RaftStateMachine
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Reads at a time after the last entry")
struct ReadContextTests {
  private static let lines = [
    "GET s", "MGET kept s", "EXISTS s", "TYPE l", "STRLEN s", "GETRANGE s 0 1", "BITCOUNT s", "PTTL s",
    "DUMP s",
    "LRANGE l 0 -1", "SORT_RO l GET *", "SINTER t u", "ZRANGE z 0 -1", "XRANGE x - +", "PFCOUNT p",
    "BF.EXISTS b a",
    "HGET h a", "HGETALL h", "HPTTL h FIELDS 1 a", "HGET wide a", "HSCAN wide 0", "KEYS *", "SCAN 0 COUNT 99",
    "EVAL_RO return_redis.call('get','s') 0", "EVAL_RO return_redis.call('time') 0", "GET kept",
  ]

  /// Returns a log at time 1,000, whose keys and fields expire within 100 ms.
  private func log(_ random: inout RandomSource) -> MachineLog {
    var log = MachineLog()
    log.run([
      "MSET s 12 kept v", "RPUSH l 1 2", "SADD t a", "SADD u a", "ZADD z 1 a", "XADD x 1 f v", "PFADD p a",
      "BF.ADD b a",
      "HSET h a 1 b 2", "HSET wide a 1 b " + String(repeating: "x", count: 9_000),
    ])
    for key in "sltzxpb" { log.run("PEXPIRE \(key) \(1 + random.next() % 100)") }
    for key in ["h", "wide"] { log.run("HPEXPIRE \(key) \(1 + random.next() % 100) FIELDS 1 a") }
    return log
  }

  /// Returns nil if the read needs a tick.
  private func read(_ query: KeyValueQuery, _ log: inout MachineLog, at moment: ReadContext)
    -> KeyValueAnswer?
  {
    var result = Result<KeyValueAnswer, ReplicaError>.failure(.notExecuted(.stopping))
    let attempt = KeyValueFastPaths().readBriefly(&log.machine, query, at: moment, into: &result)
    #expect(attempt != .tooLong)
    return try? result.get()
  }

  @Test("a read asks for a tick, or answers as it would after one", arguments: 1...30 as ClosedRange<UInt64>)
  func likeTick(seed: UInt64) {
    var random = RandomSource(seed: seed)
    var log = log(&random)
    let time = 1_000 + random.next() % 110
    let snapshot = log.snapshot
    var later = log.machine
    _ = later.apply(.tick, at: ApplyContext(revision: log.revision + 1, time: time))
    var queries = Self.lines.map { KeyValueQuery.run([MachineLog.call($0)]) }
    queries += ["s", "h"].map { (key: String) in
      .lookup(namespace: MachineLog.namespace, key: Bytes(key.utf8))
    }
    for query in queries {
      guard let answer = read(query, &log, at: ReadContext(time: time, mayAwaitTick: true)) else { continue }
      #expect(answer == later.read(query), "\(query)")
    }
    #expect(log.snapshot == snapshot && log.machine.keyspace.currentTime == 1_000)
  }

  @Test("only overdue data needs a tick, and a node's own clock never hides it")
  func overdue() {
    var log = MachineLog()
    log.run(["SET brief v PX 300", "SET long v PX 900"])
    let brief = KeyValueQuery.run([MachineLog.call("PTTL brief")])
    let long = KeyValueQuery.run([MachineLog.call("PTTL long")])
    #expect(read(brief, &log, at: ReadContext(time: 1_299, mayAwaitTick: true)) == .replies([.integer(1)]))
    #expect(read(brief, &log, at: ReadContext(time: 1_300, mayAwaitTick: true)) == nil)
    #expect(read(long, &log, at: ReadContext(time: 1_300, mayAwaitTick: true)) == .replies([.integer(600)]))
    #expect(read(brief, &log, at: ReadContext(time: 5_000)) == .replies([.integer(1)]))
  }
}
