import RaftCore
import RaftStateMachine
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

/// The model is a replica at level 8, where each member has a record.
@Suite("Commands that work page by page")
struct BulkTests {
  private static let bulkCommands: [String: [String]] = [
    "zset": [
      "ZUNIONSTORE c 2 k o WEIGHTS ? 0", "ZINTERSTORE c 2 k o AGGREGATE MIN", "ZDIFFSTORE c 2 k o",
      "ZRANGESTORE c k 0 #",
      "ZRANGESTORE c k -inf # BYSCORE", "ZUNIONSTORE c 1 k WEIGHTS -0", "ZREMRANGEBYSCORE c # +inf",
      "ZREMRANGEBYRANK c # #",
      "ZREMRANGEBYRANK c ? #", "ZPOPMIN c #", "ZPOPMAX c #", "ZINTERCARD 2 c k", "ZSCAN c 0 COUNT 50",
    ],
    "set": [
      "SUNIONSTORE c k o", "SINTERSTORE c k k", "SDIFFSTORE c k o", "SINTERCARD 2 c o", "SSCAN c 0 COUNT 50",
    ],
    "hash": ["HSCAN c 0 COUNT 50", "HDEL c f# f#", "HSET c f# \(LayoutPair.mixedMember)"],
    "list": [
      "SORT k ALPHA STORE c", "LTRIM c # -1", "LTRIM c ? #", "LPOP c #", "RPOP c #", "LINSERT c AFTER % %",
    ],
    "stream": [
      "XTRIM c MAXLEN #", "XTRIM c MINID 1-#", "XADD c MAXLEN # 1-* f %", "XGROUP DESTROY c g",
      "XINFO GROUPS c",
    ],
  ]

