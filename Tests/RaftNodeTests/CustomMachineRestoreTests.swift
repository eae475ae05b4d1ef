import ArgumentParser
import Foundation
import RaftServer
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftOperator

private struct Total: CodableStateMachine {
  var value = 0

  mutating func apply(_ amount: Int, at context: ApplyContext) -> Int {
    value += amount
    return value
  }
}

@Suite("snapshot restore for a custom state machine", .realTime, .timeLimit(.minutes(10)))
struct CustomMachineRestoreTests {
  @Test("a destination with later commands is refused, and the error names the backup to pass")
  func laterCommands() async throws {
    let (folder, address) = (try TemporaryDirectory(), try reservedAddress())
    defer { folder.remove() }
    func restore(_ source: String, into name: String, _ moment: [String] = []) throws {
      let words: [String] = [source, "--volume", "\(folder.path)/\(name)", "--ip", address]
      try SnapshotCommand.Restore.parse(words + moment).perform()
    }
    var options = ReplicaOptions()
    options.servesOperators = true
    let replica = try await Replica.start(
      Total(), at: address, store: .folder("\(folder.path)/old"), options: options)
    try await replica.ready()
    var schedule = BackupState.Schedule(place: "file://\(folder.path)", seconds: 3_600, keep: 3)
    schedule.logSeconds = 1
    try await replica.scheduleBackups(schedule)
    while try await replica.backups().storedSpan?.from ?? 0 == 0 {
      try await Task.sleep(for: .milliseconds(20))
    }
    try restore(schedule.place, into: "whole")
    #expect(throws: StoppedNodeDirectoryError.self) {
      try restore(schedule.place, into: "unreached", ["--at", "2999-01-01T00:00:00Z"])
    }

    _ = try await replica.propose(1)
    // A replica that stops archives the rest of its log.
    await replica.stop()
    let error = try #require(throws: StoppedNodeDirectoryError.self) {
      try restore(schedule.place, into: "refused")
    }
    #expect(!FileManager.default.fileExists(atPath: "\(folder.path)/refused"))
    let backup = String(try #require("\(error)".split(separator: " ").last))
    #expect(backup.hasSuffix(".snapshot"))
    try restore(backup, into: "named")
  }
}
