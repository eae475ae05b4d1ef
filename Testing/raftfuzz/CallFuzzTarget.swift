import RaftCore
import RaftServer
import RaftTwin

/// Both ends of the connection of a `ReplicaClient`, with the decoders of commands, queries and their replies.
///
/// Most changes of a body break the length in its header. So each input is also read as a kind and a body, in a valid frame.
struct CallFuzzTarget: FuzzTarget {
  private typealias Parser = CallFuzzParser<Notes>

  private struct Notes: TypedStateMachine {
    static let commands: [any TypedCommand<Notes>.Type] = [Add.self]
    static let queries: [any TypedQuery<Notes>.Type] = [Find.self]
    var all: [Note] = []
  }

  private struct Note: Codable {
    enum Shape: Codable {
      case plain
      case sized(width: UInt8, ratio: Float)
    }

    var text: String? = "nöte"
    var bytes: Bytes = [1, 2]
    var tags: Set<Int16> = [-1, 300]
    var shapes: [Int: Shape] = [1: .plain, 2: .sized(width: 3, ratio: 0.5)]
    var replies: [Note] = []
  }

  private struct Add: TypedCommand {
    static let name = "add"
    var note = Note(replies: [Note()])

    func apply(to notes: inout Notes, at context: ApplyContext) -> Note {
      notes.all.append(note)
      return note
    }
  }

  private struct Find: TypedQuery {
    static let name = "find"
    var positions = 0..<5

    func read(from notes: Notes) -> [Note] { notes.all }
  }

  private static var examples: [(kind: UInt8, body: Bytes)] {
    Parser.examples(of: Add(), Find(), in: Notes())
  }

  static var ownSeeds: [Bytes] {
    examples.flatMap { [Parser.connection(kind: $0.kind, body: $0.body), [$0.kind] + $0.body] }
  }

  private var hasReadExamples = false

  init() {}

  mutating func take(_ pieces: [Bytes]) throws(FuzzFailure) {
    if !hasReadExamples {
      hasReadExamples = true
      for (kind, body) in Self.examples where read([Parser.connection(kind: kind, body: body)]) != 1 {
        throw FuzzFailure(reason: "a valid frame of kind \(kind) isn't read")
      }
    }
    let whole = Bytes(pieces.joined())
    guard read(pieces) == read([whole]) else {
      throw FuzzFailure(reason: "the frames depend on how their bytes arrive")
    }
    _ = read([Parser.connection(kind: (whole.first ?? 0) % 8, body: Bytes(whole.dropFirst()))])
  }

  private func read(_ pieces: [Bytes]) -> Int { Parser.read(pieces, answering: Add(), Find()) }
}
