import RaftCore
import RaftKVMachine
import Testing

@Suite("The name of a command that has ended a node")
struct CommandNameTests {
  @Test("has each Redis command once, the user, and no argument")
  func name() {
    let calls = ["set secret 1", "incr n", "SET b 2"].map {
      KeyValueCall(namespace: [], arguments: $0.split(separator: " ").map { Bytes($0.utf8) })
    }
    #expect(KeyValueCommand.by(.anonymous, .run(calls)).nameForOperators == #"SET, INCR, by user "default""#)
  }
}
