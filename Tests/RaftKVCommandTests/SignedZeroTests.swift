import RaftCore
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Negative zero and infinity as scores")
struct SignedZeroTests {
  private static let many = (0..<130).map { " -0 m\($0)" }.joined()
  private static let start = [
    "ZADD small -0 a", "ZADD long 1 \(String(repeating: "x", count: 65)) -0 a", "ZADD many -0 a" + many,
  ]

  @Test("level 7 has the scores of Redis, and level 6 keeps its own")
  func scores() {
    let cases: [(lines: String, old: String?, new: String?)] = [
      ("ZADD k -0 a", "-0", "0"), ("ZINCRBY k -0 a", "-0", "0"), ("ZADD k -1e-400 a", "-0", nil),
      ("ZADD k -0.0e5 a", "-0", "0"), ("COPY long k", "-0", "-0"), ("COPY many k", "-0", "-0"),
      ("ZADD k -0 a;ZADD k" + Self.many, "-0", "0"), ("ZDIFFSTORE k 1 long", "-0", "-0"),
      ("ZINTERSTORE k 2 long many", "-0", "0"), ("ZRANGESTORE k long 0 -1", "-0", "0"),
      ("ZRANGESTORE k many 0 -1", "-0", "-0"), ("ZRANGESTORE k many 0 0 BYSCORE", "-0", "0"),
      ("ZUNIONSTORE k 2 many long WEIGHTS -1 1 AGGREGATE MIN", "0", "-0"),
      ("ZUNIONSTORE k 2 long many WEIGHTS 1 -1 AGGREGATE MAX", "0", "-0"),
      ("ZADD k 1 a;ZINTERSTORE k 2 k long WEIGHTS 1 inf", "1", "0"),
      ("ZADD k 1 a;ZINTERSTORE k 2 k long WEIGHTS 1 inf AGGREGATE MIN", "0", "1"),
    ]
    for level in [6, 7] as [UInt8] {
      var log = MachineLog(level: level)
      log.run(Self.start)
      for (lines, old, new) in cases {
        let found = log.run("DEL k;\(lines);ZSCORE k a".split(separator: ";").map(String.init)).last
        let expected: Reply = (level == 6 ? old : new).map(Reply.double) ?? .null
        #expect(found == expected, "level \(level): \(lines.prefix(70))")
      }
    }
  }

  @Test("from level 7 on, NX skips a member whose sum would not be a number")
  func skipping() {
    for level in [6, 7] as [UInt8] {
      var log = MachineLog(level: level)
      let replies: [Reply] = log.run(["ZADD k -inf a", "ZADD k NX INCR inf a"])
      let expected: Reply = level == 6 ? .error("ERR resulting score is not a number (NaN)") : .null
      #expect(replies.last == expected)
    }
  }

  @Test("a restored set keeps the sign only if it is large")
  func restoring() {
    var (old, new) = (MachineLog(level: 6), MachineLog())
    old.run(Self.start)
    for (key, score) in [("small", "0"), ("long", "-0"), ("many", "-0")] {
      var words = ["RESTORE", key, "0"].map { Bytes($0.utf8) }
      if case .bulk(let dump) = old.run("DUMP \(key)") { words.append(dump) }
      new.apply(.run([KeyValueCall(namespace: MachineLog.namespace, arguments: words)]))
      #expect(new.run("ZSCORE \(key) a") == .double(score), "\(key)")
    }
  }
}
