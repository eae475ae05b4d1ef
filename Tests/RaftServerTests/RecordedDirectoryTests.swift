import Foundation
import RaftServer
import RaftTestSupport
import Testing

/// To record a release, copy this file into its tests, and run it there with `RECORD_DIRECTORY=PATH`. Then copy the archive at
/// that path to `Tests/Recorded/VERSION/directory.tar.gz`.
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

  private func record(to archive: String) async throws {
    let folder = try TemporaryDirectory()
    defer { folder.remove() }
    let replica = try await start(in: folder, at: try reservedAddress(), servesOperators: true)
    try await replica.scheduleBackups(Self.schedule)
    try await stock(1...20, at: replica)
    await replica.stop()
    try tar("-czf", archive, "--numeric-owner", "-C", folder.path, "content")
  }

  @Test(
    "keep their state, replies and backup schedule, also through snapshots of a replica that makes no backups",
    arguments: ["0.7.0"])
  func reopen(_ version: String) async throws {
    let recorded = ProcessInfo.processInfo.environment["RECORD_DIRECTORY"]
    if let recorded { try await record(to: recorded) }
    let tests = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent().path
    let (folder, address) = (try TemporaryDirectory(), try reservedAddress())
    defer { folder.remove() }
    try tar("-xzf", recorded ?? "\(tests)/Recorded/\(version)/directory.tar.gz", "-C", folder.path)
    for last in [20, 40] {
      let replica = try await start(in: folder, at: address)
      #expect(try await replica.read { $0.counts } == ["nail": last])
      #expect(try await replica.backups().schedule == Self.schedule)
      try await stock(1...last + 20, at: replica)
      await replica.stop()
    }
  }
}
