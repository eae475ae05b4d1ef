import RaftCore
import RaftStore
import RaftTransport

// The node's side of a fork.

extension ReplicaHost {
  /// Returns nil while the log is being applied.
  func backupsBeforeFence<Machine>(of machine: TypedMachineAdapter<Machine>) -> BackupState? {
    guard let running, replay == nil, !running.driver.isMachineBusy else { return nil }
    guard let own = machine.ownBackups else { return running.driver.ownApplier.backupState }
    var state: BackupState?
    running.driver.ownApplier.lendMachine(as: Machine.self) { state = own.state($0.read(own.query)) }
    return state
  }

  /// Makes this node part of a fork's child, or fences it. All links close, because handshakes show the standing.
  func take(_ standing: ForkStanding) {
    guard let running, let former = identity.cluster, !isStopped else { return }
    let next = standing.phase == .fenced ? former : standing.latest.child
    let (linked, callers) = (cluster.around.linked, cluster.around.callers)
    // A child that takes its lasting ID keeps its leader.
    let isEntering = next != former && former != standing.latest.provisionalChild
    withDriver { $0.follow(standing, isLeaving: standing.phase == .fenced || isEntering) }
    if next != former { driverFactory.moveRecords(of: &running.driver, to: next) }
    withCluster { $0.take(standing, in: next) }
    let reason = "the node has learned of a \(standing.latest.isSplit ? "split" : "failover")"
    for link in TrafficClass.allCases {
      for peer in linked { linkDown(address: peer.address, node: peer.node, class: link, reason: reason) }
      for peer in callers { inboundDown(node: peer.node, class: link, reason: reason) }
    }
  }
}
