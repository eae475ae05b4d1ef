import RaftCore
import RaftServer
import Testing

@testable import RaftKVMachine

/// The machine and its copies share one `RandomWalk` and one `ScanBookmarks`. The compiler checks that these are
/// locked, because they are `Sendable`. This suite checks the sharing.
@Suite("The positions that long reads share with their machine")
struct SharedReadContextTests {
  private func call(_ words: String...) -> KeyValueCall {
    KeyValueCall(namespace: Bytes("default".utf8), arguments: Words(words.map { Bytes($0.utf8) }))
  }

  private func filledMachine() -> KeyValueMachine {
    var machine = KeyValueMachine()
    let calls = (0..<100).map { call("SET", "key \($0)", "1") }
    _ = machine.apply(.run(calls), at: ApplyContext(revision: 1, time: 1))
    return machine
  }

  @Test("RANDOMKEY takes the same walk, whether the machine answers or a copy does")
  func walk() {
    let query = KeyValueQuery.run([call("RANDOMKEY")])
    let (alone, copied) = (filledMachine(), filledMachine())
    let expected = (0..<20).map { _ in alone.readBriefly(query) }
    let answers = (0..<20).map { turn -> KeyValueAnswer? in
      turn.isMultiple(of: 2) ? copied.detached(in: nil).read(query) : copied.readBriefly(query)
    }
    #expect(expected.contains { $0 != expected[0] })
    #expect(answers == expected)
  }
}
