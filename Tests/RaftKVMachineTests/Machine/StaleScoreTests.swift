import RaftCore
import RaftKVSupport
import RaftRDB
import RaftStateMachine
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Large removals from a sorted set")
struct StaleScoreTests {
  /// With this limit, a removal of more than 256 members leaves their scores.
  private static let memoryBytes = 1 << 20

  private static func filled(
    count: Int, level: UInt8 = FeatureLevel.highest, padding: Int = 0, memoryBytes: Int = Self.memoryBytes
  ) -> MachineLog {
    var log = MachineLog(level: level)
    let suffix = String(repeating: "x", count: padding)
    log.run("ZADD k " + (0..<count).map { "\($0) member:\($0)\(suffix)" }.joined(separator: " "))
    log.set(.workMemoryLimit, memoryBytes)
    return log
  }

  @Test(
    "need memory only for their edges", .long, arguments: [(30_000, 20, 1 << 20), (100, 100_000, 4 << 20)])
  func memory(count: Int, padding: Int, bytesMax: Int) throws {
    let line = "ZREMRANGEBYRANK k \(count / 4) \(count / 4 + count * 2 / 5 - 1)"
    var old = Self.filled(count: count, level: 11, padding: padding, memoryBytes: bytesMax)
    #expect(old.run(line).isOver(.workMemoryLimit))
    var log = Self.filled(count: count, padding: padding, memoryBytes: bytesMax)
    let before = log.machine.dataBytes
    #expect(log.run(line) == .integer(Int64(count * 2 / 5)))
    #expect(padding > 20 || log.machine.keyspace.meter.heldBytes < 64 << 10)
    try log.checkPages(of: "k")
    #expect(log.collection("k")?.staleScores == nil && log.machine.dataBytes < before * 3 / 4)
  }

  @Test("show no removed member while the scores are swept", .long, arguments: 1...3 as ClosedRange<UInt64>)
  func model(seed: UInt64) throws {
    var pair = LayoutPair(size: 6_000, level: FeatureLevel.highest)
    pair.random = RandomSource(seed: seed)
    // A third of the members are too long for a bucket. Few scores differ, so the edges of a range have equal ones.
    let members = ["m#", "m#", String(repeating: "y", count: 130) + "#"]
    for member in members { try pair.fill("ZADD k", with: "?? \(member)", count: 2_000) }
    try pair.fill("ZADD o", with: "# m#", count: 200)
    pair.new.set(.workMemoryLimit, 2 * Self.memoryBytes)
    let patterns =
      members.flatMap {
        ["ZADD k ?? \($0)", "ZADD k NX # \($0)", "ZREM k \($0)", "ZSCORE k \($0)", "ZRANK k \($0)"]
      }
      + ["ZINCRBY k ? m#", "ZSCAN k #00000000000 COUNT 20", "ZINTERCARD 2 o k", "ZPOPMIN k ?", "ZCARD k"]
    pair.rollBack(["ZREMRANGEBYRANK k 100 699"] + pair.lines(10, of: patterns))
    for round in 0..<4 {
      let start = pair.random.index(below: 1_000)
      try pair.run(["ZREMRANGEBYRANK k \(start) \(start + 599)"])
      #expect(pair.collection?.staleScores != nil)
      // The sweep goes on only after the entry.
      let moves = round == 1 ? ["RENAME k c", "COPY c k"] : []
      try pair.run(moves + ["ZDIFF 2 o k"] + pair.lines(60, of: patterns))
      if round == 2 { pair.new = try pair.new.restored() }
      pair.new.apply(.tick)
      try pair.run(pair.lines(30, of: patterns))
    }
    try pair.new.checkPages(of: "k", "c")
    #expect(pair.collection?.staleScores == nil && pair.new.collection("c")?.staleScores == nil)
    try pair.run(["ZSCAN k 0 COUNT 4000", "ZSCAN c 0 COUNT 4000"])
  }

  @Test("leave no record if the set is emptied before its sweep")
  func emptied() throws {
    var log = Self.filled(count: 700)
    let rest = (0..<350).map { "member:\($0)" }.joined(separator: " ")
    #expect(
      log.run(["ZREMRANGEBYSCORE k 350 +inf", "ZREM k \(rest)", "EXISTS k"])
        == [.integer(350), .integer(350), .integer(0)])
    try log.checkPages()
    #expect(log.recordCount(in: .members) == 0)
  }

  @Test("excuse no growth beyond a namespace's limit")
  func limit() {
    var log = Self.filled(count: 9_000, memoryBytes: 16 << 20)
    log.configure(String(decoding: MachineLog.namespace, as: UTF8.self), "maxmemory=\(1 << 20)")
    let script = "EVAL redis.call('ZREMRANGEBYRANK','k',0,4499)_redis.call('SET','a',ARGV[1]) 0 "
    let reply = log.run(script + String(repeating: "x", count: 2_500_000))
    #expect(reply == .error(CommandError.full(namespace: MachineLog.namespace).text))
    #expect(log.run(["ZCARD k", "EXISTS a"]) == [.integer(9_000), .integer(0)])
    #expect(log.run(script + "x") == .null && log.collection("k")?.staleScores != nil)
  }

  @Test("are complete in an export before their sweep")
  func export() throws {
    var log = Self.filled(count: 2_000)
    log.run("ZREMRANGEBYSCORE k 100 899")
    #expect(log.collection("k")?.staleScores != nil)
    var store = log.machine.keyspace
    store.meter = .unlimited
    let value = try #require(try store.value(namespace: MachineLog.namespace, key: Bytes("k".utf8)))
    let (writer, backend) = (RDBWriter(), store.backend)
    writer.begin(.sortedSet, key: nil)
    try RDBValueEncoder.export(value, in: MachineLog.namespace, at: log.time, .zero, to: writer) {
      prefix, visit in
      backend.scan(from: prefix, to: prefix.afterAllWithPrefix) { key, content in
        visit(key.dropFirst(prefix.count), content)
        return true
      }
    }
    var copy = MachineLog()
    let words = ["RESTORE", "k", "0"].map { Bytes($0.utf8) } + [writer.finishDump()]
    copy.apply(.run([KeyValueCall(namespace: MachineLog.namespace, arguments: words)]))
    let isSame = copy.run("ZRANGE k 0 -1 WITHSCORES") == log.run("ZRANGE k 0 -1 WITHSCORES")
    #expect(isSame && copy.run("ZCARD k") == .integer(1_200))
  }
}
