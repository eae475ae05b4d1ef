import RaftCore
import RaftServer
import RaftTransport

// The writes that a connection may have to propose a second time.

extension RESPHandler {
  /// Proposes a transaction. Below feature level 6, the log has no form for it, and it goes as a pipeline in one entry.
  func transact(_ calls: [KeyValueCall], watched: [WatchedKey], as login: Login) {
    stepLevel = FeatureLevel.ofReservedCalls
    let isResumable = client.state.level >= FeatureLevel.ofBackpressure && !calls.isEmpty
    let marks: RunMarks = isResumable ? [.transaction, .resumable] : .transaction
    propose(login.marking(.run(calls, watched: watched, marks: marks))) { [self] result in
      if isResumable, Self.isPostponed(result) {
        return retryInLaterEntry { $0.transact(calls, watched: watched, as: login) }
      }
      // A pipeline would run only the calls outside of bundles.
      guard result == .failure(.notExecuted(.notSupportedYet)), !calls.contains(where: \.isBundle) else {
        return answered(result)
      }
      stepLevel = FeatureLevel.lowest
      propose(login.marking(.run(calls, watched: watched)), for: .step)
    }
  }

  /// Whether a write hasn't started, because other clients have filled its entry.
  @inline(__always)
  static func isPostponed(_ result: Result<KeyValueOutcome, ReplicaError>) -> Bool {
    if case .success(.replies(let replies)) = result { replies.isEmpty } else { false }
  }

  /// Waits until the current batch has left. Otherwise, the client that has filled the entry would come first again and again.
  @inline(never)
  func retryInLaterEntry(_ retry: @escaping (RESPHandler) -> Void) {
    connection.loop.schedule(after: 15) { [weak self] in if let self, !isOver { retry(self) } }
  }
}
