import ArgumentParser
import RaftBackup
import RaftCore
import RaftKVClient
import RaftOperator
import RaftProcess
import RaftServer
import RaftStore
import RaftText

/// The backup of `--restore-from` and `--restore-at`.
package struct RestoreSource: Hashable, Sendable {
  package let source: String
  private var moment: String?
  /// The cluster name to follow if the source has backups of several clusters.
  private let name: String?

  /// The source and the time in one line.
  package var text: String { "\(source) \(moment ?? "")" }
  /// Whether the source is a destination, with whatever is newest there, and not one backup or point in time.
  package var isOpenEnded: Bool {
    source.contains("://") && !source.hasSuffix(BackupName.suffix)
      && ArgumentParsing.word(moment ?? "latest") == "latest"
  }

  /// Checks only the spelling, because a member must still start after the backup is gone.
  package init(_ source: String, at moment: String?, named name: String?) throws(UsageError) {
    self.source = try ArgumentParsing.path(source)
    (self.moment, self.name) = (moment, name)
    if source.contains("://") {
      do { _ = try BackupLocation(source) } catch { throw UsageError("--restore-from: \(error)") }
    }
    guard let moment, ArgumentParsing.word(moment) != "latest" else { return }
    // Reading a zone changes the environment, which is safe only before the node has threads.
    let time = try TimeArgument(moment, of: "--restore-at")
    if time.backupName == nil { self.moment = CalendarTime.text(milliseconds: time.milliseconds) }
  }

  /// Creates the data directory of the only voter of a new cluster. A download goes next to it.
  ///
  /// - Parameters:
  ///   - destination: Where the node's own backups go, if it declares that.
  ///   - continuesBackups: Whether the backup's schedule may go on, instead of being paused.
  /// - Returns: Whether it goes on.
  package func restore(
    into volume: String, at address: String, backingUpTo destination: String?, continuesBackups: Bool
  ) throws -> Bool {
    TemporaryFileCleanup.leaveSignalsAlone()
    // Without a choice, the next step lists the candidates.
    let source = try PointInTimeRestoreSource.reading(self.source) {
      guard let catalog = try catalog() else { return self.source }
      guard let chosen = try catalog.choice(for: name) else {
        if let dispute = try catalog.dispute() { throw BackupError(dispute) }
        return self.source
      }
      // The node expects its own backups there, but those of a staging copy may be all that is left.
      if let other = chosen.name, other != name, let destination,
        try BackupLocation(destination) == catalog.destination
      {
        let lines = catalog.clusters.map { "\n  " + $0.line(at: "\(catalog.destination)/") }
        throw BackupError(
          "this node's own destination has backups under the name \(other), which is not the node's; "
            + "to restore them anyway, name one cluster:" + lines.joined())
      }
      return "\(catalog.destination)/\(chosen.id)"
    }
    // The next restore prefers the newest cluster of a name. Counter-example to going on from one cluster's directory: the
    // operator tries an outdated one, and then restores the destination, which takes that try for the successor of all.
    let goesOn = continuesBackups && (name == nil || source != self.source)
    let past = try PointInTimeRestoreSource(
      source, at: PointInTimeOptions.parse(moment.map { ["--at=\($0)"] } ?? []), beside: volume)
    defer { past.copy.remove() }
    _ = try SnapshotCommand.verified(past.copy.file)
    try past.withSnapshotToRestore { saved in
      guard saved.label == nil else {
        throw StoppedNodeDirectoryError.unfit(
          "\(source) is the backup of a custom state machine, not of a key-value node")
      }
      var saved = saved
      saved.continuesBackups = goesOn
      _ = try saved.restore(KeyValueMachine(), into: volume, as: NodeIdentity(bootstrapAt: address))
    }
    past.tellMoment()
    _ = try SnapshotCommand.verified(volume: volume)
    return goesOn
  }

  /// Returns the ID of the cluster whose data a restore would take; nil if that isn't clear. It blocks.
  package func cluster() throws -> String? {
    guard source.contains("://") else { return try? "\(SnapshotFileReader(source).head.cluster)" }
    guard let catalog = try catalog() else { return Self.cluster(in: source) }
    return try catalog.choice(for: name)?.id
  }

  /// Returns the ID of the cluster in the address of a backup, or of a cluster's directory.
  static func cluster(in address: String) -> String? {
    let last = address.split(separator: "/").last { !$0.hasSuffix(BackupName.suffix) }
    return last.flatMap { ClusterID(String($0)) }?.description
  }

  /// Lists the source if it is a destination. Returns nil for a file, a single backup, or one cluster's directory.
  private func catalog() throws(BackupError) -> BackedUpClusterCatalog? {
    guard source.contains("://"), case let address = try BackupLocation(source), address.splitName == nil
    else { return nil }
    let catalog = try BackedUpClusterCatalog(address)
    // The backups in a cluster's own directory are listed without its ID.
    return catalog.clusters.contains { ClusterID($0.id) == nil } ? nil : catalog
  }

  /// Returns the exit status for a failed restore.
  package static func status(after error: any Error) -> ExitStatus {
    switch error {
    case let error as NodeError: error.status
    case let refusal as StoppedNodeDirectoryError: refusal.status
    case is StoreError: .storeFailed
    default: .usage
    }
  }
}
