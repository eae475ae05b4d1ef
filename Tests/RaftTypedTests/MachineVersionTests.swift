import Foundation
import RaftCore
import RaftReplica
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftReplicaSupport

@Suite("Upgrading an embedder's machine", .realTime, .timeLimit(.minutes(1)))
struct MachineVersionTests {
  /// The next version of ``Ledger``, with another command and another field.
  struct NewLedger: CodableStateMachine {
    enum Command: Codable {
      case reverse, clear
      case add(String)
    }

    static let version = 2
    static func version(of command: Command) -> Int { if case .reverse = command { 2 } else { 1 } }

    var words: [String] = []
    var reversedAtVersion = -1

    mutating func apply(_ command: Command, at context: ApplyContext) {
      switch command {
      case .add(let word): words.append(word)
      case .clear: words = []
      case .reverse: (words, reversedAtVersion) = (words.reversed(), context.machineVersion)
      }
    }
  }

  private let folder = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString).path
  private let ports: [ReservedPort]

  init() throws { ports = try (0..<4).map { _ in try ReservedPort() } }

  private func start<State: CodableStateMachine>(
    _ state: State, _ position: Int, of count: Int, holding: Int? = nil
  ) async throws -> CodableReplica<State> {
    let addresses = ports.prefix(count).map(\.address)
    var options = ReplicaOptions.steady
    (options.heldMachineVersion, options.snapshotEntries, options.retainedEntries) = (holding, 2, 0)
    return try await Replica.start(
      state, at: addresses[position], peers: addresses, store: .folder("\(folder)/\(position)"),
      options: options)
  }

  /// Proposes the new command until the cluster has reached its version.
  private func reverse(at replica: CodableReplica<NewLedger>) async throws {
    await awaitStatus(of: replica) { $0.machineVersion == 2 }
    // The barrier makes sure that the change is committed.
    try await replica.propose(.add("z"))
    try await replica.propose(.reverse)
  }

  @Test("a new command is held back until every member runs the new code, and old code can't return")
  func nodeByNode() async throws {
    defer { try? FileManager.default.removeItem(atPath: folder) }
    var old: [CodableReplica<Ledger>] = []
    for position in 0..<3 { old.append(try await start(Ledger(), position, of: 3)) }
    for replica in old { try await replica.ready() }
    for word in ["a", "b", "c"] { try await old[0].propose(.add(word)) }
    var new: [CodableReplica<NewLedger>] = []
    for position in 0..<3 {
      for replica in new {
        await #expect(throws: ReplicaError.notExecuted(.notSupportedYet)) {
          try await replica.propose(.reverse)
        }
      }
      #expect(try await old[position].read { $0.words } == ["a", "b", "c"])
      await old[position].stop()
      new.append(try await start(NewLedger(), position, of: 3))
      try await new[position].ready()
      #expect(try await new[position].read { $0.reversedAtVersion } == -1)
    }
    try await reverse(at: new[0])
    for replica in new {
      #expect(try await replica.read { "\($0.words.joined()) \($0.reversedAtVersion)" } == "zcba 2")
    }

    await new[2].stop()
    // The version is in the log, so a member that is down holds nothing back.
    try await new[0].propose(.reverse)
    let downgraded = try await start(Ledger(), 2, of: 3)
    var reasons: [String] = []
    for await case .tooOld(let reason) in downgraded.events { reasons.append(reason) }
    #expect(reasons.first?.contains("state machine is at version 2, and this program runs version 1") == true)

    let stranger = try await start(Ledger(), 3, of: 4)
    let refusal = await stranger.events.first { if case .joinRefused = $0 { true } else { false } }
    #expect(refusal?.description.contains("runs version 1 of the state machine") == true)
    await stranger.stop()
    for replica in new { await replica.stop(timeout: .milliseconds(100)) }
  }

  @Test("while the version is held, the old code can return")
  func held() async throws {
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let new = try await start(NewLedger(), 0, of: 1, holding: 1)
    try await new.ready()
    for word in ["a", "b", "c"] { try await new.propose(.add(word)) }
    await #expect(throws: ReplicaError.notExecuted(.notSupportedYet)) { try await new.propose(.reverse) }
    await new.stop()
    let old = try await start(Ledger(), 0, of: 1)
    try await old.ready()
    #expect(try await old.read { $0.words } == ["a", "b", "c"])
    await old.stop()
  }

  @Test("a new cluster starts at its code's version, and a session repeats an outcome of Void")
  func newCluster() async throws {
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let replica = try await start(NewLedger(), 0, of: 1)
    try await replica.ready()
    try await replica.openSession().propose(.reverse)
    #expect(try await replica.read { $0.reversedAtVersion } == 2)
    #expect(try CodableMachine<NewLedger>.Outcome(decoding: []).encoded() == [])
    await replica.stop()
  }

  @Test("a configuration keeps its version through changes and bytes, and has its old bytes at version 1")
  func configuration() throws {
    let members = (1...3).map { Member(id: NodeID($0), address: "a:\($0)", store: .memory) }
    let first = try Configuration(voters: members)
    let raised = first.raisingMachineVersion(to: 7)
    #expect(raised != first && raised.raisingMachineVersion(to: 3) == raised)
    #expect(try Configuration(decoding: raised.encoded()) == raised)
    #expect(try raised.applying([.remove(NodeID(3))]).machineVersion == 7)
    #expect(first.encoded().prefix(4) == [3, 0, 0, 0] && first.encoded().count == raised.encoded().count - 4)
  }

  @Test("a state that can't be encoded stops the node, and its log stays whole")
  func unencodable() async throws {
    struct Spoiled: CodableStateMachine {
      var count = 0
      mutating func apply(_ amount: Int, at context: ApplyContext) { count += amount }
      func encode(to encoder: any Encoder) throws { throw CancellationError() }
    }
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let replica = try await start(Spoiled(), 0, of: 1)
    try? await replica.ready()
    while (try? await replica.propose(1)) != nil {}
    var reasons: [String] = []
    for await case .storeFailed(let reason) in replica.events { reasons.append(reason) }
    #expect(reasons.first?.contains("the state of Spoiled can't be encoded") == true)
  }
}
