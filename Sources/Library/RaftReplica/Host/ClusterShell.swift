import RaftCore
import RaftStore
import RaftTransport

/// The shell around ``ClusterMembership``: its timer and its file, and the carrying out of its decisions.
///
/// It is given the host itself, because those decisions begin and end the host's driver.
final class ClusterShell {
  private(set) var cluster: ClusterMembership
  /// The lowest ``FeatureLevel`` at which a command can run that is proposed now.
  private(set) var committedLevel = FeatureLevel.lowestServed
  /// The file that records the other members; nil if none was configured.
  let memberFile: DisklessNodeMembershipFile?
  private let alarm = ReusableTimer()
  private let context: HostComponentContext

  init(_ context: HostComponentContext, cluster: ClusterMembership, memberFile: DisklessNodeMembershipFile?) {
    (self.context, self.cluster, self.memberFile) = (context, cluster, memberFile)
    alarm.action = { _ in context.withCluster { _ in } }
  }

  func isFellow(_ node: NodeID) -> Bool { cluster.isFellow(node) }

  func note(hasKey: Bool) { cluster.hasKey = hasKey }

  func noteStopping() { cluster.isStopping = true }

  /// Starts looking for the peers.
  func start(for host: ReplicaHost) {
    if let memberFile, memberFile.isDamaged {
      context.report(
        .hintFailed(
          reason:
            "\(memberFile.path) is empty or damaged, so this node can only join a "
            + "running cluster, not bootstrap one. Give it the address of a member in "
            + "--peers. If no node has data left, remove the file and restart the node"))
    }
    run(for: host) { $0.start() }
  }

  func stop() { alarm.stop() }

  /// Runs an input of the cluster. First passes it the time and the state of the log, then the input, and
  /// finally carries out the resulting actions.
  @discardableResult
  func run<Value>(for host: ReplicaHost, _ input: (inout ClusterMembership) -> Value) -> Value {
    let standing = host.running?.driver.standing
    host.running?.settledMark = nil
    committedLevel = max(standing?.committed?.configuration.level ?? 0, FeatureLevel.lowestServed)
    let peers = standing?.isLeader == true ? host.running?.driver.node.status.peers ?? [] : []
    cluster.around.rivals = host.running?.driver.rivals ?? []
    cluster.around.isClaimed = host.running?.driver.isClaimed ?? false
    cluster.wallMilliseconds = context.loop.wallMilliseconds
    cluster.advance(to: context.loop.milliseconds, standing, peers: peers)
    let value = input(&cluster)
    host.frameHook?.note(
      distantPeers: distantPeers(activeSite: standing?.configuration.activeSite ?? context.options.site))
    context.clusterDidChange(identity: cluster.identity, linkedPeers: cluster.around.linked)
    host.trust.follow(standing?.configuration, around: cluster.around)
    context.transport.memberAddresses = cluster.claimedAddresses
    host.duplicates.withdrawIfApart(in: cluster)
    for action in cluster.takeActions() where !host.isStopped { carryOut(action, for: host) }
    host.forks.note(committed: standing?.committed?.configuration)
    if let deadline = cluster.nextDeadline { alarm.fire(by: deadline, on: context.loop) }
    return value
  }

  private func distantPeers(activeSite: String) -> [NodeID] {
    (cluster.around.linked + cluster.around.callers)
      .filter { $0.identity.site != activeSite && $0.identity.site != context.options.site }.map(\.node)
  }

  /// Notifies the cluster of changes in the log.
  func noticeStanding(_ running: DriverBox, for host: ReplicaHost) {
    let mark = running.driver.standingMark
    guard running.settledMark != mark else { return }
    let standing = running.driver.standing
    guard standing == cluster.standing else { return host.withCluster { _ in } }
    running.settledMark = standing.isSettled ? mark : nil
  }

  private func carryOut(_ action: ClusterMembership.Action, for host: ReplicaHost) {
    switch action {
    case .connect(let addresses): host.duplicates.connect(to: addresses)
    case .send(let bytes, let node): _ = context.transport.send(bytes, to: node, class: .consensus)
    case .identify(let identity): context.transport.setIdentity(identity)
    case .write(let note):
      memberFile?.write(note, on: context.loop) { [weak host] failure in
        if let failure { host?.report(.hintFailed(reason: "\(failure)")) }
        host?.withCluster { $0.didWrite(isFailure: failure != nil) }
      }
    case .enter(let beginning): enter(beginning, for: host)
    case .settle(let identity):
      host.disk.use { store throws(StoreError) in
        try store.setIdentity(identity)
      } then: { [weak host] result in
        if case .failure(let error) = result { host?.fail(error) }
      }
    case .beginAgain: beginAgain(for: host)
    case .propose(let proposal):
      var refusal: ConfigurationChangeError?
      _ = host.withDriver { driver in
        do throws(ConfigurationChangeError) {
          _ = try driver.changeConfiguration(proposal.changes, deadline: driver.deadline(in: nil))
        } catch {
          refusal = error
        }
      }
      host.withCluster { $0.proposed(proposal, refusal: refusal) }
    case .stop: host.stopGracefully(then: host.shutdown.whenLeft.take() ?? {})
    case .report(let event): context.report(event)
    }
  }

  private func enter(_ beginning: ClusterMembership.InitialIdentityAndLog, for host: ReplicaHost) {
    host.disk.use { store throws(StoreError) in
      try beginning.store(in: &store)
      return store.keepsLogBehindSnapshot
    } then: { [weak host] result in
      guard let host, !host.isStopped else { return }
      switch result {
      case .failure(let error): host.fail(error)
      case .success(let keepsLog):
        guard host.beginDriver(beginning.state, in: beginning.identity.cluster, keepsLog: keepsLog) else {
          return
        }
        host.withCluster { $0.entered() }
        host.scheduleFlush()
      }
    }
  }

  private func beginAgain(for host: ReplicaHost) {
    host.endDriver()
    let node = host.driverFactory.makeNodeID()
    let machine = host.machine
    let address = context.address
    host.disk.use { store throws(StoreError) in
      let (fresh, applier) = try machine.openAfresh(as: node, at: address)
      store = fresh
      return applier
    } then: { [weak host] result in
      switch result {
      case .failure(let error): host?.fail(error)
      case .success(let applier):
        host?.driverFactory.applier = applier
        host?.withCluster { $0.beginAgain(as: node) }
      }
    }
  }
}
