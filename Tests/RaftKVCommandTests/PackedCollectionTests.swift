import RaftCore
import RaftStateMachine
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Small collections are packed into the record of their key")
struct PackedCollectionTests {
  private static func words(_ reply: Reply) -> [String] {
    switch reply {
    case .bulk(let bytes): [String(decoding: bytes, as: UTF8.self)]
    case .integer(let number): ["\(number)"]
    case .double(let text), .error(let text), .status(let text): [text]
    case .array(let items), .set(let items): items.flatMap(words)
    case .map(let pairs), .pairs(let pairs):
      pairs.map { (words($0.key) + words($0.value)).joined(separator: "=") }
    default: ["nil"]
    }
  }

  private static func series(_ count: Int, _ pattern: String) -> String {
    let parts = pattern.split(separator: "#", omittingEmptySubsequences: false)
    return (0..<count).map { " " + parts.joined(separator: "\($0)") }.joined()
  }

  private static func pairs(_ log: MachineLog, in table: StoredTable) -> [[Bytes]] {
    var pairs: [[Bytes]] = []
    log.machine.keyspace.backend.scan(from: table.prefix, to: table.end) { key, value in
      pairs.append([key, value])
      return true
    }
    return pairs
  }

  @Test("the order is that of Redis, also after COPY, RESTORE and a snapshot")
  func order() throws {
    let cases = [
      ("HSET k last 1 tokens 2 a 3;HSET k last 007", "HGETALL", "last=007 tokens=2 a=3"),
      ("HSET k c 1 b 2 a 3;HDEL k c;HSETEX k EX 9 FIELDS 2 c 4 b 5", "HGETALL", "b=5 c=4 a=3"),
      ("SADD k 128 -129 0 -9223372036854775808 -1", "SMEMBERS", "-9223372036854775808 -129 -1 0 128"),
      ("SADD k 5 4 c 1", "SMEMBERS", "4 5 c 1"), ("SADD k c 5 4;SREM k c", "SMEMBERS", "5 4"),
    ]
    for (lines, read, expected) in cases {
      var log = MachineLog()
      log.run(lines.split(separator: ";").map(String.init) + ["COPY k copy"])
      guard case .bulk(let dump) = log.run("DUMP k") else { throw CommandError("no dump") }
      let restore = ["RESTORE", "restored", "0"].map { Bytes($0.utf8) } + [dump]
      log.apply(.run([KeyValueCall(namespace: MachineLog.namespace, arguments: restore)]))
      var reader = SnapshotReader(log.snapshot)
      log.machine = KeyValueMachine()
      try log.machine.restore(from: &reader)
      let found = ["k", "copy", "restored"].map {
        Self.words(log.run("\(read) \($0)")).joined(separator: " ")
      }
      #expect(found == [expected, expected, expected] && Self.pairs(log, in: .members).isEmpty)
    }
  }

  @Test("a write packs a collection of level 6, and one more member than Redis packs unpacks it")
  func thresholds() {
    let long = String(repeating: "x", count: 64)
    let cases = [
      ("HSET", Self.series(511, "f# v"), "a 1", "b 1", "listpack hashtable"),
      ("HSET", "a 1", "a \(long)", "a \(long)x", "listpack hashtable"),
      ("SADD", Self.series(511, "#"), "-1", "-2", "intset hashtable"),
      ("SADD", Self.series(127, "#"), "-1", "a", "intset hashtable"),
      ("SADD", Self.series(127, "#"), long, "a", "listpack hashtable"),
      ("ZADD", Self.series(127, "# m#"), "1 a", "1 b", "listpack skiplist"),
      ("RPUSH", Self.series(120, long), long, long + long + long + long, "listpack quicklist"),
    ]
    for (command, old, last, beyond, expected) in cases {
      var log = MachineLog(level: 6)
      log.run(["\(command) k \(old)", "EXPIRE k 9"])
      log.level = 7
      var found: [String] = []
      for members in [last, beyond] {
        found += Self.words(log.run(["\(command) k \(members)", "OBJECT ENCODING k"])[1])
        log.apply(.tick)
        #expect(Self.pairs(log, in: .members).isEmpty == (members == last) && log.run("TTL k") == .integer(9))
      }
      #expect(found.joined(separator: " ") == expected)
    }
  }

  /// Commands in which `m` stands for a member, `n` for a number and `c` for a score.
  private static let patterns = """
    HSET h m m m m;HDEL h m;HGET h m;HINCRBY h m n;HEXPIRE h n FIELDS 2 m m;HPERSIST h FIELDS 1 m;HTTL h FIELDS 2 m m;\
    HGETALL h;SADD s m m;SADD t n;SREM s m;SMOVE s t m;SINTER s t;SDIFF s t;SUNION t s;ZADD z c m c m;ZINCRBY z c m;\
    ZREM z m;ZRANK z m;ZRANGE z n n REV WITHSCORES;ZRANGE z c c BYSCORE REV LIMIT n n;ZCOUNT z (1 c;ZPOPMAX z;\
    ZRANGEBYLEX z (1 [b;ZREMRANGEBYSCORE z c (1;ZINTER 2 z s;LPUSH l m m;RPUSH l m m;RPOP l n;LSET l n m;LREM l n m;\
    LINSERT l AFTER m m;LTRIM l 1 -2;LPOS l m RANK n COUNT n MAXLEN 5;LRANGE l 0 -1;LMOVE l l LEFT RIGHT
    """.split(separator: ";")

