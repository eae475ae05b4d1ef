import RaftKVClient
import RaftServer
import RaftSystem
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
  ///
  /// Every subcommand chooses its node here. A node that can't serve comes last, and is asked only if all others fail.
  package static func withNode<Value>(
    among nodes: inout NodeSelector, _ failover: inout RequestFailoverState,
    _ attempt: (String) throws(NodeError) -> Value
  ) throws(NodeError) -> Value {
    let wait = beginWait(for: nodes.all)
    defer { WaitNotice.end(wait) }
    var (untried, errors) = (nodes.all, [NodeError]())
    var greeted: [String: NodeFitness] = [:]
    func fitness(_ address: String) -> NodeFitness { greeted[address] ?? .serving }
    while let best = untried.min(by: { fitness($0) < fitness($1) }) {
      let address = nodes.current
      if !nodes.isProven, untried.count > 1, untried.contains(address), greeted[address] == nil {
        greeted[address] = try NodeFitness(of: address)
        continue
      }
      guard untried.contains(address), fitness(address) == .serving || address == best else {
        nodes.leave(address)
        continue
      }
      untried.removeAll { $0 == address }
      do throws(NodeError) {
        let value = try attempt(address)
        // A command that waits must not stay with such a node once a better one is back.
        if fitness(address) != .outsideCluster { nodes.noteSuccess() }
        return value
      } catch {
        nodes.isProven = if case .refused = error { fitness(address) != .outsideCluster } else { false }
        guard let cause = error.cause else { throw error }
        failover.note(cause)
        switch (failover.step(after: cause, at: address, among: &nodes), error) {
        case (.retry, _): if !errors.contains(error) { errors.append(error) }
        case (.outcomeUnknown, .unreachable): throw error.inDoubt
        default: throw error
        }
      }
    }
    throw errors.count == 1 ? errors[0] : errors.first(where: \.isDecisive) ?? .nobody(errors)
  }

  /// Begins a ``WaitNotice`` for a request. A node without a leader holds requests back, which looks like a frozen node.
  static func beginWait(for addresses: [String], expectsAnswer: Bool = true) -> Int? {
    WaitNotice.begin(!expectsAnswer ? "" : "an answer from \(addresses.joined(separator: " or "))") {
      for address in addresses {
        guard let view = try? NodeStatus(askOnce(.status, at: address, seconds: 1), of: address) else {
          continue
        }
        return view.leaderAddress == nil
          ? "a leader, because \(address) knows none; see raftnode status" : nil
      }
      return nil
    }
  }

  /// Returns the nodes of a list in the order in which to try them, for a client that fails over by itself.
  static func bestFirst(_ addresses: [String]) throws(NodeError) -> [String] {
    var failover = RequestFailoverState(isRepeatable: true)
    let best = try withNode(of: addresses, &failover) { (address: String) throws(NodeError) in address }
    return [best] + addresses.filter { $0 != best }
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
