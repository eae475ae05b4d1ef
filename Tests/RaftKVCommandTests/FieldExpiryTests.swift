import RaftCore
import RaftStateMachine
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("The expiry of the fields of hashes")
struct FieldExpiryTests {
  private let bench = CommandBench()

  private func numbers(_ values: Int64...) -> Reply { .array(values.map { .integer($0) }) }

  private static func pairs(of keyspace: Keyspace, in table: StoredTable? = nil) -> [[Bytes]] {
    var pairs: [[Bytes]] = []
    keyspace.backend.scan(from: table?.prefix ?? [], to: table?.end) { key, value in
      pairs.append([key, value])
      return true
    }
    return pairs
  }

  @Test("an expired field is absent before it's reclaimed, and a new value starts without an expiry")
  func absent() {
    _ = bench.run("HSET h a 1 b 2 c 3 d 4")
    #expect(bench.run("HPEXPIRE h 1500 FIELDS 4 a b c none") == numbers(1, 1, 1, -2))
    #expect(bench.run("HINCRBY h a 1") == .integer(2))
    #expect(bench.run("HTTL h FIELDS 2 a d") == numbers(2, -1))
    bench.wait(1_500)
    #expect(bench.run("HMGET h a d") == .array([.null, .bulk("4")]))
    #expect(bench.run("HKEYS h") == .bulks("d") && bench.run("HRANDFIELD h -2") == .bulks("d", "d"))
    #expect(bench.run("HSCAN h 0") == .array([.bulk("0"), .bulks("d", "4")]))
    #expect(bench.run("HEXISTS h a") == .integer(0) && bench.run("HDEL h a") == .integer(0))
    #expect(bench.run("HPERSIST h FIELDS 1 a") == numbers(-2))
    #expect(bench.run("HINCRBY h a 5") == .integer(5) && bench.run("HSET h b 7") == .integer(1))
    #expect(bench.run("HTTL h FIELDS 3 a b c") == numbers(-1, -1, -2))
    bench.keyspace.reclaimExpired(limit: 10)
    #expect(bench.run("HLEN h") == .integer(3) && bench.keyspace.nextExpiry == nil)
    #expect(bench.run("HEXPIRE h 0 FIELDS 3 a b d") == numbers(2, 2, 2))
    #expect(bench.run("EXISTS h") == .integer(0) && Self.pairs(of: bench.keyspace, in: .members).isEmpty)
  }

  @Test("reclaiming is limited, goes on, and removes the key with its last field", arguments: [false, true])
  func reclaiming(isPacked: Bool) {
    let value = String(repeating: "v", count: isPacked ? 1 : 65)
    let fields = (0..<25).map { "f\($0)" }
    _ = bench.run("HSET h " + fields.map { "\($0) \(value)" }.joined(separator: " "))
    _ = bench.run("HPEXPIRE h 10 FIELDS 25 " + fields.joined(separator: " "))
    bench.wait(10)
    for left: Int64 in isPacked ? [0] : [15, 5, 0] {
      bench.keyspace.reclaimExpired(limit: 10)
      #expect(bench.run("HLEN h") == .integer(left))
    }
    for table in [StoredTable.values, .members, .expiries] {
      #expect(Self.pairs(of: bench.keyspace, in: table).isEmpty)
    }
  }

  @Test("expiries follow their hash", arguments: ["RENAME h t", "COPY h t", "DUMP h"])
  func following(line: String) {
    _ = bench.run("HSET h a 1 b 2 c 3")
    _ = bench.run("HPEXPIRE h 10 FIELDS 1 a")
    _ = bench.run("HPEXPIRE h 20 FIELDS 1 b")
    if case .bulk(let dump) = bench.run(line) {
      #expect(bench.run(["RESTORE", "t", "0"].map { Bytes($0.utf8) } + [dump]) == .ok)
    }
    _ = bench.run("DEL h")
    #expect(bench.run("HPTTL t FIELDS 3 a b c") == numbers(10, 20, -1))
    bench.wait(10)
    bench.keyspace.reclaimExpired(limit: 10)
    #expect(bench.run("HLEN t") == .integer(2) && bench.keyspace.nextExpiry == bench.keyspace.time + 10)
  }

  @Test("undoing restores every record")
  func undoing() throws {
    _ = bench.run("HSET h a 1 b 2")
    _ = bench.run("HPEXPIRE h 10 FIELDS 1 a")
    let before = Self.pairs(of: bench.keyspace)
    let script =
      "redis.call('hpexpire','h',5,'fields',1,'b');redis.call('hset','h','a',2);local\ts=('x'):rep(1e9)"
    guard case .error = bench.run("EVAL \(script) 0") else {
      throw CommandError("the script must be refused")
    }
    #expect(Self.pairs(of: bench.keyspace) == before)
  }

  @Test(
    "a replica that restarts from a snapshot at every step has the same replies and bytes",
    arguments: 1...6 as ClosedRange<UInt64>)
  func replicas(seed: UInt64) throws {
    var (steady, restarted, time) = (KeyValueMachine(), KeyValueMachine(), UInt64(1_000))
    for step in 1...150 as ClosedRange<UInt64> {
      let number = ByteHash.hash([UInt8(step)], seed: seed)
      let (key, other, field, span) = (number >> 8 & 1, number >> 9 & 3, number >> 12 & 3, number >> 16 & 15)
      let lines = [
        "HSET \(key) 0 1 1 1 2 1 3 1 4 1 5 1 6 1", "HSET \(key) \(field) 1",
        "HPEXPIRE \(key) \(span) FIELDS 1 \(field)",
        "HPEXPIRE \(key) \(span) FIELDS 6 0 1 2 3 4 5", "HPERSIST \(key) FIELDS 1 \(field)",
        "HDEL \(key) \(field)",
        "HINCRBY \(key) \(field) 1", "COPY \(key) \(other) REPLACE", "RENAME \(key) \(other)",
        "PEXPIRE \(key) \(span)",
        "HGETALL \(key)", span == 0 ? "FLUSHDB" : "MOVE \(key) 1",
      ]
      let words = lines[Int(number >> 32) % lines.count].split(separator: " ").map { Bytes($0.utf8) }
      let command = KeyValueCommand.run([
        KeyValueCall(namespace: Bytes("default".utf8), arguments: Words(words))
      ])
      time += number >> 24 & 3
      let context = ApplyContext(revision: step, time: time)
      #expect(steady.apply(command, at: context) == restarted.apply(command, at: context))
      var writer = SnapshotWriter()
      restarted.snapshot(into: &writer)
      var reader = SnapshotReader(writer.writer.bytes)
      restarted = KeyValueMachine()
      try restarted.restore(from: &reader)
      try #require(Self.pairs(of: steady.keyspace) == Self.pairs(of: restarted.keyspace))
    }
    for step in 151...160 as ClosedRange<UInt64> {
      _ = steady.apply(.tick, at: ApplyContext(revision: step, time: time + 100))
    }
    #expect(steady.keyspace.nextExpiry == nil)
  }
}
