import RaftCore
import RaftKVSupport
import RaftStateMachine
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

extension Reply {
  /// The parts of a reply, separated by spaces.
  fileprivate var flat: String {
    switch self {
    case .bulk(let bytes): String(decoding: bytes, as: UTF8.self)
    case .integer(let number): "\(number)"
    case .status(let text), .error(let text), .double(let text): text
    case .array(let items): items.map(\.flat).joined(separator: " ")
    case .map(let pairs), .streams(let pairs): Reply.array(pairs.flatMap { [$0.key, $0.value] }).flat
    default: "nil"
    }
  }
}

@Suite("Strings, streams and scripts as in Redis after 7.0")
struct NewerCommandTests {
  /// Runs commands, separated by semicolons or lines. The text after `=>` is a part of the reply.
  private func check(_ script: String, on bench: CommandBench = CommandBench(), level: UInt8 = 7) {
    bench.keyspace.rules = Rules(ApplyContext(revision: 0, time: 0, level: level))
    for line in script.split(whereSeparator: { $0 == ";" || $0 == "\n" }) {
      let parts = line.split(separator: " => ")
      let reply = bench.run(InlineCommandParser.split(Bytes(parts[0].utf8)[...]) ?? []).flat
      let isRight = parts.count == 1 ? !reply.hasPrefix("ERR") : " \(reply) ".contains(" \(parts[1]) ")
      #expect(isRight, "\(line): \(reply)")
      bench.wait(1)
    }
  }

  @Test(
    "the options of Redis 8.8 and Valkey 9.1 are errors below level 12",
    arguments: [
      "XADD s KEEPREF MAXLEN 9 * a 1", "XADD s IDMP p m * a 1", "XTRIM s MAXLEN 0 ACKED", "BITOP ONE a b",
      "XREADGROUP GROUP g c CLAIM 0 STREAMS s >", "ZUNION 1 z AGGREGATE COUNT", "ZSCAN z 0 NOSCORES",
      "INCREX n",
      "HSETEX h NX FIELDS 1 a 1", "GEOSEARCH z BYPOLYGON 3 0 0 1 0 0 1", "MSETEX 1 a 1",
      "XNACK s g FAIL IDS 1 1",
    ])
  func level12(_ request: String) {
    check("XGROUP CREATE s g 0 MKSTREAM; ZADD z 1 a; \(request) => ERR", level: 11)
    check("XGROUP CREATE s g 0 MKSTREAM; ZADD z 1 a; \(request)", level: 12)
  }

  @Test("CLAIM reaches all entries of a group that was large before its first use, and passes lost ones once")
  func largeClaims() {
    let bench = CommandBench()
    let entries = (1...2_500).map { "XADD s \($0) f v" }.joined(separator: ";")
    check("\(entries); XGROUP CREATE s g 0; XREADGROUP GROUP g a STREAMS s >", on: bench, level: 11)
    let claim = "XREADGROUP GROUP g b CLAIM 60000 STREAMS s >"
    check("XTRIM s MINID 1201; XNACK s g FAIL IDS 1 2500 => 1", on: bench, level: 12)
    bench.wait(60_000)
    check("\(claim) => 1201-0; \(claim) => s 2500-0; \(claim) => nil", on: bench, level: 12)
    check(
      "XPENDING s g => 2500 1-0 2500-0 a 1200 b 1300; XINFO STREAM s FULL => nacked-count 0", on: bench,
      level: 12)
  }

  @Test("a stream forgets a message after its duration, and later messages remove its records")
  func expiringMessages() {
    let bench = CommandBench()
    check(
      "XADD s 1 f v; XCFGSET s IDMP-DURATION 5; XADD s IDMP p m * f v; XADD s IDMP q m * f v", on: bench,
      level: 12)
    bench.wait(4_000)
    check(
      "XADD s IDMP p m * f v; XLEN s => 3; XINFO STREAM s => pids-tracked 2 iids-tracked 2", on: bench,
      level: 12)
    bench.wait(1_000)
    check(
      """
      XINFO STREAM s => pids-tracked 0 iids-tracked 0; XADD s IDMP p m * f v; XLEN s => 4
      XINFO STREAM s => pids-tracked 1 iids-tracked 1 iids-added 3 iids-duplicates 1
      """, on: bench, level: 12)
  }

