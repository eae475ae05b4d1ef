import Foundation
import RaftServer
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("The fencing tokens of a cluster's successors", .realTime, .timeLimit(.minutes(2)))
struct FencingTokenTests {
  private func token(of replica: CodableReplica<Ledger>) async throws -> UInt64 {
    let (tokens, found) = AsyncStream.makeStream(of: UInt64.self)
    let worker = Task { try await replica.whileLeader { found.yield($0) }.work() }
    defer { worker.cancel() }
    return try #require(await tokens.first { _ in true })
  }

  @Test("rise through restores of any snapshot and recoveries, and new members can join")
  func successors() async throws {
    let (folder, address) = (try TemporaryDirectory(), try reservedAddress())
    defer { folder.remove() }
    var tokens: [UInt64] = []
    func path(_ name: String) -> String { "\(folder.path)/\(name)" }
    func run(
      _ name: String, _ body: (CodableReplica<Ledger>) async throws -> Void = { _ in }
    ) async throws {
      let replica = try await Replica.start(
        Ledger(), at: address, store: .folder(path(name)), options: .steady)
      tokens.append(try await token(of: replica))
      try await body(replica)
      await replica.stop()
    }
    func restore(_ snapshot: String, into name: String) async throws {
      try await Replica.restore(Ledger(), from: path(snapshot), into: path(name), at: address)
    }

    try await run("first") { try await $0.saveSnapshot(to: path("older")) }
    try FileManager.default.copyItem(atPath: path("first"), toPath: path("lagging"))
    try await run("first") { try await $0.saveSnapshot(to: path("newer")) }
    try await run("first")
    #expect(tokens == [2, 3, 4])

    for (number, snapshot) in ["newer", "older", "older"].enumerated() {
      try await restore(snapshot, into: "\(number)")
      try await run("\(number)")
    }
    try await run("2")
    #expect(tokens[6] == tokens[5] + 1)

    _ = try ForcedQuorumRecovery.form(at: path("lagging"), NodeIdentity(bootstrapAt: address))
    try await run("lagging") { first in
      let second = try await Replica.start(
        Ledger(), at: reservedAddress(), peers: [address], store: .folder(path("second")), options: .steady)
      try await second.ready()
      try await second.propose(.add("joined"))
      try await first.transferLeadership(to: second.status().id)
      tokens.append(try await token(of: second))
      await second.stop()
    }
    #expect(zip(tokens, tokens.dropFirst()).allSatisfy { $0 < $1 }, "\(tokens)")
  }
}
