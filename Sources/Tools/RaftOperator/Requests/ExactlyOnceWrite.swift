import RaftKVClient
import RaftServer

/// Sends a write in a session of its own, so that the next node can repeat it, and it still runs once.
struct ExactlyOnceWrite {
  let addresses: [String]
  let seconds: Int

  func send(_ request: NodeRequest) throws(NodeError) -> NodeReply {
    guard addresses.count > 1, let session = try open() else {
      return try NodeRequestClient.ask(request, anyOf: addresses, seconds: seconds, isRepeatable: false)
    }
    // This also keeps a copy that is stuck at a frozen node from running after the command has failed.
    defer { close(session) }
    var request = request
    request.add("session", session)
    request.add("seq", 1)
    var failover = RequestFailoverState(isRepeatable: true)
    do { return try NodeRequestClient.ask(request, anyOf: addresses, seconds: seconds, &failover) } catch {
      guard case .refused(var failure) = error, let cause = error.cause else {
        throw failover.isInDoubt ? error.inDoubt : error
      }
      failure.outcome = failover.mayHaveRun(despite: cause) ? "unknown" : "not_executed"
      throw .refused(failure)
    }
  }

  /// Returns nil if the cluster grants no session, as to a script that has opened too many. The write is then sent only once.
  private func open() throws(NodeError) -> UInt64? {
    do {
      return try NodeRequestClient.ask(NodeRequest("session"), anyOf: addresses, seconds: seconds)["session"]?
        .integer()
    } catch {
      let errors = if case .nobody(let all) = error { all } else { [error] }
      if errors.contains(where: { $0.cause?.code.rawValue == "too_many_sessions" }) { return nil }
      guard case .refused(var failure) = error else { throw error }
      guard failure.isTemporary || failure.code == "wrong_password" else { return nil }
      // Whatever has become of the session, the write hasn't been sent.
      failure.outcome = "not_executed"
      throw .refused(failure)
    }
  }

  private func close(_ session: UInt64) {
    var request = NodeRequest("session")
    request.add("close", session)
    _ = try? NodeRequestClient.ask(request, anyOf: addresses, seconds: 1)
  }
}

extension NodeErrorReply {
  var isTemporary: Bool { KeyValueError.Code(rawValue: code).isTemporary }
}
