import RaftCore
import RaftStore
import RaftTransport

/// Makes the drivers of a host: one after a restart or on entering a cluster, and another whenever the node starts over.
final class DriverFactory {
  /// The applier that the next driver starts with; nil while a driver exists.
  var applier: (any AnyApplier)?
  /// The check of outcomes for the next driver.
  var replayCheck: ReplayDeterminismCheck?
  /// The journal of traps for the next driver.
  var traps: TrapJournal?
  private let context: HostComponentContext
  /// An applier in its initial state.
  private let blank: any AnyApplier
  /// The directory of the store; nil if it has none.
  let directory: String?
  private var random: RandomSource

  init<Machine>(
    _ context: HostComponentContext, blank: any AnyApplier, opened: OpenedStore<Machine>, random: RandomSource
  ) {
    self.context = context
    self.blank = blank
    applier = opened.applier
    replayCheck = opened.replayCheck
    traps = opened.traps
    directory = opened.folder
    self.random = random
  }

  /// Returns an ID for a node that starts over.
  func makeNodeID() -> NodeID { NodeID(max(random.next(), 1)) }

  func makeDriver(from recovered: RecoveredState<Bytes>, keepsLog: Bool, now: MonotonicAndWallTime)
    throws(RecoveryError)
    -> Driver
  {
    try Driver(
      id: context.identity.node, boot: context.identity.boot, address: context.address, blank: blank,
      applier: applier,
      recovered: recovered, keepsLogBehindSnapshot: keepsLog, options: context.options, seed: random.next(),
      now: now)
  }

  /// Gives a new driver its history and the files of its checks. Call this before any input.
  func prepare(
    _ driver: inout Driver, in cluster: ClusterID?, history: StoredLogHistory, space: VolumeSpace?
  ) {
    let identity = context.identity
    driver.adaptToRealLinks()
    driver.setVolumeSpace(space)
    driver.checkReplay(with: replayCheck.take())
    driver.recordTraps(in: traps.take())
    driver.resumeHistory(
      from: history, on: ConsistencyCheckFileStorage(forHistoryIn: directory, of: identity.node, cluster))
    resumeErasure(of: &driver, in: cluster)
    guard let folder = checksFolder(in: cluster) else { return }
    driver.resumeChecks(from: folder.record(), on: folder)
  }

  /// Makes the files of a driver's checks those of another cluster, which its node has entered with its log.
  func moveRecords(of driver: inout Driver, to cluster: ClusterID) {
    driver.moveRecords(
      history: ConsistencyCheckFileStorage(forHistoryIn: directory, of: context.identity.node, cluster),
      checks: checksFolder(in: cluster))
    resumeErasure(of: &driver, in: cluster)
  }

  private func resumeErasure(of driver: inout Driver, in cluster: ClusterID?) {
    var file = ConsistencyCheckFileStorage(forHistoryIn: directory, of: context.identity.node, cluster)
    file?.recordName = "ERASED"
    driver.resumeErasure(from: file?.record(), on: file)
  }

  private func checksFolder(in cluster: ClusterID?) -> ConsistencyCheckFileStorage? {
    guard let path = context.options.checks?.folder, let cluster else { return nil }
    return ConsistencyCheckFileStorage(
      path: path, node: context.identity.node, cluster: cluster, isDurable: context.identity.store == .durable
    )
  }
}
