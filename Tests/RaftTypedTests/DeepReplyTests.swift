import RaftCore
import Testing

@testable import RaftReplica
@testable import RaftTyped

@Suite("Deeply nested replies to a client")
struct DeepReplyTests {
  /// Each one takes two levels.
  private struct Nest: Codable, Equatable {
    var inner: [Nest] = []

    static func of(_ count: Int) -> Nest { count == 1 ? Nest() : Nest(inner: [of(count - 1)]) }
  }

  private struct Nests: TypedStateMachine {
    static let commands: [any TypedCommand<Nests>.Type] = [Build.self]
    static let queries: [any TypedQuery<Nests>.Type] = [Show.self]
    var count = 0
  }

  private struct Build: TypedCommand {
    static let name = "build"
    func apply(to nests: inout Nests, at context: ApplyContext) -> Nest { .of(nests.count) }
  }

  private struct Show: TypedQuery {
    static let name = "show"
    func read(from nests: Nests) -> Nest { .of(nests.count) }
  }

  private func replies(of count: Int) -> (command: Bytes, query: Bytes) {
    var nests = Nests(count: count)
    let reply = Build().reply(applyingTo: &nests, at: ApplyContext(revision: 1, time: 1))
    return (CodableMachine<Nests>.Outcome(reply).encoded(), Show().encodedResult(in: nests))
  }

  @Test("are read up to a hundred levels", arguments: [50, 51])
  func limit(count: Int) {
    let (command, query) = replies(of: count)
    let expected = count <= 50 ? Nest.of(count) : nil
    #expect((try? CodableCommandResult<Build>.reply(in: command)) == expected)
    #expect((try? Show.result(decoding: query).get()) == expected)
  }

  @Test("don't overflow the stack, wherever the nesting begins")
  func overflow() {
    let deep = Bytes(repeatElement([9, 1], count: 500_000).joined())
    let (command, query) = replies(of: 1)
    for end in command.indices {
      #expect(throws: (any Error).self) { try CodableCommandResult<Build>.reply(in: command[..<end] + deep) }
    }
    for start: Bytes in [[0], [query[0]]] {
      #expect(throws: MalformedBytes.self) { try Show.result(decoding: start + deep) }
    }
  }
}
