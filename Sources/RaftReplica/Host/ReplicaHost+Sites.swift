import RaftCore
import RaftStore
import RaftTransport

// The changes of whole sites that an operator or a program asks the leader for.

extension ReplicaHost {
  typealias ChangeHandler = (Result<Void, MembershipError>) -> Void

  /// Makes a change. Before one that relies on a standby, a majority of that must store one more entry.
  ///
  /// Counter-example to going by what the leader has heard so far: the cluster is idle, and the standby's disks hang, or its link
  /// has just broken. Once the joint change is in the log, the active site can commit nothing without that standby.
  /// Nor does the leader refuse before that: a healthy member looks late for a moment when writes follow a pause.
  func change(_ change: SiteChange, then handler: @escaping ChangeHandler) {
    loop.preconditionOnLoop()
    if let obstacle = members.obstacleToLeading { return handler(.failure(obstacle)) }
    guard change.needsProbe, status.sites.contains(where: { $0.name == change.site && !$0.isActive }),
      let probe = withDriver({ $0.appendEmptyEntry() })
    else { return awaitStandby(for: change, toStore: .zero, until: 0, then: handler) }
    let deadline = loop.milliseconds + 2 * UInt64(options.electionMilliseconds)
    awaitStandby(for: change, toStore: probe, until: deadline, then: handler)
  }

  private func awaitStandby(
    for change: SiteChange, toStore probe: LogIndex, until deadline: UInt64,
    then handler: @escaping ChangeHandler
  ) {
    switch decide(change, after: probe) {
    case .success(nil): handler(.success(()))
    case .success(let step?):
      members.changeMembers(step.changes, sites: step.policy, within: nil) { [self] result in
        guard case .success = result, !step.isLast else { return handler(result) }
        self.change(change, then: handler)
      }
    case .failure(.waiting) where loop.milliseconds < deadline:
      nonisolated(unsafe) let handler = handler
      loop.schedule(after: UInt64(options.tickMilliseconds)) { [self] in
        awaitStandby(for: change, toStore: probe, until: deadline, then: handler)
      }
    case .failure(let error):
      guard case .waiting = error,
        let step = running.flatMap({ change.undoing(in: $0.driver.configuration.sites) })
      else {
        return handler(.failure(error))
      }
      members.changeMembers([], sites: step.policy, within: nil) { _ in handler(.failure(error)) }
    }
  }

  private func decide(_ change: SiteChange, after probe: LogIndex) -> Result<
    SiteChange.Step?, MembershipError
  > {
    Result { () throws(MembershipError) in
      if let obstacle = members.obstacleToLeading { throw obstacle }
      guard let running else { throw .failed(.notExecuted(.notReady)) }
      // Another request may have revoked a site's right since the probe, and that site must have stored this too.
      let needed = max(probe, running.driver.node.configurationIndex)
      return try change.step(
        in: status, running.driver.configuration, tickMilliseconds: options.tickMilliseconds,
        storedThrough: needed, at: running.driver.proposalTime)
    }
  }

  // MARK: - Failovers

  /// Reports a success only once this node has stored it. Otherwise, a power failure could leave the site unfinished after all.
  func failOver(to site: String, then handler: @escaping ChangeHandler) {
    nonisolated(unsafe) let handler = handler
    forks.failOver(to: site) { [self] result in
      guard case .success = result else { return handler(result) }
      disk.use { _ throws(StoreError) in
      } then: {
        handler($0.mapError { _ in .failed(.unknown(.stopping)) })
      }
    }
  }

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
