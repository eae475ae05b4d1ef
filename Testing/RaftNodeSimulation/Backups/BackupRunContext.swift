import RaftCore

/// The things that the nodes, the operator and the judge of one run of backups share.
final class BackupRunContext {
  let timeline: SimulationTimeline
  let record: ExpectedDataHistory
  let promises: RetentionChecker
  let buckets = [SimulatedDestination("s3://first"), SimulatedDestination("s3://second")]
  /// A directory that each machine has for itself.
  let ownFolders: SimulatedDestination
  let isWriteOnce: Bool
  let bug: PlantedBackupBug?
  var random: RandomSource
  var fault: DestinationFault?
  /// Strikes the host of the next request of a kind, after its effect and before its reply.
  var ambush: (request: BackupCoverageCounter, strike: (_ host: Int) -> Void)?
  /// Whether the operator waits for all nodes to stop.
  var isStopping = false
  /// Whether the log is always archived and no object is lost, so that every backup must find an end marker.
  var expectsEndMarker = false
  private(set) var counts: [BackupCoverageCounter: Int] = [:]

  init(_ plan: BackupScenario, on timeline: SimulationTimeline) {
    (self.timeline, record, promises) = (
      timeline, ExpectedDataHistory(on: timeline), RetentionChecker(on: timeline)
    )
    ownFolders = SimulatedDestination("file:///backups", folders: plan.hosts)
    (isWriteOnce, bug, random) = (plan.isWriteOnce, plan.bug, RandomSource(seed: ~plan.seed))
  }

  var isSound: Bool { timeline.report.violations.isEmpty }

  func destination(at place: String) -> SimulatedDestination? {
    (buckets + [ownFolders]).first { $0.place == place }
  }

  func count(_ kind: BackupCoverageCounter) { counts[kind, default: 0] += 1 }
}
