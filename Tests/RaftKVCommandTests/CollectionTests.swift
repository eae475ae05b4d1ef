import RaftCore
import RaftStateMachine
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Large collections store each member separately")
struct CollectionTests {
  private let bench = CommandBench()

  private func pairs(_ prefix: Bytes = []) -> Int {
    var count = 0
    bench.keyspace.backend.scan(from: prefix, to: prefix.afterAllWithPrefix) { key, _ in
      if StoredTable(of: key) != .removals { count += 1 }
      return true
    }
    return count
  }

  private func run(_ words: String...) -> Reply { bench.run(words.map { Bytes($0.utf8) }) }

  /// Pseudorandom numbers that are the same in every run.
  private struct Numbers {
    var state: UInt64

    mutating func below(_ end: Int) -> Int {
      state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
      return Int((state >> 33) % UInt64(end))
    }
  }

  @Test("Replicas with and without hints about blocks give the same answers, for the same work")
  func hints() {
    let (bench, forgetful) = (CommandBench(level: 8), CommandBench(level: 8))
    var numbers = Numbers(state: 1)
    var stale = LegacyRankBlockFinder()
    for step in 0..<2_400 {
      let line =
        step == 1_500
        ? "ZREMRANGEBYRANK z 100 900"
        : step % 50 == 0
          ? "ZRANK z m\(numbers.below(3_000))" : "ZADD z \(numbers.below(99)) m\(numbers.below(3_000))"
      // Hints that lack newer blocks, and name removed ones.
      if step == 900 { stale = bench.keyspace.blocks }
      if step > 900, step % 7 == 0 { bench.keyspace.blocks = stale }
      forgetful.keyspace.blocks = LegacyRankBlockFinder()
      let isSame = bench.run(line) == forgetful.run(line) && bench.keyspace.meter == forgetful.keyspace.meter
      #expect(isSame, "step \(step): \(line)")
    }
  }

