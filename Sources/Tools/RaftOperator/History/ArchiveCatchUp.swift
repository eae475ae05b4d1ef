import RaftBackup
import RaftCore
import RaftKVClient
import RaftProcess
import RaftServer
import RaftSystem
import RaftText

/// Waits until a log archive has all writes that a cluster has acknowledged.
///
/// An undo needs that, because a write that has found nothing to change leaves no mark on its key. Counter-example: after
/// an accidental flush, a colleague deletes a leaked token, and the undo brings it back.
struct ArchiveCatchUp {
  /// The minimum time to wait, in seconds. By default, a change is archived within a minute.
  private static let secondsMin = 65

  let place: String
  let node: NodeConnectionOptions
  /// A namespace in which the user may write; nil for the default one.
  let namespace: Bytes?

  /// Returns nil once the archive is complete, or else the reason why it may not be.
  func obstacle() throws -> String? {
    guard var scheduled = ClusterBackupDestination(place, of: node) else { return try obstacleByListing() }
    return scheduled.awaitChanges(through: .max) == false
      ? nil : "the cluster's latest changes are not archived: \(scheduled.reasonForLag)"
  }

  /// Watches the destination itself. An owner may not ask about backups, and a directory may have another path here.
  private func obstacleByListing() throws -> String? {
    let cluster = try PointInTimeRestoreSource.reading(place) {
      try PointInTimeRestoreSource.log(at: place).oldestBackup().cluster
    }
    // Once a node has run a write, it knows of all earlier ones.
    try writeNothing()
    let status = try NodeStatus(try node.ask(.status), of: node.ip)
    guard status.clusterID == cluster else { return "\(place) is the log archive of another cluster" }
    // The last entry may be housekeeping, which a cluster archives only together with a later command.
    try writeNothing()
    let seconds = max(node.patience, Self.secondsMin)
    StandardError.write(
      "raftnode: waiting up to \(seconds) s until the cluster has archived its latest changes")
    let deadline = SystemClock.milliseconds + seconds * 1_000
    while try lastArchivedIndex() < status.commitIndex.rawValue {
      guard SystemClock.milliseconds < deadline else {
        return "the cluster's latest changes have not reached \(place) within \(seconds) s (see --patience)"
      }
      usleep(500_000)
    }
    return nil
  }

  private func lastArchivedIndex() throws -> UInt64 {
    try PointInTimeRestoreSource.reading(place) { try PointInTimeRestoreSource.log(at: place).lastIndex }
  }

  /// Deletes a key that doesn't exist.
  private func writeNothing() throws(NodeError) {
    let key = "raftnode-undo-\(UInt64.random(in: 0 ... .max))"
    let name = namespace.flatMap { String(validating: $0, as: UTF8.self) }
    _ = try node.ask(NodeRequest("delete", [("key", key), ("namespace", name)]))
  }
}
