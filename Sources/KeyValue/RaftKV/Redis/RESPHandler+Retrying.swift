import RaftCore
import RaftServer
import RaftTransport

// The operations that a connection may have to start later, or a second time.

extension RESPHandler {
  @inline(never)
  func carryOutOnceProvisioned(_ operation: RESPReplicaOperation) {
    awaitProvision { [self] mayRun in
      mayRun ? carryOut(operation) : answered(.failure(.notExecuted(.notReady)))
    }
  }

  /// Proposes a transaction.
  func transact(_ calls: [KeyValueCall], watched: [WatchedKey], as login: Login) {
    let marks: CallListFlags = calls.isEmpty ? .transaction : [.transaction, .resumable]
    propose(login.marking(.run(calls, watched: watched, marks: marks))) { [self] result in
      if !calls.isEmpty, Self.isPostponed(result) { return retry(calls, watched: watched, marks) }
      answered(result)
    }
  }

  /// Whether a write hasn't started, because other clients have created much data.
  @inline(__always)
  static func isPostponed(_ result: Result<KeyValueOutcome, ReplicaError>) -> Bool {
    if case .success(.replies(let replies)) = result { replies.isEmpty } else { false }
  }

  /// Proposes the calls of a postponed group again.
  func retryGroup() {
    guard !isOver, let calls = client.calls else { return }
    let marks: CallListFlags = client.group.stopsAtWait ? [.resumable, .stopsAtWait] : .resumable
    // These calls were only postponed together with those of other clients.
    guard calls.mayAmplify else {
      return propose(
        client.state.session.login.marking(.run(calls, marks: marks)), since: writeStart, for: .group)
    }
    retry(calls, watched: [], marks)
  }

  private func retry(_ calls: [KeyValueCall], watched: [WatchedKey], _ marks: CallListFlags) {
    MemoryThrottledWrite(calls, watched: watched, marks: marks, of: self).requestTurn()
  }
}
