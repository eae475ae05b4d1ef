import RaftCore
import RaftKVSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

private func split(_ line: String) -> [Bytes] { line.split(separator: " ").map { Bytes($0.utf8) } }
private func times(_ count: Int, _ text: String) -> String { String(repeating: text, count: count) }

@Suite("Commands of a hostile client")
struct HostileCommandTests {
  /// Returns a store with a stream that has had blocks, and has lost all but its first entries.
  private func shrunkStream(keeping count: Int) -> CommandBench {
    let bench = CommandBench()
    for id in 1...520 { _ = bench.run("XADD s \(id) a b") }
    for id in stride(from: 520, to: count, by: -1) { _ = bench.run("XDEL s \(id)") }
    return bench
  }

  @Test("A stream that was emptied from its end trims only what it should")
  func emptiedStream() {
    let bench = shrunkStream(keeping: 0)
    _ = bench.run("XADD s 700 a b")
    #expect(bench.run("XTRIM s MINID 700") == .integer(0))
    #expect(bench.run("XSETID s 800 ENTRIESADDED 9223372036854775807") == .ok)
    #expect(bench.run("XTRIM s MINID ~ 900") == .integer(1))
  }

  @Test("Entries count after the last ID was set back")
  func rewoundStream() {
    let bench = shrunkStream(keeping: 10)
    for line in ["XSETID s 10", "XADD s 11 a b", "XADD s 700 a b"] { _ = bench.run(line) }
    #expect(bench.run("XTRIM s MINID 700") == .integer(11))
  }

  @Test("The end of a capped stream is found without reading all of it")
  func cappedStream() {
    let bench = CommandBench()
    for id in 1...2_200 { _ = bench.run("XADD s MAXLEN 1100 \(id) a b") }
    _ = bench.run("XREVRANGE s + - COUNT 1")
    #expect(bench.keyspace.meter.units < 1_800_000)
  }

  @Test("A collection that is restored as expired leaves no members behind")
  func expiredRestore() {
    let bench = CommandBench()
    _ = bench.run("RPUSH l " + times(10_000, "a"))
    var request = split("RESTORE k 1 payload ABSTTL")
    if case .bulk(let payload) = bench.run("DUMP l") { request[3] = payload }
    #expect(bench.run(request) == .ok)
    #expect(bench.keyspace.hasGarbage)
  }

  @Test("Repeated values count towards the size of an answer")
  func repeatedValues() {
    let bench = CommandBench()
    _ = bench.run("HSET h f " + times(10_000, "x"))
    #expect(bench.run("HRANDFIELD h -4000 WITHVALUES") == .error(ReplySizeLimit.tooLong.text))
  }

  @Test("A scan that takes too much work stops the commands after it")
  func refusedScan() {
    let bench = CommandBench()
    _ = bench.run([Bytes("SADD".utf8), Bytes("s".utf8), Bytes(repeating: 0x61, count: 20_000)])
    bench.keyspace.meter.leave(1_000_000)
    let (request, namespace) = (Words(split("SSCAN s 0 MATCH *\(times(2_000, "a"))b")), bench.namespace)
    _ = CommandInterpreter.execute(request, namespace: namespace, on: &bench.keyspace)
    #expect(bench.keyspace.meter.refusal != nil)
  }

  @Test("Work that a short request multiplies is charged")
  func multipliedWork() {
    let bench = CommandBench()
    for member in 0..<400 { _ = bench.run("SADD s \(member)") }
    for line in ["SADD t x", "ZADD z 1 a", "XADD x 1" + times(5_000, " a b")] { _ = bench.run(line) }
    let long = times(20_000, "a")
    let lines: [String] = [
      "SDIFF s" + times(50, " t"), "SORT s BY none" + times(30, " GET #"), "XRANGE x - +",
      "ZRANDMEMBER z -2000 WITHSCORES",
      "EVAL_RO for\ti=1,100\tdo\tredis.acl_check_cmd('get',ARGV[1])end 0 \(long)",
      "EVAL_RO local\tv={verbatim_string={format='txt',string=ARGV[1]}}return{\(times(100, "v,"))} 0 \(long)",
    ]
    for line in lines {
      _ = bench.run(line)
      #expect(bench.keyspace.meter.units > 2_000_000, "\(line.prefix(40))")
    }
  }

