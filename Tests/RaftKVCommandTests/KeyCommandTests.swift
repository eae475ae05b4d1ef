import RaftCore
import RaftStateMachine
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Key commands")
struct KeyCommandTests {
  private let bench = CommandBench()

  @Test("DEL in a transaction pays only for looking up absent keys, and is undone beyond the limit")
  func absentKeys() {
    func deletion(absent count: Int) -> [String] {
      ["DEL a a " + (0..<count).map { "k\($0) " }.joined() + "b"]
    }
    var log = MachineLog()
    log.run(["SET a 1", "HSET b f 2"])
    log.set(.workLimit, 1)
    let before = log.snapshot
    #expect(log.run(deletion(absent: 1_000), marks: .transaction).first?.isOver(.workLimit) == true)
    #expect(log.snapshot == before)
    #expect(log.run(deletion(absent: 400), marks: .transaction) == [.integer(2)])
    #expect(log.run("DBSIZE") == .integer(0))
  }

  @Test("Databases are emptied one by one or all together")
  func flush() {
    _ = bench.run("MSET a 1 b 2")
    _ = bench.run("COPY a a DB 1")
    #expect(bench.run("FLUSHDB NOW") == .error("ERR syntax error"))
    #expect(bench.run("FLUSHDB ASYNC") == .ok)
    #expect(bench.run("DBSIZE") == .integer(0))
    #expect(bench.keyspace.namespaceNames == [Bytes("1".utf8)])
    #expect(bench.run("FLUSHALL") == .ok)
    #expect(bench.keyspace.namespaceNames == [])
  }

  @Test(
    "Patterns match as in Redis",
    arguments: [
      ("*", "", true), ("**", "", false), ("**", "a", true), ("a**", "a", true), ("", "", true),
      ("", "a", false), ("a*b*c", "aXXbYYc", true),
      ("a*b*c", "aXXcYYb", false),
      ("**a", "ba", true), ("[a-c]", "b", true), ("[c-a]", "b", true), ("[^a-c]", "b", false),
      ("[^]", "b", true),
      ("[abc", "c", true), ("[a", "b", false), ("[\\]]", "]", true), ("\\", "\\", true), ("a\\", "a\\", true),
      ("[a-", "-", true), ("[]", "a", false), ("*[0-9]", "key9", true), ("a?", "a", false),
    ])
  func patterns(pattern: String, text: String, matches: Bool) {
    #expect(GlobPattern(Bytes(pattern.utf8)).matches(Bytes(text.utf8)) == matches)
  }

  @Test("RANDOMKEY returns an existing key, and not always the same one")
  func randomKey() {
    #expect(bench.run("RANDOMKEY") == .null)
    _ = bench.run("MSET a 1 b 2 c 3")
    var seen: [Reply] = []
    for _ in 0..<100 { seen.append(bench.run("RANDOMKEY")) }
    #expect(Set(seen) == [.bulk("a"), .bulk("b"), .bulk("c")])
    _ = bench.run("PEXPIRE b 10")
    _ = bench.run("PEXPIRE c 10")
    bench.wait(10)
    for _ in 0..<20 { #expect(bench.run("RANDOMKEY") == .bulk("a")) }
  }

  @Test("OBJECT describes the values, not their storage")
  func object() {
    _ = bench.run("MSET n 12 t text l \(String(repeating: "x", count: 45))")
    #expect(bench.run("OBJECT ENCODING n") == .bulk("int"))
    #expect(bench.run("OBJECT ENCODING t") == .bulk("embstr"))
    #expect(bench.run("OBJECT ENCODING l") == .bulk("raw"))
    #expect(bench.run("OBJECT ENCODING none") == .null)
    #expect(bench.run("OBJECT REFCOUNT t") == .integer(1))
    #expect(bench.run("OBJECT IDLETIME t") == .integer(0))
    #expect(bench.run("OBJECT FOO t") == .error("ERR unknown subcommand 'FOO'. Try OBJECT HELP."))
    #expect(
      bench.run("OBJECT ENCODING")
        == .error("ERR wrong number of arguments for 'object|encoding' command"))
  }
}