  @Test(
    "give the results of single changes, and keep the pages sound", .long,
    arguments: ["zset", "set", "hash", "list", "stream"], ["m#", LayoutPair.mixedMember])
  func model(kind: String, member: String) throws {
    let size = kind == "set" || kind == "hash" ? member == "m#" ? 12_000 : 4_000 : 1_500
    var pair = try LayoutPair.filled(kind, size: size, level: 10, member: member)
    let (bulk, single) = (try #require(Self.bulkCommands[kind]), try #require(LayoutPair.commands[kind]))
    #expect(pair.collection?.hasBuckets == (kind != "list" && kind != "stream"))
    for (round, pattern) in bulk.enumerated() {
      if round % 2 == 0 { try pair.run(["COPY k c REPLACE"]) } else { try pair.restore("k", as: "c") }
      let line = pair.line(pattern)
      while pair.new.machine.keyspace.hasGarbage { pair.new.apply(.tick) }
      pair.rollBack([line])
      try pair.run([line, "COPY c d REPLACE", "DUMP d", "OBJECT ENCODING c"] + pair.lines(20, of: single))
      try pair.new.checkPages(of: "k", "c", "d")
    }
    try pair.run(["DUMP k", "DEL k o c d"])
    try pair.new.checkPages()
    #expect(pair.new.recordCount(in: .members) == 0)
  }

  @Test(
    "buckets shrink with their members, in any order, and leave no record", .long, arguments: [false, true])
  func emptying(isRandom: Bool) throws {
    var log = MachineLog()
    let names = (0..<15_000).map { "member:\($0)" }
    log.run("SADD k " + names.joined(separator: " "))
    guard case .set(let scanned) = log.run("SMEMBERS k") else { throw PageInvariants.Fault(text: "no set") }
    let ordered = scanned.map {
      if case .bulk(let name) = $0 { String(decoding: name, as: UTF8.self) } else { "" }
    }
    // The order of a scan fills one end of the table first.
    log.run("SADD c " + ordered.joined(separator: " "))
    let copy = try #require(log.collection("c"))
    #expect(copy.hasBuckets && copy.buckets.looseCount == 0 && copy.buckets.count < 1_000)
    var popped: Set<Reply> = []
    for start in stride(from: 0, to: names.count, by: 1_500) {
      if isRandom {
        for reply in log.run(["SPOP c 1400"] + repeatElement("SPOP c", count: 100)) {
          if case .set(let members) = reply { popped.formUnion(members) } else { popped.insert(reply) }
        }
      } else {
        #expect(log.run("SREM c " + ordered[start..<start + 1_500].joined(separator: " ")) == .integer(1_500))
      }
      try log.checkPages(of: "c")
    }
    #expect(popped == (isRandom ? Set(scanned) : []))
    log.run("DEL k")
    try log.checkPages()
    #expect(log.recordCount(in: .members) == 0)
  }

  @Test("members with the same hash stay loose once their bucket is full")
  func collisions() throws {
    var store = Keyspace(time: 1, revision: 1)
    var set = StoredCollection(.set, id: 1, namespace: [1], key: [2] as Bytes)
    set.hasBuckets = true
    let keys = (0..<40).map { Bytes(repeating: 9, count: 30) + [UInt8($0)] }
    let stored = try keys.filter { key in
      try key.borrow { key throws(CommandError) in
        try BucketEditor.put(key, .empty, in: &set, &store).isStored
      }
    }
    #expect(stored.count == 24 && set.buckets.count == BucketHashRange.depthMax + 1)
    for key in keys {
      let size = try key.borrow { key throws(CommandError) in try BucketEditor.remove(key, from: &set, &store)
      }
      #expect((size != nil) == stored.contains(key))
    }
    #expect(set.buckets.count == 0 && store.counts.bytes == 0)
  }

  @Test(
    "ticks move the members of older levels into buckets, while they are used", .long,
    arguments: ["zset", "set", "hash"], [8, 9] as [UInt8])
  func conversion(kind: String, level: UInt8) throws {
    var pair = try LayoutPair.filled(kind, size: 5_000, level: level, member: LayoutPair.mixedMember)
    pair.new.settle()
    #expect(pair.collection?.hasBuckets == false)
    pair.new.level = 10
    var partialRounds = 0
    repeat {
      pair.new.apply(.tick)
      if pair.collection?.needsBuckets == true { partialRounds += 1 }
      try pair.run(
        pair.lines(40, of: try #require(LayoutPair.commands[kind])) + ["COPY k c REPLACE", "DUMP c", "DEL c"])
      try PageInvariants.check(
        try #require(pair.collection), in: pair.new.machine.keyspace.backend, hasGarbage: true)
    } while pair.isConverting && partialRounds < 20
    let converted = try #require(pair.collection)
    #expect(partialRounds > 0 && !pair.isConverting && converted.buckets.looseCount < converted.count / 4)
    try pair.new.checkPages(of: "k", "o")
  }

  @Test("damaged buckets give errors, and never trap")
  func damage() throws {
    var whole = MachineLog()
    whole.run("ZADD k " + (0..<600).map { "\($0) member:\($0)" }.joined(separator: " "))
    let (set, keys) = (try #require(whole.collection("k")), whole.machine.keyspace.backend)
    var (numbers, random, errors) = ([Bytes](), RandomSource(seed: 1), 0)
    keys.scan(from: set.stored(page: BucketHashRange.all.number), to: StoredTable.members.end) { key, _ in
      numbers.append(key)
      return true
    }
    for _ in 0..<60 {
      var log = whole
      let key = numbers[random.index(below: numbers.count)]
      var page = keys.get(key) ?? []
      page[random.index(below: 1 << random.index(below: 7))] = UInt8(
        random.index(below: 1 << random.index(below: 9)))
      log.machine.keyspace.backend.put(random.index(below: 4) == 0 ? [] : page, for: key)
      let replies = log.run([
        "ZSCAN k 0 COUNT 999", "COPY k c", "ZRANDMEMBER k 9", "ZPOPMIN k 250", "ZADD k 1 a 2 b",
      ])
      if replies.contains(.error(CommandError.damagedCollection.text)) { errors += 1 }
    }
    #expect(errors > 10)
  }

  @Test("a stream larger than the memory of a command is trimmed", arguments: [(3_000, 600), (30, 100_000)])
  func largeStream(count: Int, entryBytes: Int) throws {
    var log = MachineLog()
    log.run(Array(repeating: "XADD k 1-* f " + String(repeating: "x", count: entryBytes), count: count))
    log.set(.workMemoryLimit, 3 << 19)
    #expect(log.run(["XADD k MAXLEN 5 2-1 f v", "XLEN k"]) == [.bulk("2-1"), .integer(5)])
    try log.checkPages(of: "k")
    #expect(log.machine.keyspace.countedBytes < 5 * entryBytes + 5_000)
  }

  @Test("loose trimming keeps up with its producer, and heeds its limit")
  func looseTrimming() {
    var log = MachineLog()
    log.run(Array(repeating: "XADD k 1-* f v", count: 5_000))
    let lines = ["XTRIM k MAXLEN ~ 1000 LIMIT 200", "XTRIM k MAXLEN ~ 3000", "XTRIM k MAXLEN ~ 1000 LIMIT 0"]
    #expect(log.run(lines) == [.integer(200), .integer(1_800), .integer(2_000)])
  }

  @Test("a result takes few records, and a long removal changes few")
  func records() {
    var log = MachineLog()
    log.run("ZADD k " + (0..<3_000).map { "\($0) member:\($0)" }.joined(separator: " "))
    log.run("RPUSH l " + (0..<12_000).map { "\($0)" }.joined(separator: " "))
    for line in [
      "ZUNIONSTORE c 1 k", "COPY k d", "ZREMRANGEBYRANK c 0 999", "ZREMRANGEBYRANK d 0 1999",
      "LTRIM l 7000 -1",
    ] {
      log.run(line)
      #expect((1..<400).contains(log.machine.keyspace.tally.members), "\(line)")
    }
  }

  @Test("a join keeps each member once while it reads many sets, and gives the scores of all")
  func manyInputs() throws {
    var (batch, log) = (CollectionMemberBatch(), MachineLog())
    for _ in 0..<50 { batch.add(Bytes(repeating: 1, count: 1_000), score: 2) }
    batch.joinScores(by: +, keepingAdded: 50)
    batch.compact()
    #expect(batch.size < 1_100 && batch.scoredMembers.map(\.score) == [100])
    let long = String(repeating: "x", count: 30_000)
    log.run(["ZADD k 1 a\(long) 2 b\(long)", "ZADD o 5 b\(long) 7 c\(long)"])
    let replies = log.run([
      "ZUNIONSTORE u 9 k k k o k k k k o", "ZINTERSTORE i 9 k k k o k k k k o", "ZDIFFSTORE d 6 k o o o o o",
      "ZSCORE u b\(long)", "ZSCORE i b\(long)", "ZSCORE d a\(long)",
    ])
    #expect(replies == [.integer(3), .integer(1), .integer(1), .double("24"), .double("24"), .double("1")])
  }

  @Test("a scan loads the one long value of a hash only near its place")
  func looseValue() {
    var log = MachineLog()
    log.run("HSET h " + (0..<2_000).map { "f\($0) v" }.joined(separator: " "))
    log.run("HSET h long " + String(repeating: "x", count: 500_000))
    var (cursor, loads, fields) = ("0", 0, 0)
    repeat {
      guard case .array(let page) = log.run("HSCAN h \(cursor) COUNT 20"), case .bulk(let next) = page[0],
        case .array(let items) = page[1]
      else { break }
      (cursor, fields) = (String(decoding: next, as: UTF8.self), fields + items.count / 2)
      if log.machine.keyspace.meter.units > 500_000 { loads += 1 }
    } while cursor != "0"
    #expect(fields == 2_001 && (1...4).contains(loads))
  }

  @Test("popping many short members doesn't read the long ones that stay", .tags(.slow))
  func longRest() {
    var log = MachineLog()
    log.run("ZADD z " + (0..<9_000).map { "0 \($0)" }.joined(separator: " "))
    log.run(
      "ZADD z " + (0..<40).map { "1 \($0)" + String(repeating: "x", count: 100_000) }.joined(separator: " "))
    log.set(.workMemoryLimit, 2 << 20)
    #expect(!log.run("ZPOPMIN z 9000").isOverBudget && log.run("ZCARD z") == .integer(40))
  }

  @Test("destroying a large group keeps the size of a namespace that is being measured")
  func measuredGroup() {
    var log = MachineLog()
    log.run(
      Array(repeating: "XADD k 1-* f v", count: 3_000) + [
        "XGROUP CREATE k g 0", "XREADGROUP GROUP g a STREAMS k >",
      ])
    log.configure("default", "maxmemory=100000000")
    log.apply(.tick)
    #expect(log.machine.keyspace.namespaces.isMeasuring && log.run("XGROUP DESTROY k g") == .integer(1))
    log.settle()
    let counts = log.machine.keyspace.counts
    #expect(log.record("default")?.usage.memberBytes == counts.bytes - counts.valueBytes)
  }
}