  @Test("from level 9 on, FUNCTION LIST has the descriptions of libraries that were loaded earlier")
  func descriptions() {
    let bench = CommandBench()
    let code = "redis.register_function{function_name='f', callback=function() end, description='Counts'}"
    check("FUNCTION LOAD \"#!lua name=a\\n\(code)\"; FUNCTION LIST => description nil", on: bench, level: 8)
    check("FUNCTION LIST => description Counts", on: bench, level: 9)
  }

  @Test(
    "a score keeps its short text",
    arguments: [
      "1.1", "-0.00001", "1e-7", "1.2345e-4", "0.0012345678", "1.23451234567e+4", "4611686018427387904",
      "1e+19",
      "99999999999999990000000", "5e-324", "1.7976931348623157e+308", "-inf",
    ])
  func scores(_ text: String) {
    let reads = ["ZINCRBY z \(text) a", "ZSCORE z a", "ZSCAN z 0", "ZMPOP 1 z MIN"]
    let scripts = ["{double = ARGV[1] + 0}", "redis.call('echo', ARGV[1] + 0)"].map {
      "EVAL \"return \($0)\" 0 \(text)"
    }
    check((reads + scripts).map { "\($0) => \(text)" }.joined(separator: ";"), level: 8)
  }

  @Test("the text of a double of any exponent fits its buffer, and reads as the same number")
  func roundTrip() {
    var random = RandomSource(seed: 1)
    for exponent: UInt in 0..<2_047 {
      for bits in [0, 1, UInt64.max, UInt64.random(in: 0...UInt64.max, using: &random)] {
        let number = Double(sign: .minus, exponentBitPattern: exponent, significandBitPattern: bits)
        let text = ScoreText.bytes(number, by: .latest)
        #expect(ScoreText.parse(text[...]) == number && text.count <= ScoreText.bytesMax)
      }
    }
  }

  @Test(
    "scripts follow Redis 7.4 from level 8 on",
    arguments: [
      ("return redis.call('zincrby', 'z', 1.1, 'a')", "1.1000000000000001", "1.1"),
      ("return redis.call('echo', 0 * -1)", "-0", "0"), ("return {double = 0/0}", "-nan", "nan"),
      ("redis.call('rpush', 'l', 'a') return redis.call('blpop', 'l', 0)", "not allowed", "l a"),
      ("return redis.call('bzpopmin', 'z', 0)", "not allowed", "nil"),
      ("return redis.call('blmpop', 0, 1, 'l', 'left')", "nil", "nil"),
      ("return redis.call('xread', 'block', 0, 'streams', 's', '$')", "BLOCK option", "nil"),
      (
        "return redis.call('xreadgroup', 'group', 'g', 'c', 'block', 0, 'streams', 's', '>')", "BLOCK option",
        "NOGROUP"
      ),
      ("return redis.call('wait', 1, 0)", "not allowed", "0"), ("redis.set_repl(9)", "nil", "Invalid"),
      ("local n = 1 while os.clock() < 0.01 do n = n + 1 end return n", "'os'", "1000"),
    ])
  func laterScripts(script: String, before: String, after: String) {
    check("EVAL \"\(script)\" 0 => \(before)")
    check("EVAL \"\(script)\" 0 => \(after)", level: 8)
  }

  @Test("FCALL ignores case, but older functions that differ only in case stay apart")
  func functionNames() {
    func load(_ library: String, _ name: String) -> String {
      ##"FUNCTION LOAD REPLACE "#!lua name=\##(library)\nredis.register_function('\##(name)', function() return '\##(library)' end)""##
    }
    let bench = CommandBench()
    check("\(load("a", "Go")); \(load("b", "go")); FCALL GO 0 => not found", on: bench)
    check(
      """
      FCALL GO 0 => a; FCALL Go 0 => a; \(load("b", "go")); FCALL go 0 => b; \(load("c", "gO")) => already exists
      FUNCTION DELETE a; FCALL Go 0 => b; FUNCTION LIST LIBRARYNAME B => go; FCALL g 0 => not found
      """, on: bench, level: 8)
  }

