import RaftCore

/// A replica as its backups see it: the source of snapshots and entries, and the keeper of the schedule. Use it on its loop.
package protocol BackupSource: AppliedEntryNotifier {
  var currentStatus: NodeStatus { get }
  /// The cluster name that backups record.
  var backupName: String? { get }
  /// The addresses of the nodes that would bootstrap the cluster again.
  var initialPeers: [String] { get }
  /// The latest split, as far as it is committed.
  var committedSplit: Split? { get }
  /// The node's part in the latest failover or split that it knows.
  var forkStanding: ForkStanding? { get }
  var proposalTime: UInt64 { get }
  var timeOffset: LogToWallClockOffset { get }
  var isLeader: Bool { get }
  var isStopped: Bool { get }
  /// Whether the free space of the node's directory has yet to be measured.
  var awaitsSpace: Bool { get }

  /// Calls the handler once the replica has applied everything that was committed before the call.
  func whenCurrent(within milliseconds: UInt64?, then handler: @escaping (Result<Void, ReplicaError>) -> Void)

  /// Takes and holds a snapshot for a file. It includes everything committed before the call.
  func holdCurrentSnapshot(then handler: @escaping (Result<HeldSnapshot, ReplicaError>) -> Void)
  func readSnapshot(
    _ id: UInt64, from offset: UInt64, then handler: @escaping (Result<Bytes?, ReplicaError>) -> Void)
  func releaseSnapshot(_ id: UInt64)

  /// The backup schedule and results, as far as this node has applied them.
  var appliedBackups: Result<BackupState, ReplicaError> { get }
  /// The same at a fenced node, which serves no other read.
  var backupsBeforeFence: BackupState? { get }
  var appliedLog: any LogArchiveSource { get }
  func changeBackups(
    _ change: BackupChange, within milliseconds: UInt64?,
    then handler: @escaping (Result<Void, ReplicaError>) -> Void)
}

extension BackupSource {
  /// The backup schedule and results as known to this node; nil if it knows nothing yet.
  package var latestBackups: BackupState? { try? appliedBackups.get() }

  /// Calls the handler at once, unless an applied change may have ended the storing of the log in a place.
  package func whenRestIsStored(after change: BackupChange, _ handler: @escaping () -> Void) {
    guard case .schedule = change, let keeper = appliedLog.keeper else { return handler() }
    keeper.storeRestOfFormerSchedule(then: handler)
  }
}
