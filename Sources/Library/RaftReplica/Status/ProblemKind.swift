/// The list of problems. `raftnode status`, the status page, `/health` and the metric `raftnode_problem` all draw from it, and
/// the alert rules cover each severity. Scripts rely on the codes.
package enum ProblemKind: String, CaseIterable, Sendable {
  // Leadership
  case noQuorum = "no_quorum"
  case noLeader = "no_leader"
  case formerLeader = "former_leader"
  case leaderAlone = "leader_alone"
  case knowsNoLeader = "knows_no_leader"
  case frequentElections = "frequent_elections"

  // Members that are missing or late
  case noAnswer = "no_answer"
  case noNode = "no_node"
  case stopped
  case diskFull = "disk_full"
  case storeFailed = "store_failed"
  case machineFailed = "machine_failed"
  case tooOld = "too_old"
  case behind
  case catchingUp = "catching_up"
  case snapshotFailing = "snapshot_failing"
  case stopWaits = "stop_waits"

  // Sites
  case standbyBehind = "standby_behind"
  case standbyTooSmall = "standby_too_small"
  case noFailover = "no_failover"
  case maxLagExceeded = "max_lag_exceeded"
  case forkUnfinished = "fork_unfinished"
  case fenced
  case splitUnfinished = "split_unfinished"
  case splitContested = "split_contested"

  // Disks and links
  case cut
  case cutOff = "cut_off"
  case slowDisk = "slow_disk"
  case slowSyncs = "slow_syncs"
  case slowLink = "slow_link"
  case farLeader = "far_leader"
  case shortTimeout = "short_timeout"

  // Identities and histories
  case notFounded = "not_founded"
  case notAdmitted = "not_admitted"
  case wrongPeers = "wrong_peers"
  case emptyMember = "empty_member"
  case newIncarnation = "new_incarnation"
  case moved
  case otherCluster = "other_cluster"
  case lostEntries = "lost_entries"
  case secondCluster = "second_cluster"
  case claimed
  case conflictingHistory = "conflicting_history"
  case duplicateIdentity = "duplicate_identity"

  // Clocks and certificates
  case clock
  case clusterTime = "cluster_time"
  case certificateRejected = "certificate_rejected"
  case certificateInvalid = "certificate_invalid"
  case certificateExpiring = "certificate_expiring"

  // Data and limits
  case dataDiffers = "data_differs"
  case notServing = "not_serving"
  case commandCrashed = "command_crashed"
  case commandSkipped = "command_skipped"
  case dataFull = "data_full"
  case namespaceFull = "namespace_full"
  case namespaceAlmostFull = "namespace_almost_full"
  case limitsExceedCapacity = "limits_exceed_capacity"
  case namespaceUnlimited = "namespace_unlimited"
  case idempotencyKeysAlmostFull = "idempotency_keys_almost_full"
  case outboxFull = "outbox_full"
  case outboxAlmostFull = "outbox_almost_full"
  case deliveryFailing = "delivery_failing"
  case diskAlmostFull = "disk_almost_full"
  case lowMemory = "low_memory"
  case memoryLimitChanged = "memory_limit_changed"
  case clientsRejected = "clients_rejected"
  case writesFailing = "writes_failing"
  case requestsWaiting = "requests_waiting"
  case namespaceWaiting = "namespace_waiting"
  case mixedStores = "mixed_stores"
  case mixedVersions = "mixed_versions"

  // The file of --provision
  case provisionInvalid = "provision_invalid"
  case provisionPending = "provision_pending"
  case provisionDiffers = "provision_differs"

  // Backups
  case backupFailed = "backup_failed"
  case backupLate = "backup_late"
  case logNotStored = "log_not_stored"
  case notRestorable = "not_restorable"
  case dataShrunk = "data_shrunk"
  case bootstrapWaits = "bootstrap_waits"
  case startedEmpty = "started_empty"
  case backupsUnlisted = "backups_unlisted"
  case restoreIgnored = "restore_ignored"

  package enum Severity: String, CaseIterable, Sendable {
    /// Clients get errors or wrong answers.
    case critical
    case warning
  }

  package var severity: Severity {
    switch self {
    case .noQuorum, .noLeader, .secondCluster, .claimed, .conflictingHistory, .duplicateIdentity,
      .clusterTime,
      .certificateInvalid, .dataDiffers, .dataFull, .namespaceFull, .outboxFull, .clientsRejected,
      .writesFailing,
      .maxLagExceeded, .fenced, .commandCrashed, .splitUnfinished:
      .critical
    default: .warning
    }
  }

  /// The kind under which the nodes show this problem. `raftnode status` asks every address, so it tells causes apart that look
  /// the same to a node. It is nil for versions, which an alert rule compares.
  package var signal: ProblemKind? {
    switch self {
    case .formerLeader, .leaderAlone, .noNode, .stopped, .diskFull, .storeFailed, .machineFailed, .tooOld,
      .cut,
      .cutOff,
      .emptyMember, .newIncarnation, .moved, .otherCluster:
      .noAnswer
    case .knowsNoLeader: .noLeader
    case .notAdmitted, .wrongPeers: .notFounded
    case .lostEntries: .behind
    case .mixedVersions: nil
    default: self
    }
  }
}
