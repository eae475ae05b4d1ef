import RaftCore
import RaftServer
import RaftTransport

// At the site that splits off, the requests for its namespaces wait until it serves them.
//
// Counter-example to an error: Celery pops a job just before the freeze, and can't record it as taken. It then forgets the job.

extension RESPHandler {
  /// Returns whether the split of this node's site has kept the whole group from running, so that it runs again afterwards.
  @inline(__always)
  func holds(after result: Result<KeyValueOutcome, ReplicaError>, sharedFrom start: Int?) -> Bool {
    switch result {
    case .success(.replies(let replies)):
      guard start ?? 0 < replies.count, replies[start ?? 0].isAboutFreeze,
        replies[(start ?? 0)...].prefix(client.group.work.callCount).allSatisfy(\.isAboutFreeze)
      else { return false }
    case .failure(let error) where error.reason == .leaderChanged: break
    default: return false
    }
    return holdIfMovingHere(after: result, sharedFrom: start)
  }

  @inline(never)
  private func holdIfMovingHere(after result: Result<KeyValueOutcome, ReplicaError>, sharedFrom start: Int?)
    -> Bool
  {
    guard mayBeHeld, let calls = client.calls else { return false }
    let status = replica.currentStatus
    let isMoving = status.splitsOff(calls)
    if case .failure(let error) = result {
      // A write that the new cluster lacks has reached the old one after the freeze, if at all. A failover has no such guarantee.
      guard status.fork?.splitFrom != nil, isMoving || !error.mayHaveRun else { return false }
    } else if !isMoving {
      return false
    }
    awaitThaw { [self] in
      mayBeHeld ? carryOut(client.operation(of: client.group)) : answered(result, sharedFrom: start)
    }
    return true
  }

  private var heldMilliseconds: UInt64 { (connection.loop.nanoseconds &- waitStart.time) / 1_000_000 }
  /// A client that has closed its connection may repeat the request on another one, and both would run.
  private var mayBeHeld: Bool {
    inputEnd == nil && heldMilliseconds < timeout && !replica.isCutOff && !replica.isStopping
  }

  /// Looks ever less often, because a split that doesn't finish may hold thousands of clients.
  private func awaitThaw(then handler: @escaping () -> Void) {
    connection.loop.schedule(after: 5 + heldMilliseconds / 16) { [self] in
      guard !isOver else { return }
      let isFrozen = (replica.shortcuts as? KeyValueFastPaths)?.claims[namespace]?.state == .frozen
      isFrozen && mayBeHeld ? awaitThaw(then: handler) : handler()
    }
  }
}

extension NodeStatus {
  /// Returns whether the latest split gives the namespaces of all calls to this node's site.
  func splitsOff(_ calls: [KeyValueCall]) -> Bool {
    let moving = split.flatMap { $0.site == ownSite ? $0.namespaces : nil }?.map { Bytes($0.utf8) }
    return calls.allSatisfy { $0.namespace.isEmpty || moving?.contains($0.namespace) == true }
  }
}
