import Logging
import RaftCore
import RaftKV
import RaftOperator
import RaftProcess
import RaftServer
import RaftStore

/// Keeps nodes that have all lost their data from silently serving an empty store beside their own backups.
actor EmptyBootstrapGuard {
  /// The time after which a destination counts as unreachable.
  private static let timeout = Duration.seconds(15)
  private static let warningMilliseconds: UInt64 = 86_400_000

  /// Whether the node leaves the bootstrap to this guard. In-memory nodes can't restore, so they never wait.
  nonisolated let mayWait: Bool
  /// Where the provision file sends the node's backups.
  nonisolated var destination: String? { backups?.destination }
  private nonisolated let backups: PredecessorClusterBackups?
  private let source: RestoreSource?
  private let logger: Logger
  private var obstacle: Problem?

  init(_ settings: NodeSettings, backups declared: ProvisionFile.Backups?, _ logger: Logger) {
    let name = settings.replica.backupName
    if case .scheduled(let destination, _, _, _)? = declared {
      backups = PredecessorClusterBackups(in: destination, named: name, ignoring: settings.ignoredCluster)
      mayWait = settings.store == .durable
    } else {
      (backups, mayWait) = (nil, false)
    }
    (source, self.logger) = (settings.restoreSource, logger)
  }

  /// Lets the replica bootstrap once nothing speaks against it, and then looks for backups that it may have missed.
  func follow(_ replica: KeyValueReplica) async {
    guard let backups else { return }
    // An in-memory node is empty at every start, but may have bootstrapped already.
    if mayWait, await replica.status().clusterID != nil { return }
    while await replica.status().clusterID == nil {
      if mayWait, source == nil, await isDue(at: replica) { replica.resumeBootstrap() }
      guard (try? await Task.sleep(for: .milliseconds(100))) != nil else { return }
    }
    report(nil, at: replica)
    guard replica.isInitialMember, let cluster = await replica.status().clusterID else { return }
    var retries = Backoff()
    repeat {
      do {
        guard let warning = try await BlockingWork.run({ try backups.warning(for: cluster) }) else { return }
        logger.warning("\(warning.what) \(warning.advice)")
        return replica.raise(warning, for: Self.warningMilliseconds)
      } catch {
        logger.debug("the earlier backups in \(backups.destination) cannot be listed: \(error)")
      }
    } while await retries.wait()
  }

  /// Returns whether it is this node's turn to bootstrap the cluster, and no backups speak against that.
  func isDue(at replica: KeyValueReplica) async -> Bool {
    guard replica.isBootstrapDeferred else { return false }
    guard mayWait, let backups else { return true }
    switch await Self.obstacle(among: backups, restoring: source) {
    case .success(let found): report(found, at: replica)
    // Backups that were seen don't vanish with an outage.
    case .failure where obstacle != nil: break
    case .failure(let error):
      logger.warning(
        "bootstrapping without a look at the earlier backups in \(backups.destination): \(error)")
    }
    guard obstacle != nil else { return !Task.isCancelled }
    try? await Task.sleep(for: .seconds(5))
    return false
  }

  private func report(_ found: Problem?, at replica: KeyValueReplica) {
    guard found != obstacle else { return }
    obstacle = found
    guard let found else { return replica.raise(Problem(.bootstrapWaits, at: nil, ""), for: 0) }
    logger.warning("\(found.what) \(found.advice)")
    replica.raise(found)
  }

  /// A blocking request can't be cancelled, so a slow one is left behind.
  private static func obstacle(among backups: PredecessorClusterBackups, restoring source: RestoreSource?)
    async
    -> Result<Problem?, any Error>
  {
    let (results, sink) = AsyncStream.makeStream(of: Result<Problem?, any Error>.self)
    Task {
      do {
        sink.yield(.success(try await BlockingWork.run { try backups.obstacle(restoring: source) }))
      } catch {
        sink.yield(.failure(error))
      }
    }
    let timer = Task {
      try? await Task.sleep(for: timeout)
      sink.finish()
    }
    defer { timer.cancel() }
    for await result in results { return result }
    return .failure(NodeError.placeUnreachable("it has not answered within \(timeout.components.seconds) s"))
  }
}

/// Pauses between attempts to reach a destination, which double from a second to five minutes.
struct Backoff {
  private var seconds = 1

  /// Returns false if the task is cancelled.
  mutating func wait() async -> Bool {
    defer { seconds = min(2 * seconds, 300) }
    return (try? await Task.sleep(for: .seconds(seconds))) != nil
  }
}
