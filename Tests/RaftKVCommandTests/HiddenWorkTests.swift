import RaftCore
import RaftKVSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Work that a reply doesn't show")
struct HiddenWorkTests {
  private let bench = CommandBench()
  private var units: Int { bench.keyspace.meter.units }

  private func run(_ words: String...) -> Reply { bench.run(words.map { Bytes($0.utf8) }) }

  private func store(_ kind: StoredValue.Kind, _ payload: Bytes, at key: String) throws {
    bench.keyspace.meter = WorkMeter()
    try bench.keyspace.set(
      StoredValue(kind: kind, payload: payload), namespace: bench.namespace, key: Bytes(key.utf8))
    bench.keyspace.commit()
  }

  @Test("an entry may return to long values often only if they fit into a cache")
  func longValues() throws {
    for key in ["a", "b"] { try store(.string, Bytes(repeating: 1, count: 16 << 20), at: key) }
    #expect(bench.run("EXISTS" + String(repeating: " a b", count: 50)) == .integer(100))
    #expect(
      run("EVAL", "for i = 1, 50 do redis.call('getbit', 'a', i) redis.call('getbit', 'b', i) end", "0")
        .isOverBudget)
    // Unlike a string, a JSON text is in the record of its key.
    for key in ["a", "b"] { try store(.json, Bytes(repeating: 0x31, count: 16 << 20), at: key) }
    #expect(bench.run("EXISTS" + String(repeating: " a", count: 100)) == .integer(100))
    #expect(bench.run("EXISTS a b a b") == .integer(4))
    #expect(bench.run("EXISTS" + String(repeating: " a b", count: 50)).isOverBudget)
    #expect(run("EVAL", "for i = 1, 50 do redis.call('keys', '*') end", "0").isOverBudget)
    #expect(bench.run("PEXPIRE a 1") == .integer(1))
    bench.wait(2)
    #expect(bench.run("MGET" + String(repeating: " a", count: 100)).isOverBudget)
  }

  @Test(
    "a huge number is charged even if the command fails",
    arguments: ["INCRBYFLOAT k -9e4932", "HINCRBYFLOAT k f 1e4932"])
  func numbers(line: String) {
    #expect(bench.run("SET k 1") == .ok)
    _ = bench.run(line)
    #expect(units > 1_000_000)
  }

  @Test("a filter whose bits are all set is charged for each of them")
  func fullFilter() throws {
    var filter: Bytes = [1, 0, 0, 0, 2, 0, 0, 0]
    filter.append(littleEndian: 2)
    for (hashCount, bits) in [(1_100, .max), (1, 0)] as [(UInt64, UInt64)] {
      for field in [1, 0, 64, hashCount, 0.5.bitPattern, bits] { filter.append(littleEndian: field) }
    }
    try store(.bloomFilter, filter, at: "f")
    #expect(bench.run("BF.EXISTS f x") == .integer(1))
    #expect(units > 15 * 1_100)
  }

  @Test("errors of scripts and headers of libraries have limits")
  func texts() {
    #expect(run("FUNCTION", "LOAD", "#!lua name=e\nerror(('x'):rep(1e5), 0)").bytes < 5_000)
    #expect(run("EVAL", "redis.error_reply(('x'):rep(3e3):rep(1e3))", "0").isOverBudget)
    #expect(
      run("FUNCTION", "LOAD", "#!lua name=l" + String(repeating: " ", count: 2_000))
        == .error("ERR Library metadata is longer than 1024 bytes"))
    #expect(
      run("EVAL", "return {err = 'WAITING for you'}", "0").withoutWaiting == .error("ERR WAITING for you"))
  }

  @Test("long members cost the same with and without hints, and counting them is charged")
  func longMembers() {
    bench.use(level: 8)
    // The long member ends the first block, so it's in the record of the second one.
    let long = String(repeating: "x", count: 100_000)
    _ = bench.run("ZADD z" + (1...513).map { " \($0) \($0 == 256 ? long : "m\($0)")" }.joined())
    #expect(bench.run("ZADD z 600 a") == .integer(1))
    let forgetful = CommandBench()
    forgetful.keyspace = bench.keyspace
    forgetful.keyspace.blocks = LegacyRankBlockFinder()
    #expect(bench.run("ZADD z 601 b") == forgetful.run("ZADD z 601 b"))
    #expect(bench.keyspace.meter == forgetful.keyspace.meter)
    _ = bench.run("ZADD z" + (516...768).map { " \($0) \($0)\($0 > 747 ? long : "")" }.joined())
    #expect(bench.run("ZADD z 999 c") == .integer(1))
    #expect(units > 1_900_000)
  }

  @Test(
    "an entry pays once for compiling a script, but each time for a text that isn't one",
    arguments: [true, false])
  func repeatedScript(isValid: Bool) {
    let text = "--" + String(repeating: "x", count: 10_000) + (isValid ? "\nreturn 1" : "\n?")
    let words = Words(["EVAL", text, "0"].map { Bytes($0.utf8) })
    for _ in 0..<40 { _ = CommandInterpreter.execute(words, namespace: bench.namespace, on: &bench.keyspace) }
    #expect((bench.keyspace.meter.refusal == nil) == isValid)
  }

  @Test("stored scripts are charged by their length, and errors quote only the start of a word")
  func storedTexts() {
    let comment = "--" + String(repeating: "x", count: 50_000)
    _ = run("SCRIPT", "LOAD", comment)
    _ = run(
      "SCRIPT", "EXISTS", String(decoding: CompiledScriptCache.digest(of: Bytes(comment.utf8)), as: UTF8.self)
    )
    #expect(units > 50_000)
    _ = run("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() end)" + comment)
    _ = run("FUNCTION", "LOAD", "REPLACE", "#!lua name=l\n")
    #expect(units > 50_000)
    for line in ["EXPIRE k 1", "XPENDING k"] { #expect(bench.run("\(line) \(comment)").bytes < 500) }
  }

  @Test("a script pays for checking its right to a command that it can't run")
  func userPermissions() throws {
    var user = User(name: Bytes("app".utf8))
    try user.apply(["+@all", "&*" + String(repeating: "a", count: 100) + "b"].map { Bytes($0.utf8) })
    let script = "redis.pcall('subscribe', ('a'):rep(2000))"
    _ = run("EVAL_RO", script, "0")
    let unchecked = units
    bench.context = CommandContext(userPermissions: UserPermissions(user))
    _ = run("EVAL_RO", script, "0")
    #expect(units > unchecked + 100_000)
  }

  @Test("a search from the end of a list stops at its match")
  func reversedSearch() {
    #expect(bench.run("RPUSH l" + (0..<3_000).map { " \($0 % 512)" }.joined()) == .integer(3_000))
    for element: Int64 in [0, 439, 440] {
      let indices = stride(from: element, to: 3_000, by: 512).reversed()
      #expect(bench.run("LPOS l \(element) RANK -1 COUNT 0") == .array(indices.map { .integer($0) }))
      #expect(
        bench.run("LPOS l \(element) RANK -1 COUNT 0 MAXLEN 1536")
          == .array(indices.prefix(3).map { .integer($0) }))
    }
    #expect(bench.run("LREM l -1 439") == .integer(1))
    #expect(units < 1_500 * WorkMeter.visitUnits)
  }
}
