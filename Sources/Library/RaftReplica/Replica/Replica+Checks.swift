import RaftCore
import RaftStore
import RaftTransport

extension Replica {
  /// The replica's notices about checks, repairs, backups and workers, in order, beginning with the latest 64. Each access returns a
  /// stream of its own, which ends when the replica stops.
  public var checkNotices: AsyncStream<CheckNotice> {
    host.observers.checks.lossyStream(buffering: 64, withRecent: true)
  }

  /// Starts a check of all members' states. Call this on the leader, while checks are on. For
  /// the result, watch ``NodeStatus/checks``.
  ///
  /// - Returns: The index of the entry at which the states are compared.
  /// - Throws: ``MembershipError``.
  @discardableResult
  public func checkStates() async throws(MembershipError) -> LogIndex {
    let result = await withCheckedContinuation {
      (done: CheckedContinuation<Result<LogIndex, MembershipError>, Never>) in
      loop.async { [self] in done.resume(returning: beginCheck()) }
    }
    return try result.get()
  }

  /// Starts to replace this replica's state with that of another member, and sets the former one aside. The
  /// replica serves no requests in the meantime. For the result, watch ``StateCheckStatus/repair``.
  ///
  /// - Throws: ``RepairError`` if the repair can't start.
  public func repairState(from member: NodeID) async throws(RepairError) {
    let result = await withCheckedContinuation {
      (done: CheckedContinuation<Result<Void, RepairError>, Never>) in
      loop.async { [self] in done.resume(returning: beginRepair(from: member)) }
    }
    try result.get()
  }

  // MARK: - For code on the replica's loop

  /// Starts a check, like ``checkStates()``.
  package func beginCheck() -> Result<LogIndex, MembershipError> {
    loop.preconditionOnLoop()
    if let obstacle = host.members.obstacleToLeading { return .failure(obstacle) }
    guard host.options.checks != nil else {
      return .failure(.waiting(reason: "verification is turned off on the leader"))
    }
    guard let index = host.withDriver({ $0.requestCheck() }) ?? nil else {
      return .failure(.failed(.notExecuted(.busy)))
    }
    return .success(index)
  }

  /// Starts a repair, like ``repairState(from:)``.
  package func beginRepair(from member: NodeID) -> Result<Void, RepairError> {
    loop.preconditionOnLoop()
    let begun = host.withDriver { driver in
      Result { () throws(RepairError) in try driver.beginRepair(from: member) }
    }
    return begun ?? .failure(RepairError("this node is not in a cluster"))
  }

  /// Whether the replica serves no requests, because it is outvoted or being repaired.
  package var isWithdrawn: Bool { host.running?.driver.isWithdrawn ?? false }

  /// Runs `body` in the background on the machine as it was at a check that ``checkStates()`` began. Calls
  /// the handler on the loop, with nil if the replica no longer has that state.
  package func readCheckedState<Value: Sendable>(
    at index: LogIndex, _ body: @escaping @Sendable (Machine) -> Value,
    then handler: @escaping @Sendable (Value?) -> Void
  ) {
    loop.preconditionOnLoop()
    guard let reader = host.disk.reader,
      let state = host.withDriver({ $0.useCheckedState(at: index) }) ?? nil
    else { return handler(nil) }
    reader.read(state) { [loop, host] state in
      let value = (state.machine as? Machine).map(body)
      let failure = state.view?.failure
      loop.async {
        handler(failure == nil ? value : nil)
        if let failure, !host.isStopped { host.fail(failure) }
      }
    }
  }
}
