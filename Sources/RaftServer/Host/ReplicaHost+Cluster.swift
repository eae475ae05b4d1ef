import RaftCore
import RaftStore
import RaftTransport

// The shell around ``Cluster``, which carries out its decisions.

extension ReplicaHost {
  var identity: LocalIdentity { cluster.identity }

  /// Runs an input of the cluster. First passes it the time and the state of the log, then the input, and
  /// finally carries out the resulting actions.
  @discardableResult
  func withCluster<Value>(_ input: (inout Cluster) -> Value) -> Value {
    let standing = running?.driver.standing
    running?.settledMark = nil
    committedLevel = standing?.committed?.configuration.level ?? FeatureLevel.lowest
    let peers = standing?.isLeader == true ? running?.driver.node.status.peers ?? [] : []
    cluster.around.rivals = running?.driver.rivals ?? []
    cluster.advance(to: loop.milliseconds, standing, peers: peers)
    let value = input(&cluster)
    for action in cluster.takeActions() where !isStopped { carryOut(action) }
    if let deadline = cluster.nextDeadline { clusterAlarm.fire(by: deadline, on: loop) }
    return value
  }

  /// Notifies the cluster of changes in the log.
  func noticeStanding(_ running: Running) {
    let mark = running.driver.standingMark
    guard running.settledMark != mark else { return }
    let standing = running.driver.standing
    guard standing == cluster.standing else { return withCluster { _ in } }
    running.settledMark = standing.isSettled ? mark : nil
  }

  private func carryOut(_ action: Cluster.Action) {
    switch action {
    case .connect(let addresses): connect(to: addresses)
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

  private func enter(_ beginning: Cluster.Beginning) {
    disk.use { store throws(StoreError) in
      try beginning.store(in: &store)
      return store.keepsLogBehindSnapshot
    } then: { [weak self] result in
      guard let self, !isStopped else { return }
      switch result {
      case .failure(let error): fail(error)
      case .success(let keepsLog):
        guard beginDriver(first, beginning.state, in: beginning.identity.cluster, keepsLog: keepsLog) else {
          return
        }
        withCluster { $0.entered() }
        scheduleFlush()
      }
    }
  }

  private func beginAgain() {
    endDriver()
    let node = NodeID(max(random.next(), 1))
    let machine = machine, address = address
    disk.use { store throws(StoreError) in
      let (fresh, applier) = try machine.openAfresh(as: node, at: address)
      store = fresh
      return applier
    } then: { [weak self] result in
      switch result {
      case .failure(let error): self?.fail(error)
      case .success(let applier):
        self?.first = applier
        self?.withCluster { $0.beginAgain(as: node) }
      }
    }
  }

  // MARK: - The operator

  /// Removes this node from its cluster, then stops it. After a timeout, stops it in any case.
  func leave(then done: @escaping @Sendable () -> Void) {
    loop.preconditionOnLoop()
    guard shutdown.whenLeft == nil, !shutdown.hasBegun else { return stopGracefully(then: done) }
    shutdown.whenLeft = done
    withCluster { $0.leave() }
  }

  /// Permits a new node at `address` to join within the next hour.
  func permitJoining(at address: String) -> Result<Void, MembershipError> {
    loop.preconditionOnLoop()
    if let obstacle = obstacleToLeading { return .failure(obstacle) }
    return .success(withCluster { $0.permitJoining(at: address) })
  }

  /// Returns the member to remove, demote, or replace, given its ID or address.
  func departingMember(named name: String) -> NodeID? {
    loop.preconditionOnLoop()
    return withCluster { $0.departingMember(named: name) }
  }

  func replaceMember(
    _ old: NodeID, at place: String, then handler: @escaping (Result<Void, MembershipError>) -> Void
  ) {
    loop.preconditionOnLoop()
    if let obstacle = obstacleToLeading { return handler(.failure(obstacle)) }
    let changes = withCluster { cluster in
      Result { () throws(MembershipError) in try cluster.replace(old, at: place) }
    }
    switch changes {
    case .failure(let error): handler(.failure(error))
    case .success([]): handler(.success(()))
    case .success(let changes):
      changeMembers(changes, within: nil) { result in handler(result.mapError(\.untilLater)) }
    }
  }

  /// Starts a change. Returns its ticket, or nil if it has ended already.
  @discardableResult
  func changeMembers(
    _ changes: [ConfigurationChange], within milliseconds: UInt64?,
    then handler: @escaping (Result<Void, MembershipError>) -> Void
  ) -> UInt64? {
    loop.preconditionOnLoop()
    if let obstacle = obstacleToLeading {
      handler(.failure(obstacle))
      return nil
    }
    let begun = withDriver { driver in
      Result { () throws(ConfigurationChangeError) in
        try driver.changeConfiguration(changes, deadline: driver.deadline(in: milliseconds))
      }
    }
    switch begun {
    case .success(let ticket): whenEnded(ticket) { handler($0.mapError(MembershipError.failed)) }
    case .failure(.changesNothing): handler(.success(()))
    case .failure(let error): handler(.failure(.refused(error)))
    case nil: handler(.failure(.failed(.notExecuted(.notReady))))
    }
    return try? begun?.get()
  }

  func beginTransfer(to target: NodeID?) -> Result<Void, MembershipError> {
    loop.preconditionOnLoop()
    if let obstacle = obstacleToLeading { return .failure(obstacle) }
    measurements.harm.transferredAt = loop.milliseconds
    guard let target else {
      let isBegun = withDriver { $0.handOver() } ?? false
      return isBegun ? .success(()) : .failure(.notTransferred(.notAVoter))
    }
    let begun = withDriver { driver in
      Result { () throws(TransferError) in try driver.transferLeadership(to: target) }
    }
    return begun?.mapError(MembershipError.notTransferred) ?? .failure(.failed(.notExecuted(.notReady)))
  }

  var obstacleToLeading: MembershipError? {
    guard let node = running?.driver.node, !isStopped else { return .failed(.notExecuted(.notReady)) }
    if node.isLeader { return nil }
    return .notLeader(address: node.leader.flatMap { node.configuration.member($0)?.address })
  }
}
