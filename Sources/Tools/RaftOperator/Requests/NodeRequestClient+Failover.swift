import RaftKVClient
import Synchronization

extension NodeRequestClient {
  /// The choice among each list of nodes that the command uses. Otherwise, every request would wait for the same frozen node.
  private static let choices = Mutex<[[String]: NodeSelector]>([:])

  /// Calls `attempt` with the nodes of a list, starting where the last request to that list has ended.
  static func withNode<Value>(
    of addresses: [String], _ failover: inout RequestFailoverState,
    _ attempt: (String) throws(NodeError) -> Value
  ) throws(NodeError) -> Value {
    guard !addresses.isEmpty else { throw .senseless("--ip names no node") }
    var nodes = choices.withLock { $0[addresses] } ?? NodeSelector(addresses)
    defer { choices.withLock { [nodes] in $0[addresses] = nodes } }
    return try withNode(among: &nodes, &failover, attempt)
  }

  /// Calls `attempt` as a `RequestFailoverState` directs, but at most once for each node, because a person or a script waits for the result.
  package static func withNode<Value>(
    among nodes: inout NodeSelector, _ failover: inout RequestFailoverState,
    _ attempt: (String) throws(NodeError) -> Value
  ) throws(NodeError) -> Value {
    var (untried, alternatives, errors) = (nodes.all, nodes.count, [NodeError]())
    while !untried.isEmpty {
      let address = nodes.current
      alternatives -= 1
      // A node that is new to this client must answer a greeting, or else it comes last. Otherwise, a write could get stuck at
      // a frozen node, and run long after its command has ended.
      guard untried.contains(address), nodes.isProven || alternatives <= 0 || !isSilent(address) else {
        nodes.leave(address)
        continue
      }
      untried.removeAll { $0 == address }
      do throws(NodeError) {
        let value = try attempt(address)
        nodes.noteSuccess()
        return value
      } catch {
        nodes.isProven = if case .refused = error { true } else { false }
        guard let cause = error.cause else { throw error }
        failover.note(cause)
        switch (failover.step(after: cause, at: address, among: &nodes), error) {
        case (.retry, _): errors.append(error)
        case (.outcomeUnknown, .unreachable): throw error.inDoubt
        default: throw error
        }
      }
    }
    throw errors.count == 1 ? errors[0] : errors.first(where: \.isDecisive) ?? .nobody(errors)
  }

  private static func isSilent(_ address: String) -> Bool {
    do throws(NodeError) { _ = try askOnce(.ping, at: address, seconds: 1) } catch {
      guard case .unreachable(_, let obstacle) = error else { return false }
      return obstacle == .silent(seconds: 1) || obstacle == .noConnection(seconds: 1)
    }
    return false
  }
}

extension NodeError {
  /// The error as a `RequestFailoverState` takes it; nil if it isn't that of one node.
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
