import RaftCore
import RaftStateMachine
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("No result shows how a collection is stored")
struct LayoutTests {
  @Test(
    "trees answer as records do", .tags(.slow), arguments: ["zset", "list", "stream", "hash", "set"],
    [30, 500])
  func trees(kind: String, size: Int) throws {
    var pair = LayoutPair(size: size, level: 9)
    let (patterns, long) = (try #require(LayoutPair.commands[kind]), String(repeating: "y", count: 5_000))
    try pair.run(pair.lines(size, of: [patterns[0]]))
    pair.rollBack(pair.lines(80, of: patterns) + ["FLUSHALL"] + pair.lines(size, of: [patterns[0]]))
    try pair.run(pair.lines(150, of: patterns + [patterns[0]]))
    try pair.run(["COPY k c", "DUMP c", pair.line(patterns[0]) + long])
    try pair.restore()
    try pair.run(pair.lines(50, of: patterns) + ["DUMP k", "OBJECT ENCODING k", "DEL k c o"])
    for _ in 0..<3 { pair.new.apply(.tick) }
    #expect(pair.new.recordCount(in: .members) == 0)
  }

  @Test(
    "ticks convert a collection while it is used", .long,
    arguments: ["zset", "list", "stream", "hash", "set"])
  func conversion(kind: String) throws {
    let isOrdered = kind != "hash" && kind != "set"
    var pair = LayoutPair(size: kind == "zset" ? 7_000 : isOrdered ? 4_500 : 900, level: 8)
    let patterns = try #require(LayoutPair.commands[kind])
    try pair.run(pair.lines(pair.size, of: [patterns[0]]))
    let bytes = pair.new.machine.dataBytes
    pair.new.level = 9
    var partialRounds = 0
    repeat {
      let (events, head) = (
        pair.new.events.count, pair.new.machine.savedHead(of: [0x6B], in: MachineLog.namespace)
      )
      pair.new.apply(.tick)
      #expect(pair.new.events.count == events)
      #expect(pair.new.machine.savedHead(of: [0x6B], in: MachineLog.namespace) == head)
      let seam = try #require(pair.collection).tree.count
      if pair.collection?.needsTree == true { partialRounds += 1 }
      let around = "k \(seam - 2) \(seam + 2)"
      try pair.run([
        "LRANGE " + around, "ZRANGE " + around, "ZREMRANGEBYRANK " + around,
        "XRANGE k 1-\(seam - 2) + COUNT 99",
      ])
      try pair.run(pair.lines(40, of: patterns) + ["DUMP k"])
      try pair.restore()
    } while pair.isConverting && partialRounds < 10
    #expect(pair.collection?.hasTree == true && pair.collection?.recordCount == 0)
    #expect((partialRounds > 0) == isOrdered)
    #expect(pair.new.machine.dataBytes < bytes)
  }

  @Test(
    "an index of long names with a common prefix takes no more room than in records", .tags(.slow),
    arguments: [200, 500])
  func commonPrefix(length: Int) throws {
    var pair = LayoutPair(size: 100_000, level: 9)
    let prefix = String(repeating: "p", count: length)
    try pair.run(pair.lines(1_000, of: ["#"]).map { "ZADD k 0 \(prefix)\($0)" })
    try pair.run(["a", "p", prefix, prefix + "5", "q"].map { "ZLEXCOUNT k [\($0) +" })
    #expect(pair.new.machine.dataBytes <= pair.old.machine.dataBytes)
  }

  @Test("a collection that is renamed to a key before the sweep's position is converted too")
  func renamed() throws {
    var pair = LayoutPair(size: 1, level: 8)
    try pair.run((0..<200).map { "XADD s\($0) 1 f v" })
    pair.new.level = 9
    pair.new.apply(.tick)
    try pair.run(["RENAME s99 k"])
    #expect(pair.collection?.hasTree == false)
    for _ in 0..<10 { pair.new.apply(.tick) }
    #expect(pair.collection?.hasTree == true && !pair.isConverting)
  }

  @Test("the sweep keeps its pace among strings, and ends although a client keeps renaming a hash")
  func pace() {
    var log = MachineLog(level: 8)
    log.run((0..<3_000).map { $0 % 40 == 0 ? "XADD s\($0) 1 f v" : "SET s\($0) v" })
    log.level = 9
    for _ in 0..<8 {
      log.run(["HSET new f " + String(repeating: "x", count: 5_000), "RENAME new a"])
      log.apply(.tick)
    }
    #expect(LayoutMigrationCursor.position(in: log.machine.keyspace) == nil)
  }

  @Test("a hash from before level 7 leaves no records when it is converted and then packed")
  func packedLater() {
    var log = MachineLog(level: 6)
    log.run("HSET h f v")
    log.level = 9
    log.apply(.tick)
    #expect(log.run("HEXPIRE h 100 FIELDS 1 f") == .array([.integer(1)]))
    #expect(log.recordCount(in: .members) == 0)
  }

  @Test("a range doesn't load the long value after its end")
  func bounded() {
    var log = MachineLog()
    log.run(["XADD x 1 f v", "XADD x 2 f " + String(repeating: "x", count: 100_000)])
    log.run("XRANGE x 1 1")
    #expect(log.machine.keyspace.meter.units < 20_000)
  }

  @Test("a hash with many leaves moves to records")
  func largeHash() throws {
    var pair = LayoutPair(size: 1, level: 9)
    let value = Bytes(repeating: 1, count: 3_000)
    for number in 0..<300 {
      let call = KeyValueCall(
        namespace: MachineLog.namespace,
        arguments: ["HSET", "k", "\(number)"].map { Bytes($0.utf8) } + [value])
      #expect(pair.old.apply(.run([call])) == pair.new.apply(.run([call])))
    }
    #expect(pair.collection?.hasTree == false && pair.new.recordCount(in: .members) == 300)
    try pair.run(["HKEYS k"])
  }
}
