import RaftCore
import RaftServer

/// The sites of a split, of which `west` leaves, and what its nodes have shown so far.
final class SplitWorld: SiteWorld {
  private(set) lazy var workload = SplitWorkload(on: cluster, random: random.split())
  /// The cluster that has split off, once a node has shown that it has committed.
  private(set) var child: ClusterID?

  init(_ plan: SplitPlan, log: ((String) -> Void)?) {
    super.init(
      seed: plan.seed, east: plan.hasThirdSite ? [6, 7, 8] : [], usesLeases: plan.usesLeases,
      hasShortLog: plan.hasShortLog,
      log: log)
    // The workload must see each node start.
    _ = workload
    build(roundTrip: 60)
    cluster.link(Self.main, Self.west, roundTrip: plan.roundTrip)
  }

  override func look() {
    for status in Self.west.compactMap(cluster.status)
    where status.fork?.state == .committed && status.fork?.splitFrom != nil {
      if child ?? status.clusterID != status.clusterID { fail("two splits have committed") }
      child = status.clusterID
    }
  }
}
