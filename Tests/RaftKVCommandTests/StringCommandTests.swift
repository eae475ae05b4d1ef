import RaftCore
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("String commands")
struct StringCommandTests {
  private let bench = CommandBench()

  @Test("A JSON text is read as a string, and a JSON number stays one when incremented")
  func json() throws {
    let (namespace, key) = (bench.namespace, Bytes("j".utf8))
    let number = StoredValue(kind: .json, payload: Bytes("41".utf8))
    try bench.keyspace.set(number, namespace: namespace, key: key)
    bench.keyspace.commit()
    #expect(bench.run("INCR j") == .integer(42))
    let kind = try bench.keyspace.header(namespace: namespace, key: key)?.kind
    #expect(kind == .json)
    #expect(bench.run("GET j") == .bulk("42"))
    #expect(bench.run("TYPE j") == .status("string"))
    #expect(bench.run("APPEND j x") == .integer(3))
    let newKind = try bench.keyspace.header(namespace: namespace, key: key)?.kind
    #expect(newKind == .string)
  }

  @Test("An unknown command is reported with its arguments")
  func unknown() {
    #expect(bench.run("FOO a b") == .error("ERR unknown command 'FOO', with args beginning with: 'a' 'b' "))
    #expect(
      bench.run([Bytes("foo".utf8), Bytes("a\r\nb".utf8)])
        == .error("ERR unknown command 'foo', with args beginning with: 'a  b' "))
    let (long, longer) = (String(repeating: "x", count: 100), String(repeating: "y", count: 100))
    let shown = "'\(long)' '\(String(repeating: "y", count: 25))' "
    #expect(
      bench.run("foo \(long) \(longer) z")
        == .error("ERR unknown command 'foo', with args beginning with: \(shown)"))
    #expect(bench.run([]) == .error("ERR unknown command '', with args beginning with: "))
  }
}