  private static func line(_ step: Int, seed: UInt64) -> String {
    var number = ByteHash.hash(Bytes("\(step)".utf8), seed: seed)
    func one(of choices: [Substring]) -> Substring {
      defer { number /= UInt64(choices.count) }
      return choices[Int(number % UInt64(choices.count))]
    }
    let long = Substring(String(repeating: "x", count: step % 250 < 180 ? 64 : 3_000))
    let slots: [Substring: [Substring]] = [
      "m": ["a", "b", "0", "1", "01", "-200", "9223372036854775807", long],
      "n": ["0", "1", "2", "5", "-1", "-2"], "c": ["0", "-0", "1", "1.5", "-3", "1e19", "inf"],
    ]
    return one(of: patterns).split(separator: " ").map { one(of: slots[$0] ?? [$0]) }.joined(separator: " ")
  }

  private static func withoutSignOfZero(_ word: String) -> String {
    word.hasSuffix("-0") ? "\(word.dropLast(2))0" : word
  }

  @Test("replies are those of level 6 apart from order and the sign of zero, and no record is left behind")
  func bothForms() {
    for seed in 0..<10 as Range<UInt64> {
      var (old, new) = (MachineLog(level: 6), MachineLog(level: 6))
      for step in 0..<250 {
        if step == 60 * Int(seed % 2) { new.level = 7 }
        let line = Self.line(step, seed: seed)
        let replies = [old.run(line), new.run(line)].map(Self.words).map {
          line.hasPrefix("S") || line.hasPrefix("HGETALL") ? $0.sorted() : $0.map(Self.withoutSignOfZero)
        }
        #expect(replies[0] == replies[1], "seed \(seed), step \(step): \(line.prefix(60))")
      }
      new.run("DEL h s t z l")
      new.apply(.tick)
      #expect(new.machine.keyspace.counts.bytes == 0 && Self.pairs(new, in: .expiries).isEmpty)
    }
  }

  @Test("a transaction holds only its changes to a long record, and undoes them")
  func undoing() {
    var log = MachineLog()
    let long = String(repeating: "x", count: 60)
    log.run(["HSET h" + Self.series(100, "f#\(long) \(long)"), "RPUSH l" + Self.series(17, long)])
    log.set(.workMemoryLimit, 1 << 20)
    let lines = (0..<150).flatMap { ["HINCRBY h n\($0 % 9) 99", Self.line(100 + $0, seed: 1)] }
    let before = Self.pairs(log, in: .values)
    let refused = log.run(lines + ["SETRANGE big 2000000 x"], marks: .transaction)
    #expect(refused.contains { $0.isOverBudget } && Self.pairs(log, in: .values) == before)
    let accepted = log.run(lines.filter { $0.hasPrefix("HINCRBY h n") }, marks: .transaction)
    let renewed = log.run((0..<150).map { "EXPIRE h \(60 + $0)" }, marks: .transaction)
    #expect(!(accepted + renewed).contains { $0.isOverBudget })
  }

  @Test("a damaged record is refused, or stays readable under all commands")
  func damage() {
    var start = MachineLog()
    start.run([
      "HSETEX h EX 9 FIELDS 2 a 1 b c", "SADD s a b 1", "SADD t 1 2", "ZADD z 1.5 a 2 b", "RPUSH l a 1",
    ])
    for pair in Self.pairs(start, in: .values) {
      for place in 11..<pair[1].count {
        var (log, record) = (start, pair[1])
        record[place] ^= [1, 3, 0x40, 0xE0][place % 4]
        guard StoredValue.isReadable(record) else { continue }
        log.machine.keyspace.backend.put(record, for: pair[0])
        log.run((150..<220).map { Self.line($0, seed: UInt64(place)) })
        #expect(Self.pairs(log, in: .values).allSatisfy { StoredValue.isReadable($0[1]) })
      }
    }
  }

  @Test("the commands and options of newer versions of Redis need level 7")
  func newer() {
    var log = MachineLog(level: 6)
    log.run(["ZADD z 1 a 2.5 b", "HSET h a 1"])
    let cases: [(UInt8, String, String)] = [
      (6, "ZRANK z b WITHSCORE", "ERR wrong number of arguments for 'zrank' command"),
      (6, "HSCAN h 0 NOVALUES", "ERR syntax error"), (7, "ZREVRANK z b WITHSCORE", "0 2.5"),
      (7, "HSCAN h 0 NOVALUES COUNT 5", "0 a"), (7, "HSETEX h FNX FIELDS 2 b 2 a 2", "0"),
      (7, "HSETEX h EX 5 FIELDS 2 b 2 c 3", "1"), (7, "HSETEX h FXX KEEPTTL FIELDS 1 b 4", "1"),
      (7, "HGETEX h PERSIST FIELDS 2 c d", "3 nil"), (7, "HGETEX h PX 7000 FIELDS 1 a", "1"),
      (7, "HTTL h FIELDS 3 a b c", "7 5 -1"), (7, "HGETDEL h FIELDS 2 b b", "4 nil"),
      (7, "HSETEX h FIELDS 2 a 1", "ERR wrong number of arguments"), (7, "HSETEX h PXAT 1 FIELDS 1 c 1", "1"),
      (7, "HGETEX h EX 0 FIELDS 1 a", "1"), (7, "EXISTS h", "0"), (6, "RPUSH l _2 1", "2"),
      (6, "SORT l", "ERR One or more scores can't be converted into double"), (7, "SORT l", "1  2"),
    ]
    for (level, line, expected) in cases {
      log.level = level
      #expect(Self.words(log.run(line)).joined(separator: " ") == expected, "\(line)")
    }
  }
}