  @Test("XDELEX and XACKDEL regard the groups as their policy says")
  func deletions() {
    check("XDELEX s IDS 1 1 => unknown")
    check(
      """
      XDELEX s IDS 2 1 x => -1 -1; XADD s 1 f v; XADD s 2 f v; XADD s 3 f v; XADD s 4 f v; XADD s 5 f v
      XDELEX s ACKED IDS 3 1 1 9 => 1 -1 -1; XGROUP CREATE s g 0; XGROUP CREATE s h 0; XACKDEL s none IDS 1 2 => -1
      XREADGROUP GROUP g c STREAMS s >; XREADGROUP GROUP h c COUNT 3 STREAMS s >; XACKDEL s g IDS 2 2 x => Invalid
      XACKDEL s g ACKED IDS 3 2 2 5 => 2 -1 2; XLEN s => 4; XACKDEL s h IDS 1 2 ACKED => 1; XACKDEL s g IDS 1 3 => 1
      XPENDING s h => 2 3-0 4-0 c 2; XDELEX s DELREF IDS 2 3 4 => -1 1; XPENDING s h => 0; XPENDING s g => 0; XLEN s => 1
      XDELEX s IDS 0 1 => positive; XDELEX s IDS 2 1 => match; XDELEX s ACKED DELREF IDS 1 1 => syntax
      """, level: 8)
  }

  @Test("of two faults of a stream command, the reply names the same one as Redis 8.8")
  func twoFaults() {
    check("SET a 1; XDELEX a IDS 0 1 => positive; XACKDEL a g IDS 0 1 => positive", level: 11)
    check(
      """
      SET a 1; XDELEX a IDS 0 1 => WRONGTYPE; XACKDEL a g IDS 0 1 => WRONGTYPE; XDELEX b IDS 0 1 => positive
      XIDMPRECORD a "" m 1 => producer; XIDMPRECORD b p "" 1 => idempotent; XIDMPRECORD b "" m x => Invalid
      XIDMPRECORD a p m 1 => WRONGTYPE; XIDMPRECORD b p m 1 => no such key
      """, level: 12)
  }

  @Test("BF.INSERT shapes only a new filter, and BF.CARD counts its items")
  func insertions() {
    check(
      """
      BF.CARD f => 0; BF.INSERT f NOCREATE ITEMS a => not found; BF.INSERT f CAPACITY 99999 EXPANSION 4 ITEMS a a ITEMS => 1 0 1
      BF.INSERT f CAPACITY 5 NOCREATE ITEMS a b => 0 1; BF.CARD f => 3; BF.INFO f CAPACITY => 99999; BF.INFO f EXPANSION => 4
      BF.INSERT g NONSCALING ERROR 0.0001 CAPACITY 1 ITEMS a b => 1 ERR non scaling; SET s v; BF.CARD s => WRONGTYPE
      BF.INSERT h ERROR 1 ITEMS a => Bad; BF.INSERT h CAPACITY 0 ITEMS a => Bad; BF.INSERT h EXPANSION -1 ITEMS a => Bad
      BF.INSERT h NOCREATE ITEMS => wrong number; BF.INSERT h NOCREATE ERROR => wrong number; BF.INSERT h x y => Unknown
      BF.INSERT h CAPACITY 9999999999 ITEMS a => could not; EXISTS h => 0
      """, level: 8)
  }

  @Test("SET and the deletions compare values")
  func conditions() {
    check(
      """
      SET k v IFEQ v => nil; SET k v IFDEQ x => nil; SET k a IFNE v => OK; SET k b IFNE a => nil; SET k b IFEQ x GET => a
      SET k v ifeq a EX 9 => OK; TTL k => 9; SET k w IFDNE f7042be43fb80714 => nil; SET k w IFDEQ F7042BE43FB80714 => OK
      SET k v IFEQ => syntax; SET k v IFEQ w NX => syntax; SET k v IFEQ w IFNE x => syntax; GETEX k IFEQ w => syntax
      SET k v IFDEQ a => exactly 16; DELEX k IFEQ => wrong number; DELEX k IF w => Invalid; DELEX k IFNE w => 0
      DELIFEQ k v => 0; DELIFEQ k w => 1; DELEX k IFNE w => 0; DIGEST k => nil; SET k v; DELEX k IFEQ v => 1; RPUSH k a
      SET k v IFEQ a => WRONGTYPE; DELIFEQ k a => WRONGTYPE; DELEX k IFEQ a => string type; DELEX k => 1; EXISTS k => 0
      """)
    check("SET k v IFNE a => syntax; DELEX k => unknown", level: 6)
  }

