import RaftCore
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Everyday commands stay cheap in large collections")
struct LargeCollectionTests {
  private let bench = CommandBench()
  /// The work of the last command, in visited records.
  private var visits: Int { bench.keyspace.meter.units / WorkMeter.visitUnits }

  /// Runs a command with arguments for each number, in portions that fit the budget.
  private func run(_ command: String, for numbers: some Sequence<Int>, _ words: (Int) -> String) {
    let all: [String] = numbers.map(words)
    for start in stride(from: 0, to: all.count, by: 2_000) {
      let reply = bench.run(command + " " + all[start...].prefix(2_000).joined(separator: " "))
      if case .error(let text) = reply { Issue.record("\(command): \(text)") }
    }
  }

  private func fillSortedSet(_ count: Int) { run("ZADD z", for: 0..<count) { "\($0) m\($0)" } }

  private func items(_ reply: Reply?) -> [Reply] {
    switch reply {
    case .array(let items), .set(let items): items
    case .streams(let pairs): pairs.flatMap { items($0.value) }
    default: []
    }
  }

  private func blockCount() throws -> Int {
    let set = try #require(try bench.keyspace.collection(.sortedSet, [0x7A], in: bench.namespace))
    var count = 0
    try bench.keyspace.visit(.blocks, of: set) { _, _ in
      count += 1
      return true
    }
    return count
  }

  @Test("The top of a leaderboard is found quickly after most members have moved up")
  func leaderboard() {
    fillSortedSet(4_001)
    run("ZADD z", for: (0..<4_000).filter { $0 % 10 != 0 }) { "\(10_000 + $0) m\($0)" }
    #expect(bench.run("ZREVRANGE z 0 1") == .bulks("m3999", "m3998"))
    #expect(visits < 1_000)
    #expect(bench.run("ZREVRANK z m3998") == .integer(1))
    #expect(visits < 30)
  }

  @Test("Blocks with few members merge", .long, arguments: [false, true])
  func merging(isReversed: Bool) throws {
    bench.use(level: 8)
    fillSortedSet(5_000)
    let removed: [Int] = (0..<5_000).filter { $0 % 100 != 0 }
    run("ZREM z", for: isReversed ? removed.reversed() : removed) { "m\($0)" }
    #expect(try blockCount() <= 2)
    for rank in 0..<50 { #expect(bench.run("ZRANK z m\(100 * rank)") == .integer(Int64(rank))) }
  }

  @Test("Pages are found by rank, from either end", .tags(.slow))
  func pages() {
    fillSortedSet(9_000)
    for rank in Array(stride(from: 7_800, to: 9_000, by: 131)) + [7_935, 7_936, 8_447, 8_448, 8_999] {
      #expect(bench.run("ZRANGEBYSCORE z 5 +inf LIMIT \(rank - 5) 1") == .bulks("m\(rank)"))
      #expect(visits < 1_500)
    }
    #expect(bench.run("ZRANGEBYSCORE z 5 2006 LIMIT 2000 -1") == .bulks("m2005", "m2006"))
    #expect(bench.run("ZRANGEBYSCORE z 5 +inf LIMIT \(Int.max) \(Int.max)") == .array([]))
  }

  @Test("Removing most of a sorted set costs as much as the rest, which keeps its expiry", .long)
  func removingMost() {
    fillSortedSet(16_000)
    #expect(bench.run("EXPIRE z 50") == .integer(1))
    #expect(bench.run("ZREMRANGEBYSCORE z 10 1509") == .integer(1_500))
    #expect(bench.run("ZRANK z m2000") == .integer(500))
    #expect(bench.run("ZREMRANGEBYSCORE z 1 14899") == .integer(13_399))
    #expect(visits < 20_000)
    #expect(bench.run("ZRANGE z 0 1") == .bulks("m0", "m14900"))
    #expect(bench.run("ZRANK z m15300") == .integer(401))
    #expect(bench.run("ZSCORE z m3000") == .null)
    #expect(bench.run("TTL z") == .integer(50))
    #expect(bench.run("ZREMRANGEBYRANK z 0 -1") == .integer(1_101))
    #expect(visits < 50)
    for _ in 0..<2 { bench.keyspace.reclaimGarbage(limit: 40_000) }
    #expect(bench.keyspace.counts.bytes == 0)
  }

  @Test("An intersection with a small set doesn't read the large one")
  func intersection() {
    fillSortedSet(1_000)
    _ = bench.run("SADD friends m7 nobody")
    #expect(
      bench.run("ZINTER 2 z friends WEIGHTS 2 3 WITHSCORES") == .pairs([.init(.bulk("m7"), .double("17"))]))
    #expect(visits < 100)
    #expect(bench.run("ZDIFF 2 friends z") == .bulks("nobody"))
    #expect(visits < 100)
    _ = bench.run("SET text 1")
    #expect(bench.run("ZINTER 2 absent text") == .wrongType)
  }

