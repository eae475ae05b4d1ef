import RaftCore
import RaftKV
import RaftServer
import Testing

@Suite("A program that imports RaftKV, but not RaftKVMachine")
struct PlainImportTests {
  @Test("it can use the machine, its commands and their members, also with the module's name")
  func machine() {
    var machine = RaftKV.KeyValueMachine()
    let call = KeyValueCall(namespace: [1], arguments: ["HSET", "h", "f", "v"].map { Bytes($0.utf8) })
    let outcome: RaftKV.KeyValueOutcome = machine.apply(.run([call]), at: ApplyContext(revision: 1, time: 1))
    #expect(outcome == .replies([Reply.integer(1)]))
    #expect(machine.read(.get(namespace: [1], key: Bytes("h".utf8))) == .value(Bytes(#"{"f":"v"}"#.utf8)))
  }
}
