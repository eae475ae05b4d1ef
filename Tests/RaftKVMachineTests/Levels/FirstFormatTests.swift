import RaftCore
import RaftKVMachine
import RaftStateMachine
import Testing

@Suite("Entries of 0.2 that its executable couldn't record")
struct FirstFormatTests {
  private var machine = KeyValueMachine()

  private mutating func apply(_ command: KeyValueCommand) -> KeyValueOutcome {
    var context = ApplyContext(revision: 1, time: 1, level: FeatureLevel.lowest)
    context.isOfFirstFormat = true
    return machine.apply(command, at: context)
  }

  private mutating func run(_ line: String) -> KeyValueOutcome {
    apply(.run([KeyValueCall(namespace: [], arguments: line.split(separator: " ").map { Bytes($0.utf8) })]))
  }

  @Test("a later command, which only a program could propose, stays unknown")
  mutating func laterCommand() {
    let outcome = run("SADD s a")
    #expect(outcome == .replies([.error("ERR unknown command 'SADD', with args beginning with: 's' 'a' ")]))
  }

  @Test("a program's value that isn't JSON is stored as it was then")
  mutating func invalidJSON() {
    _ = apply(.put(namespace: [], key: [1], value: Bytes("word".utf8)))
    #expect(machine.read(.get(namespace: [], key: [1])) == .value(Bytes("word".utf8)))
  }

  @Test("an error rate that is halved to 0, on which that version hung, makes a filter")
  mutating func vanishingRate() {
    let outcomes = [run("BF.RESERVE f 5e-324 1"), run("BF.MADD f a b")]
    #expect(outcomes == [.replies([.ok]), .replies([.array([.integer(1), .integer(1)])])])
  }
}
