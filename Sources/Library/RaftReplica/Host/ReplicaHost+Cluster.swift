import RaftCore
import RaftStore
import RaftTransport

// The shell around ``ClusterMembership``, which carries out its decisions.

extension ReplicaHost {
  var identity: LocalIdentity { cluster.identity }

  /// Runs an input of the cluster. First passes it the time and the state of the log, then the input, and
  /// finally carries out the resulting actions.
  @discardableResult
  func withCluster<Value>(_ input: (inout ClusterMembership) -> Value) -> Value {
    let standing = running?.driver.standing
    running?.settledMark = nil
    committedLevel = max(standing?.committed?.configuration.level ?? 0, FeatureLevel.lowestServed)
    let peers = standing?.isLeader == true ? running?.driver.node.status.peers ?? [] : []
    cluster.around.rivals = running?.driver.rivals ?? []
    cluster.around.isClaimed = running?.driver.isClaimed ?? false
    cluster.wallMilliseconds = loop.wallMilliseconds
    cluster.advance(to: loop.milliseconds, standing, peers: peers)
    let value = input(&cluster)
    frameHook?.note(
      distantPeers: distantPeers(activeSite: standing?.configuration.activeSite ?? options.site))
    context.clusterDidChange(identity: cluster.identity, linkedPeers: cluster.around.linked)
    trust.follow(standing?.configuration, around: cluster.around)
    transport.memberAddresses = cluster.claimedAddresses
    for action in cluster.takeActions() where !isStopped { carryOut(action) }
    forks.note(committed: standing?.committed?.configuration)
    if let deadline = cluster.nextDeadline { clusterAlarm.fire(by: deadline, on: loop) }
    return value
  }

  private func distantPeers(activeSite: String) -> [NodeID] {
    (cluster.around.linked + cluster.around.callers)
      .filter { $0.identity.site != activeSite && $0.identity.site != options.site }.map(\.node)
  }

  /// Notifies the cluster of changes in the log.
  func noticeStanding(_ running: DriverBox) {
    let mark = running.driver.standingMark
    guard running.settledMark != mark else { return }
    let standing = running.driver.standing
    guard standing == cluster.standing else { return withCluster { _ in } }
    running.settledMark = standing.isSettled ? mark : nil
  }

  private func carryOut(_ action: ClusterMembership.Action) {
    switch action {
    case .connect(let addresses): duplicates.connect(to: addresses)
    case .send(let bytes, let node): _ = transport.send(bytes, to: node, class: .consensus)
    case .identify(let identity): transport.setIdentity(identity)
    case .write(let note):
      memberFile?.write(note, on: loop) { [weak self] failure in
        if let failure { self?.report(.hintFailed(reason: "\(failure)")) }
        self?.withCluster { $0.didWrite(isFailure: failure != nil) }
      }
    case .enter(let beginning): enter(beginning)
    case .settle(let identity):
      disk.use { store throws(StoreError) in
        try store.setIdentity(identity)
      } then: { [weak self] result in
        if case .failure(let error) = result { self?.fail(error) }
      }
    case .beginAgain: beginAgain()
    case .propose(let proposal):
      var refusal: ConfigurationChangeError?
      _ = withDriver { driver in
        do throws(ConfigurationChangeError) {
          _ = try driver.changeConfiguration(proposal.changes, deadline: driver.deadline(in: nil))
        } catch {
          refusal = error
        }
      }
      withCluster { $0.proposed(proposal, refusal: refusal) }
    case .stop: stopGracefully(then: shutdown.whenLeft.take() ?? {})
    case .report(let event): report(event)
    }
  }

  private func enter(_ beginning: ClusterMembership.InitialIdentityAndLog) {
    disk.use { store throws(StoreError) in
      try beginning.store(in: &store)
      return store.keepsLogBehindSnapshot
    } then: { [weak self] result in
      guard let self, !isStopped else { return }
      switch result {
      case .failure(let error): fail(error)
      case .success(let keepsLog):
        guard beginDriver(beginning.state, in: beginning.identity.cluster, keepsLog: keepsLog) else {
          return
        }
        withCluster { $0.entered() }
        scheduleFlush()
      }
    }
  }

  private func beginAgain() {
    endDriver()
    let node = driverFactory.makeNodeID()
    let machine = machine
    let address = address
    disk.use { store throws(StoreError) in
      let (fresh, applier) = try machine.openAfresh(as: node, at: address)
      store = fresh
      return applier
    } then: { [weak self] result in
      switch result {
      case .failure(let error): self?.fail(error)
      case .success(let applier):
        self?.driverFactory.applier = applier
        self?.withCluster { $0.beginAgain(as: node) }
      }
    }
  }

  /// Removes this node from its cluster, then stops it. After a timeout, stops it in any case.
  func leave(then done: @escaping @Sendable () -> Void) {
    loop.preconditionOnLoop()
    guard shutdown.whenLeft == nil, !shutdown.hasBegun else { return stopGracefully(then: done) }
    shutdown.whenLeft = done
    withCluster { $0.leave() }
  }
}
