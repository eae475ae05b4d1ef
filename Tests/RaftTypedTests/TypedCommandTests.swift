import RaftTestCluster
import RaftTransport
import Testing

@testable import RaftReplicaSupport

@Suite("Typed commands")
struct TypedCommandTests {
  private struct Words: TypedStateMachine {
    static let commands: [any TypedCommand<Words>.Type] = [Append.self, Clear.self, Last.self]
    var words: [String] = []
  }

  private enum Refusal: Error, Codable, Equatable {
    case known(position: Int)
    case empty
  }

  /// The case `add` of ``Ledger``.
  private struct Append: TypedCommand {
    enum CodingKeys: String, CodingKey { case word = "_0" }
    static let name = "add"
    var word: String

    func validate() throws(Refusal) { if word.isEmpty { throw .empty } }

    func apply(to state: inout Words, at context: ApplyContext) throws(Refusal) -> Int {
      if let position = state.words.firstIndex(of: word) { throw .known(position: position) }
      state.words.append(word)
      return state.words.count
    }
  }

  private struct Clear: TypedCommand {
    static let name = "clear"
    func apply(to state: inout Words, at context: ApplyContext) { state.words = [] }
  }

  private struct Last: TypedCommand {
    static let name = "last"
    func apply(to state: inout Words, at context: ApplyContext) -> String? { state.words.last }
  }

  /// A command that isn't listed, with the name of one that is.
  private struct Unlisted: TypedCommand {
    static let name = "clear"
    func apply(to state: inout Words, at context: ApplyContext) {}
  }

  private struct Twice: TypedStateMachine {
    static let commands: [any TypedCommand<Twice>.Type] = [Idle<Twice>.self, Idle<Twice>.self]
  }

  private struct Early: TypedStateMachine {
    static let commands: [any TypedCommand<Early>.Type] = [Idle<Early>.self]
  }

  private struct Second: TypedStateMachine {
    static let commands: [any TypedCommand<Second>.Type] = [Idle<Second>.self]
    static let version = 2
  }

  private struct Idle<State: TypedStateMachine>: TypedCommand {
    static var name: String { "idle" }
    static var version: Int { State.self == Twice.self ? 1 : 2 }
    func apply(to state: inout State, at context: ApplyContext) {}
  }

  @Test("each command returns its own reply or throws its own refusal, and a retry gets the first one")
  func replies() async throws {
    try await TestCluster.run(Words()) { cluster in
      for replica in cluster.indices.map({ cluster[$0] }) {
        let nothing: String? = try await replica.propose(Last(), idempotencyKey: "1")
        let count: Int = try await replica.propose(Append(word: "a"), idempotencyKey: "2")
        await #expect(throws: Refusal.known(position: 0)) {
          try await replica.propose(Append(word: "a"), idempotencyKey: "3")
        }
        try await replica.propose(Clear(), idempotencyKey: "4")
        #expect(nothing == nil && count == 1)
      }
      #expect(try await cluster[0].propose(Append(word: "b")) == 1)
      #expect(try await cluster[1].propose(Last()) == "b")
    }
  }

  @Test("no way of proposing lets an invalid command into the log")
  func validation() async throws {
    try await TestCluster.run(Words(), nodes: 1) { cluster in
      let (replica, invalid) = (cluster[0], Append(word: ""))
      for key in [nil, "k"] {
        await #expect(throws: Refusal.empty) { try await replica.propose(invalid, idempotencyKey: key) }
        await #expect(throws: Refusal.empty) {
          try await replica.propose(AnyTypedCommand(invalid), idempotencyKey: key)
        }
        let results = await replica.propose(
          contentsOf: [invalid, Append(word: key ?? "a")], idempotencyKey: key)
        #expect(throws: Refusal.empty) { try results[0].get() }
      }
      let (wrapped, error) = (AnyTypedCommand(invalid), ReplicaError.notExecuted(.unreadable))
      await #expect(throws: error) { try await replica.propose(wrapped) }
      await #expect(throws: error) { try await replica.openSession().propose(wrapped) }
      await #expect(throws: error) {
        try await withCheckedThrowingContinuation { (done: CheckedContinuation<Void, any Error>) in
          replica.loop.async {
            replica.propose(.init(wrapped), within: nil) { done.resume(with: $0.map { _ in }) }
          }
        }
      }
      try await replica.propose(Append(word: "b"), idempotencyKey: "k")
      #expect(try await replica.read { $0.words } == ["a", "k", "b"])
    }
  }

  @Test("an observer gets each command that has run with its own types")
  func changes() async throws {
    try await TestCluster.run(Words(), nodes: 1) { cluster in
      let changes = cluster[0].changes()
      for key in ["1", "1", "2"] { _ = try? await cluster[0].propose(Append(word: "a"), idempotencyKey: key) }
      try await cluster[0].propose(Clear())
      await cluster[0].stop()
      let seen = try await changes.reduce(into: []) { $0.append($1.as(Append.self)) }
      #expect(seen.map { $0?.command.word } == ["a", "a", nil])
      #expect(seen.map { $0?.outcome } == [.success(1), .failure(.known(position: 0)), nil])
    }
  }

  @Test("a command is stored under its name, like the case of an enum, whatever its type is called")
  func storedNames() throws {
    typealias Typed = CodableMachine<Words>.Command
    let pairs: [(Ledger.Command, Typed)] = [
      (.add("a"), Typed(.init(Append(word: "a")))), (.clear, Typed(.init(Clear()))),
    ]
    for (old, new) in pairs {
      let bytes = CodableMachine<Ledger>.Command(old).encoded()
      #expect(new.encoded() == bytes)
      #expect(try Typed(decoding: bytes).description == new.description)
    }
    let error = #expect(throws: MalformedBytes.self) {
      try CodableMachine<Second>.Command(decoding: Typed(.init(Last())).encoded())
    }
    #expect(error?.description.contains("Second.commands has no command with the name 'last'") == true)
  }

  @Test("a mistake in the list of commands is an error that names it")
  func mistakes() async throws {
    let errors = [
      await #expect(throws: ReplicaOptionsError.self) {
        try await Replica.start(Twice(), at: "127.0.0.1:0", store: .memory())
      },
      await #expect(throws: ReplicaOptionsError.self) {
        try await Replica.start(Early(), at: "127.0.0.1:0", store: .memory())
      },
      try await TestCluster.run(Words(), nodes: 1) { cluster in
        await #expect(throws: ReplicaError.notExecuted(.unreadable)) {
          try await cluster[0].propose(AnyTypedCommand(Unlisted()), idempotencyKey: "k")
        }
        return await #expect(throws: ReplicaOptionsError.self) { try await cluster[0].propose(Unlisted()) }
      },
    ]
    let words = [
      "two commands with the name 'idle'", "Early.version must be at least",
      "Unlisted is missing from Words.commands",
    ]
    for (error, words) in zip(errors, words) {
      #expect(error?.description.contains(words) == true, "\(words)")
    }
  }

  @Test("a new command waits for the cluster's version", arguments: [1, 2])
  func versions(held: Int) async throws {
    var options = ReplicaOptions()
    options.heldMachineVersion = held
    try await TestCluster.run(Second(), nodes: 1, options: options) { cluster in
      var failure: ReplicaError?
      do { try await cluster[0].propose(Idle<Second>()) } catch let error as ReplicaError { failure = error }
      #expect(failure == (held == 1 ? .notExecuted(.notSupportedYet) : nil))
    }
  }
}
