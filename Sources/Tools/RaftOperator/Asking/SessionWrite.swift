import RaftKV
import RaftServer

/// Sends a write in a session of its own, so that the next node can repeat it, and it still runs once.
struct SessionWrite {
  private var addresses: [String]
  private let seconds: Int
  /// Whether a copy of the current request may have run.
  private var isInDoubt = false

  static func send(_ request: NodeRequest, toAnyOf addresses: [String], seconds: Int) throws(NodeError)
    -> NodeReply
  {
    var own = SessionWrite(addresses: addresses, seconds: seconds)
    guard addresses.count > 1, let session = try own.open() else {
      return try NodeLink.ask(request, anyOf: own.addresses, seconds: seconds, isRepeatable: false)
    }
    // This also keeps a copy that is stuck at a frozen node from running after the command has failed.
    defer { own.close(session) }
    var request = request
    request.add("session", session)
    request.add("seq", 1)
    do { return try own.ask(request) } catch { throw own.judged(error) }
  }

  /// Returns nil if the cluster grants no session, as to a script that has opened too many. The write is then sent only once.
  private mutating func open() throws(NodeError) -> UInt64? {
    do { return try ask(NodeRequest("session"))["session"]?.integer() } catch {
      guard case .refused(let failure) = error, failure.code != "wrong_password" else { throw error }
      return nil
    }
  }

  private func close(_ session: UInt64) {
    var request = NodeRequest("session")
    request.add("close", session)
    _ = try? NodeLink.ask(request, anyOf: addresses, seconds: 1)
  }

  /// Asks one node after another, and moves those that fail to the end.
  private mutating func ask(_ request: NodeRequest) throws(NodeError) -> NodeReply {
    var errors: [NodeError] = []
    isInDoubt = false
    for address in addresses {
      do { return try NodeLink.askOnce(request, at: address, seconds: seconds) } catch {
        switch error {
        case .unreachable(_, let obstacle): isInDoubt = isInDoubt || obstacle.mayHaveArrived
        case .unreadable: break
        case .refused(let failure) where failure.isTemporary && failure.code != "too_many_sessions":
          isInDoubt = isInDoubt || failure.outcome != "not_executed"
        default: throw error
        }
        errors.append(error)
        addresses.append(addresses.removeFirst())
      }
    }
    throw .nobody(errors)
  }

  /// Returns an error with the outcome of all copies. A node knows only about the copy that it has received.
  private func judged(_ error: NodeError) -> NodeError {
    guard case .refused(var failure) = error else {
      return isInDoubt ? .notInTime("\(error); the outcome of the request is unknown") : error
    }
    if isInDoubt, failure.code != "condition_failed" { failure.outcome = "unknown" }
    if !isInDoubt, failure.code == "data_full" { failure.outcome = "not_executed" }
    return .refused(failure)
  }
}

extension NodeFailure {
  var isTemporary: Bool { KeyValueError.Code(rawValue: code).isTemporary }
}