  @Test("A user who may only write can't guess a value with a condition")
  func userPermissions() throws {
    var user = User(name: Bytes("app".utf8))
    try user.apply([Bytes("%W~k".utf8)])
    let bench = CommandBench()
    bench.context = CommandContext(userPermissions: UserPermissions(user))
    check("SET k v => OK; SET k w IFEQ v => NOPERM", on: bench)
  }

  @Test("DIGEST agrees with Redis 8.8 for each range of lengths")
  func digests() {
    let table = """
      0:2d06800538d394c2 1:c44bdff4074eecdb 3:5f4299fc161c9cbb 4:60dab036a58211f2 8:3a1c2d7c85af88f8
      9:e9612598145bb9dc 16:8355e3a6f61770db 17:9ef341a99de37328 33:e68c56ba88991e58 65:6928c76ce90422d0
      97:e7220282dc4e14f4 128:85c6174c7ff4c46b 129:ec7642b431ba3e5a 240:375a384d957fe865 241:02e8cd95421c6d02
      1024:e5d78bafa45b2aa5 1025:e95c42288f28186e 3000:1b846747012c24aa
      """
    let bench = CommandBench()
    for row in table.split(whereSeparator: \.isWhitespace).map({ $0.split(separator: ":") }) {
      let value: Bytes = (0..<(Int(row[0]) ?? 0)).map { UInt8($0 % 251) }
      _ = bench.run([Bytes("SET".utf8), Bytes("k".utf8), value])
      check("DIGEST k => \(row[1])", on: bench)
    }
  }

  @Test("An intersection is counted up to its limit, over several pages")
  func intersections() {
    let (all, even) = ((0..<200).map { " m\($0)" }.joined(), (0..<200).map { " 1 m\(2 * $0)" }.joined())
    check(
      """
      SADD s \(all); ZADD z \(even); ZINTERCARD 2 s z LIMIT 70 => 70; ZINTERCARD 3 z s z LIMIT 150 => 100
      SINTERCARD 2 s s LIMIT 300 => 200; SINTERCARD 2 s none LIMIT 1 => 0; SINTERCARD 2 none z LIMIT 1 => WRONGTYPE
      """)
  }

  @Test("Groups know their lag, and when their consumers were served")
  func groups() {
    let start = (1...6).map { "XADD s \($0) f v;" }.joined() + "XGROUP CREATE s g 0;"
    let read = "XREADGROUP GROUP g c COUNT 2 STREAMS s >; XINFO GROUPS s => lag"
    check("\(start) \(read) nil; XREAD STREAMS s + => Invalid", level: 6)
    check("\(start) \(read) 4; XTRIM s MAXLEN 3; XINFO GROUPS s => lag 3; \(read) 1; \(read) 0")
    check("\(start) \(read) 4; XDEL s 3 6; \(read) nil; XREAD STREAMS s + => s 5-0; XREAD STREAMS t + => nil")
    check(
      """
      \(start) XGROUP CREATECONSUMER s g c; XINFO CONSUMERS s g => idle 1 inactive -1
      XINFO STREAM s FULL => active-time -1; \(read) 4; \(read) 2; \(read) 0; \(read) 0
      XINFO CONSUMERS s g => pending 6 idle 2 inactive 4
      """)
  }

  @Test(
    "from level 8 on, deliveries, consumers, ranges of bits and weights are those of Redis 7.4",
    arguments: [
      ("XREADGROUP GROUP g c STREAMS s 0; XPENDING s g - + 1", "c 2 1", "c 1 2"),
      ("XCLAIM s g d 0 2 FORCE; XPENDING s g 2 2 1", "d 1 1", "d 1 2"),
      ("XCLAIM s g d 0 1 RETRYCOUNT -1 JUSTID", "Invalid", "1-0"),
      ("XCLAIM s g d 0 9; XINFO GROUPS s", "consumers 1", "consumers 2"),
      (
        "XCLAIM s g d 0 9 TIME 1 RETRYCOUNT 1 FORCE JUSTID LASTID 1; XINFO GROUPS s", "consumers 1",
        "consumers 1"
      ),
      ("XAUTOCLAIM s g d 0 9; XINFO GROUPS s", "consumers 1", "consumers 2"),
      ("XDEL s 2; XREADGROUP GROUP g d STREAMS s >; XINFO GROUPS s", "consumers 1", "consumers 2"),
      ("XGROUP CREATECONSUMER s g c; XINFO CONSUMERS s g", "idle 1", "idle 2"),
      ("BITCOUNT absent 1", "0", "syntax"), ("BITPOS absent 1 x", "-1", "integer"),
      ("RPUSH l item; SETBIT item:weight 15 1; SORT l BY *:weight", "converted", "item"),
    ])
  func levelEight(script: String, before: String, after: String) {
    let start = "XADD s 1 f v; XADD s 2 f v; XGROUP CREATE s g 0; XREADGROUP GROUP g c COUNT 1 STREAMS s >;"
    check("\(start) \(script) => \(before)")
    check("\(start) \(script) => \(after)", level: 8)
  }

