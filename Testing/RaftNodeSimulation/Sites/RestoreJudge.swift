import RaftBackup
import RaftCore
import RaftJSON
import RaftKV
import RaftKVMachine
import RaftOperator
import RaftServer
import RaftStore
import RaftSystem

/// Lets all sites back up to one destination, and restores from it with the product's code.
final class RestoreJudge {
  private let cluster: SimulatedCluster
  private let stage: BackupRunContext
  private let rule: RestorePlan.Rule
  /// The file for a downloaded backup. Its name affects no run.
  private let path = RestoreChecker.temporaryPath()

  private var place: String { stage.buckets[0].place }
  private var folder: InMemoryObjectStore { stage.buckets[0].folders[0] }

  /// Call this before the nodes start.
  init(of cluster: SimulatedCluster, seed: UInt64, choosingBy rule: RestorePlan.Rule) {
    (self.cluster, self.rule) = (cluster, rule)
    stage = BackupRunContext(BackupScenario(seed: seed), on: cluster.timeline)
    stage.expectsEndMarker = true
    cluster.hosts.equip = { [stage] replica, system in
      let workers = SimulatedBackupThreads(host: system.host, on: stage)
      system.backups = workers
      let runner = BackupRunner(of: replica) { line, _ in workers.note(line) }
      return { withExtendedLifetime(runner) { workers.end() } }
    }
  }

  func schedule() {
    let request = #"{"type":"backup","action":"schedule","to":"\#(place)","every":3600,"copies":100,"lag":1}"#
    cluster.require(within: 20_000) {
      cluster.leader.flatMap { cluster.ask(request, at: $0) }?["data"]?.bool == true
        ? nil : "a schedule is refused"
    }
  }

  /// Moves a cluster's directory out of the destination.
  func remove(_ id: ClusterID) {
    cluster.timeline.note("the backups of \(id) are removed")
    for name in folder.names(below: "\(id)") { folder.delete(name) }
  }

  /// Returns the cluster that `--restore-from` takes; nil if it lists the histories instead.
  func choice() throws -> String? {
    let catalog = try BackedUpClusterCatalog(try BackupLocation(place), in: folder)
    switch rule {
    case .product: return try catalog.choice(for: nil)?.id
    case .newestChild:
      return catalog.clusters.last { one in !catalog.clusters.contains { $0.ancestors.contains(one.id) } }?.id
    }
  }

  /// Returns the reply of a read from a cluster's latest moment.
  func read(_ words: [String], inRestoreOf id: String) throws -> Reply? {
    let replay = try PointInTimeReplay(try LogArchive(in: folder, of: id), to: .latest)
    try SequentialFileWriter(draft: path).append((folder.object(replay.base.name) ?? [])[...])
    defer { unlink(path) }
    var saved = try SavedSnapshot(file: path)
    saved.replay = replay
    let call = KeyValueCall(namespace: Bytes("default".utf8), arguments: words.map { Bytes($0.utf8) })
    guard
      case .replies(let replies) = try saved.loadInMemory(KeyValueMachine(), observe: nil).read(.run([call]))
    else { return nil }
    return replies.first
  }
}
