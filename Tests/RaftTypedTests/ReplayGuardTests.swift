import Foundation
import RaftReplica
import RaftTestSupport
import Synchronization
import Testing

@testable import RaftReplicaSupport

private protocol Release: SendableMetatype {
  /// The line of the source at which a command refuses.
  static var line: Int { get }
  static var dueSeconds: Double { get }
}

extension Release {
  static var line: Int { 185 }
  static var dueSeconds: Double { 0 }
}

private enum Old: Release {}
private enum Moved: Release { static let line = 201 }
private enum Later: Release { static let dueSeconds = 600.0 }

private struct Refusal: Error, Codable, Equatable { var line: Int }

/// An element of a reply that counts how often it is encoded.
private struct Row: Codable {
  static let encodings = Atomic(0)

  func encode(to encoder: any Encoder) throws {
    Self.encodings.add(1, ordering: .relaxed)
    var value = encoder.unkeyedContainer()
    // The limit on recorded outcomes must not arrive here as an error.
    // swift-format-ignore: NeverUseForceTry
    try! value.encode("a text of some length")
  }
}

private struct Library<Build: Release>: TypedStateMachine {
  static var commands: [any TypedCommand<Self>.Type] { [Lend.self, List.self] }
  var books: [String] = []

  struct Lend: TypedCommand {
    static var name: String { "lend" }
    var book: String

    func apply(to library: inout Library, at context: ApplyContext) throws(Refusal) -> Date {
      guard !library.books.contains(book) else { throw Refusal(line: Build.line) }
      library.books.append(book)
      return Date(timeIntervalSince1970: 1_800_000_000 + Build.dueSeconds)
    }
  }

  struct List: TypedCommand {
    static var name: String { "list" }
    var count: Int

    func apply(to library: inout Library, at context: ApplyContext) -> [Row] {
      Array(repeating: Row(), count: count)
    }
  }
}

@Suite("The check of a replay, and what it costs a correct program", .realTime, .timeLimit(.minutes(2)))
struct ReplayGuardTests {
  private func start<Build>(_: Build.Type, in folder: TemporaryDirectory, at addresses: [String]) async throws
    -> [CodableReplica<Library<Build>>]
  {
    var replicas: [CodableReplica<Library<Build>>] = []
    for (number, address) in addresses.enumerated() {
      replicas.append(
        try await Replica.start(
          Library<Build>(), at: address, peers: addresses, store: .folder("\(folder.path)/\(number)"),
          options: .steady))
    }
    return replicas
  }

  /// Lends a book and refuses it once. Then all replicas crash.
  @discardableResult
  private func crash(into folder: TemporaryDirectory, at addresses: [String]) async throws -> NodeStatus {
    let replicas = try await start(Old.self, in: folder, at: addresses)
    for replica in replicas { try await replica.ready() }
    try await replicas[0].propose(Library<Old>.Lend(book: "Emma"), idempotencyKey: "first")
    await #expect(throws: Refusal(line: 185)) {
      try await replicas[0].propose(Library<Old>.Lend(book: "Emma"), idempotencyKey: "second")
    }
    for replica in replicas { #expect(try await replica.read { $0.books } == ["Emma"]) }
    let status = await replicas[0].status()
    for replica in replicas { await replica.crash() }
    return status
  }

  /// Starts a build that must stop. Returns the value that each of its errors names for the variable.
  private func codes<Build: Release>(
    of build: Build.Type, in folder: TemporaryDirectory, at addresses: [String]
  )
    async throws -> Set<String>
  {
    var codes: Set<String> = []
    for replica in try await start(build, in: folder, at: addresses) {
      await #expect(throws: ReplicaError.notExecuted(.stopping)) { try await replica.ready() }
      await replica.stop()
      for await case .storeFailed(let reason) in replica.events {
        codes.insert(String(try #require(reason.firstMatch(of: /RAFTNODE_ACCEPT_REPLAY=(\w+)/)).1))
      }
    }
    return codes
  }

  @Test("a build whose errors have other contents serves")
  func movedRefusal() async throws {
    let (folder, addresses) = (try TemporaryDirectory(), try reservedAddresses(1))
    defer { folder.remove() }
    try await crash(into: folder, at: addresses)
    let replica = try await start(Moved.self, in: folder, at: addresses)[0]
    try await replica.ready()
    #expect(try await replica.read { $0.books } == ["Emma"])
    await replica.stop()
  }

  @Test(
    "a later date stops all replicas, and the advice of their error keeps the cluster and its entries",
    .tags(.slow))
  func advice() async throws {
    let (folder, addresses) = (try TemporaryDirectory(), try reservedAddresses(3))
    defer { folder.remove() }
    let before = try await crash(into: folder, at: addresses)
    let named = try await codes(of: Later.self, in: folder, at: addresses)
    try #require(named.count == 1)
    setenv("RAFTNODE_ACCEPT_REPLAY", try #require(named.first), 1)
    defer { unsetenv("RAFTNODE_ACCEPT_REPLAY") }
    let replicas = try await start(Later.self, in: folder, at: addresses)
    for replica in replicas { try await replica.ready() }
    try await replicas[1].propose(Library<Later>.Lend(book: "Dune"), idempotencyKey: "third")
    for replica in replicas {
      #expect(try await replica.read { $0.books } == ["Emma", "Dune"])
      let status = await replica.status()
      #expect(status.clusterID == before.clusterID && status.members.map(\.id) == before.members.map(\.id))
    }
    for replica in replicas { await replica.crash() }
    // A variable that stays set doesn't accept the next change.
    let next = try await codes(of: Old.self, in: folder, at: addresses)
    #expect(next.count == 1 && next != named)
  }

  @Test("a long reply is encoded only until it is too long to be recorded")
  func longReply() async throws {
    let folder = try TemporaryDirectory()
    defer { folder.remove() }
    let replica = try await start(Old.self, in: folder, at: try reservedAddresses(1))[0]
    try await replica.ready()
    #expect(try await replica.propose(Library<Old>.List(count: 100_000)).count == 100_000)
    #expect(Row.encodings.load(ordering: .relaxed) == 0)
    #expect(try await replica.propose(Library<Old>.List(count: 4_000)).count == 4_000)
    #expect((1...200).contains(Row.encodings.load(ordering: .relaxed)))
    await replica.stop()
  }
}
