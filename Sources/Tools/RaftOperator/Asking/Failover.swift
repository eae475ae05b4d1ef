import RaftKVClient

/// Takes a blocking request from node to node, with the `NodeChoice` and the `RetryPolicy` of a `KeyValueStore`. Each node gets
/// one attempt, because a person or a script waits for the result.
package struct Failover: Sendable {
  private var nodes: NodeChoice
  /// Whether the current node has answered the last request.
  private var isProven = false

  package init(_ addresses: [String]) throws(NodeError) {
    guard !addresses.isEmpty else { throw .senseless("--ip names no node") }
    nodes = NodeChoice(addresses)
  }

  /// Calls `attempt` with the current node, and then with the others.
  package mutating func run<Value>(
    _ retries: inout RetryPolicy, _ attempt: (String) throws(NodeError) -> Value
  )
    throws(NodeError) -> Value
  {
    var errors: [NodeError] = []
    var untried = nodes.all
    var alternatives = nodes.count
    while !untried.isEmpty {
      let address = nodes.current
      alternatives -= 1
      // A node that is new to this client must answer a greeting, or else it comes last. Otherwise, a write could get stuck at
      // a frozen node, and run long after its command has ended.
      if untried.contains(address), isProven || alternatives <= 0 || !Self.isSilent(address) {
        untried.removeAll { $0 == address }
        do throws(NodeError) {
          let value = try attempt(address)
          nodes.noteSuccess()
          isProven = true
          return value
        } catch {
          try passOn(error, &retries)
          errors.append(error)
        }
      }
      nodes.advance()
      isProven = false
    }
    throw errors.count == 1 ? errors[0] : errors.first(where: \.isDecisive) ?? .nobody(errors)
  }

  /// Returns only if the next node should get the request.
  private mutating func passOn(_ error: NodeError, _ retries: inout RetryPolicy) throws(NodeError) {
    if case .refused = error { isProven = true } else { isProven = false }
    guard let cause = error.cause else { throw error }
    retries.note(cause)
    switch (retries.decide(after: cause, nodeCount: nodes.count), error) {
    case (.nextNode, _): return
    case (.outcomeUnknown, .unreachable): throw error.inDoubt
    default: throw error
    }
  }

  private static func isSilent(_ address: String) -> Bool {
    do throws(NodeError) { _ = try NodeLink.askOnce(.ping, at: address, seconds: 1) } catch {
      guard case .unreachable(_, let obstacle) = error else { return false }
      return obstacle == .silent(seconds: 1) || obstacle == .noConnection(seconds: 1)
    }
    return false
  }
}

extension NodeError {
  /// The error as a `RetryPolicy` takes it; nil if it isn't that of one node.
  var cause: KeyValueError? {
    switch self {
    case .refused(let failure):
      KeyValueError(code: failure.code, message: failure.message, outcome: failure.outcome)
    case .unreachable(_, let obstacle):
      KeyValueError(unanswered: description, mayHaveArrived: obstacle.mayHaveArrived)
    case .unreadable: KeyValueError(unanswered: description, mayHaveArrived: false)
    default: nil
    }
  }

  /// The same error, for a request that may have run.
  var inDoubt: NodeError { .notInTime("\(self); the outcome of the request is unknown") }

  /// Whether the caller must act on it, whatever the other nodes have said: a missing login, or an unknown outcome.
  fileprivate var isDecisive: Bool {
    guard case .refused = self, let cause else { return false }
    return cause.mayHaveBeenApplied || !cause.code.isTemporary
  }
}