  @Test("SPOP finds distinct members when most random places lead to the same one")
  func clusteredMembers() {
    let close = (0...).lazy.filter { ByteHash.hash(Bytes("\($0)".utf8), seed: 0) >> 59 == 0 }
    run("SADD s", for: close.prefix(1_100)) { "\($0)" }
    #expect(Set(items(bench.run("SPOP s 100"))).count == 100)
    #expect(visits < 2_000)
  }

  @Test("A group that has fallen behind gets its entries in several deliveries")
  func backlog() {
    _ = bench.run("XGROUP CREATE x g 0 MKSTREAM")
    let value = Bytes(repeating: 1, count: 1 << 20)
    for id in 1...9 { _ = bench.run(["XADD", "x", "\(id)", "f"].map { Bytes($0.utf8) } + [value]) }
    let entries: [Reply] = (0..<3).flatMap { _ in items(bench.run("XREADGROUP GROUP g c STREAMS x >")) }
    #expect(entries.map { items($0)[0] } == (1...9).map { Reply.bulk("\($0)-0") })
  }

  @Test("XAUTOCLAIM examines ten entries for each one requested, and says where to continue")
  func claiming() {
    _ = bench.run("XGROUP CREATE x g 0 MKSTREAM")
    for id in 1...30 { _ = bench.run("XADD x \(id) f v") }
    for line in ["XREADGROUP GROUP g c STREAMS x >", "XDEL x 25"] { _ = bench.run(line) }
    #expect(bench.run("XAUTOCLAIM x g d 1000 0 COUNT 2") == .array([.bulk("21-0"), .bulks(), .bulks()]))
    #expect(
      bench.run("XAUTOCLAIM x g d 1000 21 COUNT 2") == .array([.bulk("0-0"), .bulks(), .bulks("25-0")]))
  }

  @Test("Many small collections are reclaimed together")
  func smallGarbage() {
    for number in 0...200 { _ = bench.run("HSET h\(number) a 1 b 2") }
    run("DEL", for: 0..<200) { "h\($0)" }
    bench.keyspace.reclaimGarbage(limit: 1_000)
    #expect(!bench.keyspace.hasGarbage)
    #expect(bench.run("HGET h200 b") == .bulk("2"))
  }

  @Test("Reclaiming keeps up with a client that replaces a collection again and again")
  func steadyGarbage() {
    run("SADD s", for: 0..<300) { "\($0)" }
    var machine = KeyValueMachine()
    machine.keyspace = bench.keyspace
    let call = KeyValueCall(
      namespace: bench.namespace, arguments: ["SUNIONSTORE", "copy", "s"].map { Bytes($0.utf8) })
    for _ in 0..<5 {
      machine.keyspace.meter = WorkMeter()
      #expect(machine.perform(.run([call], watched: [])) == .replies([.integer(300)]))
    }
    #expect(!machine.keyspace.hasGarbage)
  }

  @Test("Long members of a removed collection are reclaimed a few at a time")
  func longGarbage() {
    let value = Bytes(repeating: 1, count: 1 << 20)
    _ = bench.run([Bytes("RPUSH".utf8), Bytes("l".utf8), value, value, value])
    _ = bench.run("DEL l")
    for left in [2, 1, 0, 0] {
      bench.keyspace.reclaimGarbage(limit: 16)
      #expect(bench.keyspace.counts.bytes >> 20 == left)
    }
    #expect(!bench.keyspace.hasGarbage)
  }
}
