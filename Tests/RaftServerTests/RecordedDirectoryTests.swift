import Foundation
import RaftServer
import RaftTestSupport
import Testing

@testable import RaftReplicaTests

private protocol Pricing: SendableMetatype { static var fee: Int { get } }
private enum Released: Pricing { static let fee = 0 }
private enum Changed: Pricing { static let fee = 1 }

private struct Sale: Codable {
  var price: Int
  var note: String?
}

private struct Till<Build: Pricing>: CodableStateMachine {
  var total = 0

  mutating func apply(_ sale: Sale, at context: ApplyContext) -> Int {
    total += sale.price + Build.fee
    return total
  }
}

/// To record a release, copy this file into its tests, and run it there with `RECORD_DIRECTORY=VERSION`, which writes
/// the archives that `Tests/Recorded/VERSION` lacks.
@Suite("Directories that programs have written with a release", .realTime, .timeLimit(.minutes(2)))
struct RecordedDirectoryTests {
  private struct Shelf: TypedStateMachine {
    static let commands: [any TypedCommand<Shelf>.Type] = [Stock.self]
    var counts: [String: Int] = [:]
  }

  private enum Refusal: Error, Codable, Equatable { case short(by: Int) }

  private struct Stock: TypedCommand {
    static let name = "stock"
    var item: String
    var change: Int

    func apply(to shelf: inout Shelf, at context: ApplyContext) throws(Refusal) -> Int {
      let count = shelf.counts[item, default: 0] + change
      guard count >= 0 else { throw .short(by: -count) }
      shelf.counts[item] = count
      return count
    }
  }

  /// No directory can be created below a device, so no test leaves a backup behind.
  private static let schedule = BackupState.Schedule(
    place: "file:///dev/null/backups", seconds: 86_400, keep: 3)

  private func start(in folder: TemporaryDirectory, at address: String, servesOperators: Bool = false)
    async throws -> CodableReplica<Shelf>
  {
    var options = ReplicaOptions()
    (options.snapshotEntries, options.retainedEntries, options.servesOperators) = (16, 0, servesOperators)
    // The recorded keys must outlast the time since the release.
    options.idempotencyKeyRetention = .seconds(600) ... .seconds(100 * 365 * 86_400)
    let replica = try await Replica.start(
      Shelf(), at: address, store: .folder(folder.path + "/content"), options: options)
    try await replica.ready()
    return replica
  }

  /// Proposes commands whose first replies are known. A second time, their keys must return those replies.
  private func stock(_ numbers: ClosedRange<Int>, at replica: CodableReplica<Shelf>) async throws {
    for number in numbers {
      let count = try await replica.propose(Stock(item: "nail", change: 1), idempotencyKey: "add \(number)")
      #expect(count == number)
      await #expect(throws: Refusal.short(by: 100 - number)) {
        try await replica.propose(Stock(item: "nail", change: -100), idempotencyKey: "take \(number)")
      }
    }
  }

  private func tar(_ arguments: String...) throws {
    let process = try Process.run(URL(filePath: "/usr/bin/env"), arguments: ["tar"] + arguments)
    process.waitUntilExit()
    try #require(process.terminationStatus == 0, "tar fails with \(arguments)")
  }

  /// Returns a copy of a recorded directory. With `RECORD_DIRECTORY`, `record` first fills one that is missing.
  private func unpack(
    _ name: String, of version: String, or record: (TemporaryDirectory) async throws -> Void
  )
    async throws -> TemporaryDirectory
  {
    let tests = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent().path
    let archive = "\(tests)/Recorded/\(version)/\(name).tar.gz"
    if ProcessInfo.processInfo.environment["RECORD_DIRECTORY"] == version,
      !FileManager.default.fileExists(atPath: archive)
    {
      let source = try TemporaryDirectory()
      defer { source.remove() }
      try await record(source)
      try tar("-czf", archive, "--numeric-owner", "-C", source.path, "content")
    }
    let folder = try TemporaryDirectory()
    try tar("-xzf", archive, "-C", folder.path)
    return folder
  }

  private func recordStop(in folder: TemporaryDirectory) async throws {
    let replica = try await start(in: folder, at: try reservedAddress(), servesOperators: true)
    try await replica.scheduleBackups(Self.schedule)
    try await stock(1...20, at: replica)
    await replica.stop()
  }

  @Test(
    "keep their state, replies and backup schedule, also through snapshots of a replica that makes no backups",
    arguments: ["0.7.0", "0.8.0", "0.9.0"])
  func reopen(_ version: String) async throws {
    let (folder, address) = (
      try await unpack("directory", of: version, or: recordStop), try reservedAddress()
    )
    defer { folder.remove() }
    for last in [20, 40] {
      let replica = try await start(in: folder, at: address)
      #expect(try await replica.read { $0.counts } == ["nail": last])
      #expect(try await replica.backups().schedule == Self.schedule)
      try await stock(1...last + 20, at: replica)
      await replica.stop()
    }
  }

  // MARK: - After a crash

  private func start<Build>(
    _ build: Build.Type, in directory: String, at address: String, peers: [String] = []
  ) async throws -> CodableReplica<Till<Build>> {
    try await Replica.start(
      Till<Build>(), at: address, peers: peers, store: .folder(directory), options: .steady)
  }

  /// Lets a peer join and leave, which makes the replica at an address write its file `SCHEMAS`.
  private func visit(_ address: String, from folder: TemporaryDirectory) async throws {
    let own = try reservedAddress()
    let peer = try await start(Released.self, in: folder.path + "/peer", at: own, peers: [address, own])
    try await peer.ready()
    await peer.leave()
  }

  /// Leaves ten commands that are only in the log, their outcomes, and the schema of a former peer.
  private func recordCrash(in folder: TemporaryDirectory) async throws {
    let address = try reservedAddress()
    let replica = try await start(Released.self, in: folder.path + "/content", at: address)
    try await replica.ready()
    try await visit(address, from: folder)
    for price in 1...10 { try await replica.propose(Sale(price: price)) }
    await replica.crash()
  }

  @Test(
    "keep the outcomes from before a crash, so only a build with the same replies serves",
    arguments: ["0.8.0", "0.9.0"])
  func outcomes(_ version: String) async throws {
    let (folder, address) = (try await unpack("crashed", of: version, or: recordCrash), try reservedAddress())
    defer { folder.remove() }
    let changed = try await start(Changed.self, in: folder.path + "/content", at: address)
    await #expect(throws: ReplicaError.notExecuted(.stopping)) { try await changed.ready() }
    await changed.stop()
    let replica = try await start(Released.self, in: folder.path + "/content", at: address)
    try await replica.ready()
    #expect(try await replica.read { $0.total } == 55)
    await replica.stop()
  }

  @Test("keep the schemas of their peers", arguments: ["0.8.0", "0.9.0"])
  func schemas(_ version: String) async throws {
    let (folder, address) = (try await unpack("crashed", of: version, or: recordCrash), try reservedAddress())
    defer { folder.remove() }
    func lines() throws -> [Substring] {
      try String(contentsOfFile: folder.path + "/content/SCHEMAS", encoding: .utf8).split(separator: "\n")
    }
    let recorded = try lines()
    let replica = try await start(Released.self, in: folder.path + "/content", at: address)
    try await replica.ready()
    // The replica writes the file again, without the lines that it couldn't read.
    try await visit(address, from: folder)
    await replica.stop()
    let rewritten = try lines()
    #expect(recorded.count == 1 && rewritten.count == 2 && rewritten.first == recorded.first)
  }
}
