import Foundation
import RaftCore
import RaftReplica
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftReplicaSupport

@Suite("The data and the cluster name of a replica's directory", .realTime, .timeLimit(.minutes(1)))
struct DirectoryTests {
  private func start(
    in folder: TemporaryDirectory, at address: String, peers: [String] = [], name: String? = nil
  ) async throws -> CodableReplica<Ledger> {
    var options = ReplicaOptions.steady
    options.clusterName = name
    options.snapshotEntries = 2
    options.retainedEntries = 0
    return try await Replica.start(
      Ledger(), at: address, peers: peers, store: .folder(folder.path), options: options)
  }

  @Test("a fenced replica moves its data aside, and becomes a standby at its next start", .tags(.slow))
  func rejoining() async throws {
    let (folders, addresses) = (
      [try TemporaryDirectory(), try TemporaryDirectory()], try reservedAddresses(2)
    )
    defer { for folder in folders { folder.remove() } }
    var main = try await start(in: folders[0], at: addresses[0])
    var options = ReplicaOptions.steady
    (options.site, options.joinAddresses) = ("west", [addresses[0]])
    let west = try await Replica.start(
      Ledger(), at: addresses[1], store: .folder(folders[1].path), options: options)
    try await west.ready()
    try await west.propose(.add("before"))
    await #expect(throws: MembershipError.self) { try await main.rejoinSite() }
    let former = await main.status().id
    await main.stop()
    try await west.failOver()
    try await west.propose(.add("after"))
    main = try await start(in: folders[0], at: addresses[0])
    await #expect(throws: ReplicaError.self) { try await main.ready() }
    #expect(await main.status().isFenced)
    try await main.rejoinSite()
    main = try await start(in: folders[0], at: addresses[0])
    try await main.ready()
    #expect(try await main.read { $0.words } == ["before", "after"])
    #expect(await main.status().sites.map(\.name) == ["west", "main"])
    #expect(FileManager.default.fileExists(atPath: "\(folders[0].path)/before-rejoin-\(former)/VOLUME"))
    for replica in [main, west] { await replica.stop() }
  }

  @Test("a mistyped name can be corrected until the replica has joined; then its directory refuses another")
  func names() async throws {
    let (folder, addresses) = (try TemporaryDirectory(), try reservedAddresses(2))
    defer { folder.remove() }
    var options = ReplicaOptions.steady
    options.clusterName = "a"
    let member = try await Replica.start(Ledger(), at: addresses[0], store: .memory(), options: options)
    for name in ["b", nil] {
      let stranger = try await start(in: folder, at: addresses[1], peers: addresses, name: name)
      let refusal = await stranger.events.first { if case .refused = $0 { true } else { false } }
      #expect(refusal?.description.contains("the cluster name 'a'") == true)
      await stranger.stop()
    }
    await member.stop()
    let own = try await start(in: folder, at: addresses[1], name: "a")
    try await own.ready()
    await own.stop()
    let error = await #expect(throws: StoreError.self) {
      try await start(in: folder, at: addresses[1], name: "b")
    }
    #expect(error?.description.contains("belongs to the cluster 'a'") == true)
    await #expect(throws: (any Error).self) { try await start(in: folder, at: addresses[1], name: nil) }
    try "b\n".write(toFile: folder.path + "/NAME", atomically: true, encoding: .utf8)
    try await start(in: folder, at: addresses[1], name: "b").stop()
  }

  @Test("a replica stops when its log is removed")
  func removedLog() async throws {
    let folder = try TemporaryDirectory()
    defer { folder.remove() }
    let addresses = try reservedAddresses(1)
    let replica = try await start(in: folder, at: addresses[0])
    try await replica.ready()
    try FileManager.default.removeItem(atPath: folder.path + "/consensus")
    let failure = await replica.events.first { if case .storeFailed = $0 { true } else { false } }
    #expect(failure?.description.contains("\(folder.path)/consensus") == true)
    await replica.stop()
  }

  @Test("an invalid name is an invalid option", arguments: ["", "a b", String(repeating: "a", count: 65)])
  func invalidName(_ name: String) {
    var options = ReplicaOptions()
    options.clusterName = name
    let error = #expect(throws: ReplicaOptionsError.self) { try options.validated() }
    #expect(error?.description.hasPrefix("clusterName is '\(name)'") == true)
  }
}