  @Test(
    "The index by consumer gives the replies of a scan, also while it catches up", arguments: [30, 2_300])
  func index(count: Int) {
    var (plain, random) = (MachineLog(), RandomSource(seed: UInt64(count)))
    plain.level = 6
    plain.run((1...count).map { "XADD s \($0) f v" })
    let empty = plain.machine.keyspace.countedBytes
    plain.run(["XGROUP CREATE s g 0", "XREADGROUP GROUP g a COUNT \(count - 20) STREAMS s >"])
    var indexed = plain
    indexed.level = 7
    for step in 0..<(count > 1_000 ? 6 : 200) {
      let (id, name) = (Int.random(in: 1...count, using: &random), ["a", "ab", "b"][step % 3])
      let changes = [
        "XACK s g \(id) \(id) 7 \(count - 21)", "XCLAIM s g \(name) 0 \(id) \(id) 9 \(count - 22) FORCE",
        "XAUTOCLAIM s g \(name) 0 \(id) COUNT 3", "XREADGROUP GROUP g \(name) COUNT 5 STREAMS s >",
        "XGROUP SETID s g \(id)", "XGROUP DELCONSUMER s g \(name)",
      ]
      let lines = [
        changes[step < 6 ? step : Int.random(in: changes.indices, using: &random)], "XPENDING s g",
        "XPENDING s g \(id) + 4 \(name)",
      ]
      let (found, expected) = (indexed.run(lines), plain.run(lines))
      #expect(found == expected, "\(lines)")
    }
    indexed.run(["XREADGROUP GROUP g b STREAMS s 0", "XGROUP DESTROY s g"])
    let left = indexed.machine.keyspace.countedBytes
    #expect(left == empty)
  }

  @Test("Scripts see the names and the version of their level, whatever a node has compiled before")
  func scripts() {
    let rows: [(line: String, old: String, new: String)] = [
      (#"EVAL "return {redis.REDIS_VERSION, redis.REDIS_VERSION_NUM}" 0"#, "7.0.15 458752", "7.4.0 459776"),
      (#"EVAL "return server.call('echo', 'a')" 0"#, "ERR", "a"),
      (#"EVAL "return redis.call('INFO', 'server'):match('redis_version:(%S+)')" 0"#, "not allowed", "7.4.0"),
      (#"EVAL "return redis.call('INFO', 'memory')" 0"#, "not allowed", "INFO server,"),
      (#"EVAL "return (function(a, ...) return {arg.n, arg[1]} end)(1, 5, nil)" 0"#, "ERR", "2 5"),
      (#"EVAL "return (function(...) return function() return arg.n end end)()()" 0"#, "ERR", "0"),
      (#"EVAL "local arg = 1 return (function(...) return type(arg), ... end)()" 0"#, "number", "nil"),
      (
        ##"FUNCTION LOAD "#!LUA Name=\"c\"\nredis.register_function('f', function() return 7 end)""##, "ERR",
        "c"
      ),
      ("FCALL f 0", "ERR", "7"), (##"FUNCTION LOAD "#!lua name='d\n""##, "ERR", "Invalid library metadata"),
    ]
    let bench = CommandBench()
    for row in rows { check("\(row.line) => \(row.old)", on: bench, level: 6) }
    for row in rows { check("\(row.line) => \(row.new)", on: bench) }
  }

  @Test("from level 12, a script with CRLF has the same strings as one with LF")
  func lineBreaks() {
    let bench = CommandBench()
    check(#"EVAL "return #[[a\r\nb]]" 0 => 4"#, on: bench, level: 11)
    check(#"EVAL "return #[[a\r\nb]]" 0 => 3"#, on: bench, level: 12)
    check(#"EVAL "return #'a\\\r\nb'" 0 => 3"#, on: bench, level: 12)
  }
}
