import Foundation
import Testing

@testable import RaftReplica
@testable import RaftTyped

@Suite("Coding replies without their wrappers")
struct DirectReplyTests {
  private typealias Outcome = CodableMachine<Echoes>.Outcome

  private struct Echoes: TypedStateMachine {
    static let commands: [any TypedCommand<Echoes>.Type] = []
  }

  private struct Refusal: Error, Codable {}

  private struct Echo<Value: Codable & Sendable>: TypedCommand {
    static var name: String { "écho" }
    let value: Value

    func apply(to state: inout Echoes, at context: ApplyContext) throws(Refusal) -> Value { value }
  }

  private struct Nothing: TypedCommand {
    static let name = "nothing"

    func apply(to state: inout Echoes, at context: ApplyContext) {}
  }

  private struct Receipt: Codable, Equatable {
    var id = UUID()
    var tags: Set<String> = ["b", "a", "c"]
    var note: String?
  }

  private struct Unencodable: Codable {
    func encode(to encoder: any Encoder) throws { throw Refusal() }
  }

  /// Returns the bytes of a result, after comparing them with those of the wrappers.
  private func bytes<Command: TypedCommand<Echoes>>(
    _ result: Result<Command.Reply, Command.Failure>, of type: Command.Type
  ) -> Bytes {
    let reply = AnyTypedReply<Echoes>(CodableCommandResult<Command>(result))
    var wrapped = ByteWriter()
    CodableValueCodec.write(CodableOutcomeWrapper(reply), into: &wrapped)
    #expect(Outcome(reply).encoded() == wrapped.bytes, "\(result)")
    return wrapped.bytes
  }

  private func check<Value: Codable & Sendable & Equatable>(_ value: Value) {
    let read = CodableCommandResult<Echo<Value>>.readDirectly(bytes(.success(value), of: Echo<Value>.self))
    #expect(read == .some(value))
  }

  @Test("a reply has the same bytes, and is read again")
  func replies() {
    for number in [0, -1, 300, .max] { check(number) }
    for text in [nil, "", "tëxt"] { check(text) }
    check(true)
    check(1.5)
    check([1, 2] as Bytes)
    check(Data([3, 4]))
    check([2: "b", 1: "a"])
    check([Receipt(), Receipt(note: "gift")])
    check([Int]())
    #expect(CodableCommandResult<Nothing>.readDirectly(bytes(.success(()), of: Nothing.self)) != nil)
  }

  @Test("a refusal, and a reply that can't be encoded, are left to the wrappers")
  func others() {
    #expect(
      CodableCommandResult<Echo<Int>>.readDirectly(bytes(.failure(Refusal()), of: Echo<Int>.self)) == nil)
    #expect(bytes(.success(Unencodable()), of: Echo<Unencodable>.self) == CodableValueTree.unreadable)
  }
}
