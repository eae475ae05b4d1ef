import ArgumentParser
import RaftBackup
import RaftCore
import RaftKVClient
import RaftProcess
import RaftServer
import RaftStore
import RaftText

/// The backup of `--restore-from` and `--restore-at`.
package struct RestoreSource: Hashable, Sendable {
  package let source: String
  private var moment: String?

  /// Checks only the spelling, because a member must still start after the backup is gone.
  package init(_ source: String, at moment: String?) throws(UsageError) {
    self.source = try TypedText.path(source)
    self.moment = moment
    if source.contains("://") {
      do { _ = try BackupAddress(source) } catch { throw UsageError("--restore-from: \(error)") }
    }
    guard let moment, TypedText.word(moment) != "latest" else { return }
    // Reading a zone changes the environment, which is safe only before the node has threads.
    let time = try TypedTime(moment, of: "--restore-at")
    if time.backupName == nil { self.moment = CalendarTime.text(milliseconds: time.milliseconds) }
  }

  /// Creates the data directory of the only voter of a new cluster. A download goes next to it.
  package func restore(into volume: String, at address: String) throws {
    Leftovers.leaveSignalsAlone()
    let past = try PastState(
      source, at: MomentOptions.parse(moment.map { ["--at=\($0)"] } ?? []), beside: volume)
    defer { past.copy.remove() }
    _ = try SnapshotCommand.verified(past.copy.file)
    try past.withSnapshot { saved in
      guard saved.label == nil else {
        throw VolumeRefusal.unfit(
          "\(source) is the backup of a custom state machine, not of a key-value node")
      }
      _ = try saved.restore(KeyValueMachine(), into: volume, as: NodeIdentity(foundingAt: address))
    }
    past.tellMoment()
    _ = try SnapshotCommand.verified(volume: volume)
  }

  /// Returns the exit status for a failed restore.
  package static func status(after error: any Error) -> ExitStatus {
    switch error {
    case let error as NodeError: error.status
    case let refusal as VolumeRefusal: refusal.status
    case is StoreError: .storeFailed
    default: .usage
    }
  }
}