  @Test("Members with a long common prefix sort by their bytes")
  func memberOrder() {
    let members = split("a aaaaaaaa aaaaaaaab aaaaaaab baaaaaaa aaaaaaaaaaaaaaaaa")
    for one in members {
      for other in members {
        #expect(LexicographicMemberOrder.precedes(one, other) == one.lexicographicallyPrecedes(other))
      }
    }
  }

  @Test(
    "Scripts pay for hidden work",
    arguments: [
      "local t={[('a'):rep(1e4)]=1} for i=1,150 do t[-i]=1 t[-i]=nil end",
      "return ('a'):rep(50):gsub('()',('%1'):rep(100))", "return ('a'):rep(300):gsub('.',1e300)",
      "local t={double=1e300} for i=1,8 do t={t,t} end return t",
    ])
  func hiddenWork(_ script: String) {
    let bench = CommandBench()
    let request: [Bytes] = ["EVAL_RO", script, "0"].map { Bytes($0.utf8) }
    _ = bench.run(request)
    #expect(bench.keyspace.meter.units > 2_000_000)
  }

  @Test("Scores keep their shortest form", arguments: ["0", "100", "-0.001", "10.05", "1e+300", "5e-324"])
  func shortestScore(_ text: String) {
    let written = ScoreText.shortest(Double(text) ?? 1)
    #expect(written == Bytes(text.utf8))
  }

  @Test("Subcommands that add data count as growth")
  func growth() {
    let lines = ["XGROUP CREATE s g 0", "FUNCTION LOAD x", "XGROUP DESTROY s g", "FUNCTION FLUSH"]
    let results: [Bool] = lines.map {
      KeyValueCommand.run([KeyValueCall(namespace: [], arguments: split($0))]).mayGrowData
    }
    #expect(results == [true, true, false, false])
  }

  // MARK: - Permissions

  private func allows(_ rules: String, _ line: String) throws -> Bool {
    var user = User(name: Bytes("app".utf8))
    try user.apply(split("+@all " + rules))
    let request = Words(split(line))
    let info = try #require(CommandTable.command(of: request))
    var meter = WorkMeter()
    return (try? UserPermissions(user).check(request, info, in: Bytes("default".utf8), &meter)) != nil
  }

  @Test(
    "Rights cover everything that a command touches",
    arguments: [
      ("~s*", "SORT s GET # STORE s2", "SORT s STORE p"), ("~s*", "SORT_RO s BY none", "SORT_RO s GET p*"),
      ("~s*", "XREADGROUP GROUP streams c STREAMS s >", "XREADGROUP GROUP streams s streams p >"),
      ("~* db=0,1", "MOVE k 1", "MOVE k 2"), ("-@write", "FUNCTION LIST", "FUNCTION FLUSH"),
      ("~* &a*", "PUBLISH ab x", "PUBLISH b x"), ("~* &a*", "SUBSCRIBE a ab", "SUBSCRIBE a b"),
      ("~* &a?", "PSUBSCRIBE a?", "PSUBSCRIBE a*"),
    ])
  func userPermissions(_ rules: String, _ allowed: String, _ denied: String) throws {
    let results = [try allows(rules, allowed), try allows(rules, denied)]
    #expect(results == [true, false])
  }

  private func deletion(_ key: String, in namespace: String) -> KeyEvent {
    KeyEvent(index: 1, namespace: Bytes(namespace.utf8), key: Bytes(key.utf8), content: .deleted)
  }

  @Test("Notices name only the keys of the user")
  func notices() throws {
    var user = User(name: Bytes("app".utf8))
    try user.apply(split("~a* db=shop"))
    let userPermissions = UserPermissions(user)
    let events = [deletion("a", in: "shop"), deletion("b", in: "shop"), deletion("a", in: "bank")]
    let results: [Bool] = events.map { userPermissions.maySee($0) }
    #expect(results == [true, false, false])
  }

  @Test("A value whose JSON takes too long to write has none")
  func hugeJSON() {
    #expect(StoredValue(kind: .string, payload: Bytes(repeating: 0, count: 3 << 20)).json == nil)
    let bench = CommandBench()
    for kind in [StoredValue.Kind.json, .list] {
      let size = kind == .json ? 10 : 3 << 19
      _ = bench.run([Bytes("RPUSH".utf8), [108], Bytes(repeating: 0, count: size)])
      #expect(ValueJSONRenderer.value(of: [108], in: bench.namespace, &bench.keyspace)?.kind == kind)
    }
  }
}
