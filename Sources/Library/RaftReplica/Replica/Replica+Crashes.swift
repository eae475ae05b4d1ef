import RaftCore
import RaftTransport

extension Replica {
  /// Decides about one of the ``NodeStatus/crashedCommands``. Call this on the leader. The method returns once the decision is in
  /// the leader's log. For the result, watch the status.
  ///
  /// A skip is final, and may lose an acknowledged write, so read ``CrashedCommand/risk`` first.
  ///
  /// - Parameters:
  ///   - decision: What to do with the command.
  ///   - revision: The command's ``CrashedCommand/revision``.
  /// - Throws: ``MembershipError``; ``MembershipError/waiting(reason:)`` if there is no such command, or a member has applied the
  ///   one that should be skipped.
  public func decide(_ decision: CrashedCommand.Decision, revision: UInt64) async throws(MembershipError) {
    try await call { [self] done in
      done(beginDecision(decision, revision: revision))
      return nil
    }
  }

  /// Does the same on the replica's loop.
  package func beginDecision(_ decision: CrashedCommand.Decision, revision: UInt64) -> Result<
    Void, MembershipError
  > {
    loop.preconditionOnLoop()
    let result = host.withDriver { driver in
      Result { () throws(MembershipError) in try driver.decide(decision, revision: revision) }
    }
    return result ?? .failure(.failed(.notExecuted(.notReady)))
  }
}
