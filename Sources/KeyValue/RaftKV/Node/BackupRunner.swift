import RaftServer

/// Runs the scheduled backups of a key-value replica. The leader assigns each backup to a member, and that member makes it.
package final class BackupRunner: Sendable {
  private let scheduler: BackupScheduler

  /// Starts to run the backups of a replica, for as long as the replica exists.
  ///
  /// - Parameters:
  ///   - replica: The replica. All work except the uploads happens on its loop.
  ///   - tell: Writes a line to the log.
  package init(
    of replica: KeyValueReplica, tell: @escaping @Sendable (_ line: String, _ isFailure: Bool) -> Void
  ) {
    scheduler = BackupScheduler(of: replica, tell: tell)
  }
}