  @Test(
    "Ranks and ranges of a large sorted set match those of a sorted list", .long, arguments: [1, 2], [8, 9])
  func ranks(seed: UInt64, level: UInt8) throws {
    bench.use(level: level)
    var numbers = Numbers(state: seed)
    var model: [String: Int] = [:]
    for step in 0..<6_000 {
      let member = "m\(numbers.below(2_500))"
      if numbers.below(4) == 0 || step > 5_000 {
        #expect(run("ZREM", "z", member) == .integer(model.removeValue(forKey: member) == nil ? 0 : 1))
      } else {
        let score = numbers.below(500)
        #expect(run("ZADD", "z", "\(score)", member) == .integer(model[member] == nil ? 1 : 0))
        model[member] = score
      }
    }
    let sorted = model.sorted { ($0.value, $0.key) < ($1.value, $1.key) }
    #expect(run("ZCARD", "z") == .integer(Int64(sorted.count)))
    for rank in stride(from: 0, to: sorted.count, by: 97) {
      let (member, score) = sorted[rank]
      #expect(run("ZRANK", "z", member) == .integer(Int64(rank)))
      #expect(run("ZREVRANK", "z", member) == .integer(Int64(sorted.count - 1 - rank)))
      let end = min(rank + 4, sorted.count - 1)
      #expect(run("ZRANGE", "z", "\(rank)", "\(end)") == .array(sorted[rank...end].map { .bulk($0.key) }))
      let below = sorted.filter { $0.value <= score }.suffix(3).reversed()
      #expect(
        run("ZREVRANGEBYSCORE", "z", "\(score)", "-inf", "LIMIT", "0", "3")
          == .array(below.map { .bulk($0.key) }))
      #expect(run("ZCOUNT", "z", "\(score)", "+inf") == .integer(Int64(sorted.count { $0.value >= score })))
    }
    for (member, _) in sorted { _ = run("ZREM", "z", member) }
    #expect(run("EXISTS", "z") == .integer(0))
    #expect(pairs([0, 0, 0, 0, 8]) == 0)
  }

  @Test("Lists match arrays, wherever elements are added and removed", .long, arguments: [1, 2])
  func lists(seed: UInt64) {
    var numbers = Numbers(state: seed)
    var model: [String] = []
    for _ in 0..<2_000 {
      let element = "e\(numbers.below(6))"
      switch numbers.below(8) {
      case 0, 1:
        _ = run("LPUSH", "l", element)
        model.insert(element, at: 0)
      case 2, 3:
        _ = run("RPUSH", "l", element)
        model.append(element)
      case 4:
        _ = run("LPOP", "l")
        if !model.isEmpty { model.removeFirst() }
      case 5:
        _ = run("LINSERT", "l", "AFTER", element, "x")
        if let place = model.firstIndex(of: element) { model.insert("x", at: place + 1) }
      case 6:
        _ = run("LREM", "l", "-2", element)
        for _ in 0..<2 { if let place = model.lastIndex(of: element) { model.remove(at: place) } }
      default:
        let (first, last) = (numbers.below(3), numbers.below(3))
        _ = run("LTRIM", "l", "\(first)", "\(-last - 1)")
        model = Array(model.dropFirst(first).dropLast(last))
      }
      #expect(run("LRANGE", "l", "0", "-1") == .array(model.map { .bulk($0) }))
    }
  }

  @Test("Removing a collection is one change, and its members are removed gradually")
  func reclaiming() {
    for number in 0..<600 { _ = run("HSET", "h", "f\(number)", "v") }
    for number in 0..<500 { _ = run("SADD", "s", "m\(number)") }
    _ = run("DEL", "h")
    #expect(bench.keyspace.meter.units < 100_000)
    #expect(run("HGET", "h", "f1") == .null)
    _ = run("HSET", "h", "f1", "new")
    #expect(bench.keyspace.hasGarbage)
    for _ in 0..<20 { bench.keyspace.reclaimGarbage(limit: 100) }
    #expect(!bench.keyspace.hasGarbage)
    #expect(run("HGETALL", "h") == .map([.init(.bulk("f1"), .bulk("new"))]))
    #expect(run("SCARD", "s") == .integer(500))
    _ = run("RENAME", "s", "t")
    #expect(run("SCARD", "t") == .integer(500))
    _ = run("SET", "t", "text")
    for _ in 0..<20 { bench.keyspace.reclaimGarbage(limit: 100) }
    #expect(pairs([0, 0, 0, 0, 8]) == 0)
    _ = run("FLUSHALL")
    #expect(pairs() == 0)
    #expect(bench.keyspace.counts.bytes == 0)
  }

  @Test("A rejected command and a stopped script leave all members unchanged")
  func undoing() {
    _ = run("RPUSH", "l", "a", "b", "c")
    _ = run("SADD", "s", "a")
    _ = run("ZADD", "old", "1", "a")
    _ = run("DEL", "old")
    let (before, bytes) = (pairs(), bench.keyspace.counts.bytes)
    #expect(run("SMOVE", "s", "l", "a") == .wrongType)
    let endless =
      "redis.call('RPUSH','l','x') redis.call('DEL','s') redis.call('ZADD','z',1,'m') while true do type(1) end"
    #expect(run("EVAL", endless, "0").isOverBudget)
    #expect(run("LRANGE", "l", "0", "-1") == .bulks("a", "b", "c"))
    #expect(run("SMEMBERS", "s") == .set([.bulk("a")]))
    #expect(pairs() == before)
    #expect(bench.keyspace.counts.bytes == bytes)
    // A failed command is undone alone, and the script continues.
    let caught =
      "redis.call('SET','k','1') redis.pcall('LMOVE','l','k','LEFT','LEFT') return redis.call('LLEN','l')"
    #expect(run("EVAL", caught, "0") == .integer(3))
  }

  @Test("RESTORE restores what DUMP writes, and nothing else")
  func dumps() throws {
    for line in ["HSET h a 1 b 2", "SADD s 1 x", "ZADD z 1.5 a 2 b", "RPUSH l a b a", "SET t text"] {
      _ = bench.run(line)
    }
    for (key, command) in [("h", "HGETALL"), ("s", "SCARD"), ("z", "ZPOPMAX"), ("l", "RPOP"), ("t", "GET")] {
      guard case .bulk(let dump) = run("DUMP", key) else {
        Issue.record("\(key) has no dump")
        continue
      }
      #expect(bench.run([Bytes("RESTORE".utf8), Bytes("copy".utf8), Bytes("0".utf8), dump]) == .ok)
      #expect(run(command, "copy") == run(command, key))
      _ = run("DEL", "copy")
      for place in dump.indices {
        var damaged = dump
        damaged[place] ^= 1
        guard case .error = bench.run([Bytes("RESTORE".utf8), Bytes("copy".utf8), Bytes("0".utf8), damaged])
        else {
          Issue.record("a dump with another byte at \(place) is taken")
          continue
        }
      }
    }
  }

  @Test("RESTORE restores a stream with its groups, and rejects a made-up one")
  func streamDumps() {
    func restore(_ dump: Bytes) -> Reply {
      bench.run(["RESTORE", "copy", "0"].map { Bytes($0.utf8) } + [dump, Bytes("REPLACE".utf8)])
    }
    for line in [
      "XGROUP CREATE x g 0 MKSTREAM", "XADD x 1 a b", "XADD x 2 c d", "XREADGROUP GROUP g c STREAMS x >",
      "XDEL x 2",
    ] {
      _ = bench.run(line)
      if case .bulk(let dump) = run("DUMP", "x") { #expect(restore(dump) == .ok) }
      #expect(bench.run("XINFO STREAM copy FULL") == bench.run("XINFO STREAM x FULL"))
    }
    var forged =
      Bytes("RN1".utf8) + [8] + StreamEntryCodec.encoded([[97], Bytes(repeating: 0, count: 8)]).array
    forged.append(littleEndian: ByteHash.hash(forged, seed: 0))
    #expect(restore(forged) == .error("ERR DUMP payload version or checksum are wrong"))
  }

  @Test("A snapshot restores all collections, and new ones share no members with old ones")
  func snapshot() throws {
    for number in 0..<600 { _ = run("ZADD", "z", "\(number % 7)", "m\(number)") }
    for line in ["HSET h a 1", "RPUSH l a b", "SADD s 1 2", "DEL s"] { _ = bench.run(line) }
    let rank = run("ZRANK", "z", "m6")
    var machine = KeyValueMachine()
    machine.keyspace = bench.keyspace
    var writer = SnapshotWriter()
    machine.snapshot(into: &writer)
    var restored = KeyValueMachine()
    var reader = SnapshotReader(writer.writer.bytes)
    try restored.restore(from: &reader)
    #expect(restored.keyspace.counts.bytes == bench.keyspace.counts.bytes)
    bench.keyspace = restored.keyspace
    #expect(run("ZRANK", "z", "m6") == rank)
    #expect(run("HGETALL", "h") == .map([.init(.bulk("a"), .bulk("1"))]))
    _ = run("SADD", "s", "3")
    #expect(run("SMEMBERS", "s") == .set([.bulk("3")]))
  }
}
