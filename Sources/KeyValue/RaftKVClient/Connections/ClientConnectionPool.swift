import RaftReplica
import RaftTransport

/// The connections of a store, and the choice of the node that it uses.
///
/// `@unchecked Sendable`: confined to the store's loop.
final class ClientConnectionPool: @unchecked Sendable {
  let loop: EventLoop
  private let backend: any ClientBackend
  private let dialer: ClientDialer
  private var links: [ClientNodeConnection] = []
  var nodes: NodeSelector
  /// The number of failed links to each node. If its name has several addresses, this selects one.
  private var failures: [String: Int] = [:]
  private let timeoutMin: UInt64
  /// The time for which a node may be silent, in milliseconds. It grows while the cluster is slow.
  /// Counter-example to a fixed time: every write takes a little longer than that, and none is ever answered.
  private(set) var patience: UInt64
  /// The number of nodes that were given up for their silence since the last answer.
  private var silences = 0

  init(_ backend: any ClientBackend, on loop: EventLoop, patience: Duration) {
    (self.backend, self.loop) = (backend, loop)
    dialer = ClientDialer(loop: loop)
    nodes = NodeSelector(backend.addresses)
    timeoutMin = patience.millisecondsRoundedUp
    self.patience = timeoutMin
  }

  private var current: String { nodes.current }

  /// Calls `handler` with a link to a node, by default the current one, or with the reason why there is none.
  func withLink(
    for lane: EncodedClientRequest.ConnectionKind, to node: String?,
    _ handler: @escaping (_ node: String, Result<ClientNodeConnection, KeyValueError>) -> Void
  ) {
    let node = node ?? current
    guard nodes.isLearned(node), lane != .local else { return withOwnLink(for: lane, to: node, handler) }
    // That link checks the node's cluster.
    withOwnLink(for: .local, to: node) { [self] _, result in
      if case .success = result { withOwnLink(for: lane, to: node, handler) } else { handler(node, result) }
    }
  }

  private func withOwnLink(
    for lane: EncodedClientRequest.ConnectionKind, to node: String,
    _ handler: @escaping (_ node: String, Result<ClientNodeConnection, KeyValueError>) -> Void
  ) {
    let suitable = links.filter { $0.node == node && $0.lane == lane }
    if let link = suitable.min(by: { $0.load < $1.load }),
      link.load < lane.loadMax || suitable.count >= lane.linksMax
    {
      return link.whenReady { handler(node, $0) }
    }
    let link = ClientNodeConnection(to: node, for: lane, in: self)
    links.append(link)
    link.whenReady { handler(node, $0) }
    backend.dial(node, for: lane, attempt: failures[node] ?? 0, with: dialer) { [backend] in
      link.dialed($0, greetings: backend.greetings(on: lane))
    }
  }

  func leave(_ node: String) { changeNode { $0.leave(node) } }

  /// Takes the members from a node's status. After a switch of sites, the watches resume at the new one.
  func learn(from status: NodeResponseMessage, of node: String) {
    let former = current
    changeNode { $0.learn(from: ClusterView(status), of: node) }
    guard current != former else { return }
    for link in links where link.lane == .watch && link.node != current { link.fail(.closed) }
  }

  /// Lets `body` choose another node, and then closes the idle links to the former one.
  func changeNode<Value>(_ body: (inout NodeSelector) -> Value) -> Value {
    let former = current
    let value = body(&nodes)
    if current != former { for link in links { closeIfUnused(link) } }
    return value
  }

  func closeIfUnused(_ link: ClientNodeConnection) {
    guard link.load == 0 else { return }
    guard link.node == current else { return link.fail(.closed) }
    guard link.lane.commandKind != nil else { return }
    // Each namespace and each blocking command has its own link, so they would pile up.
    let idle = links.filter { $0.lane.commandKind != nil && $0.load == 0 }
    if idle.count > 16 { idle[0].fail(.closed) }
  }

  func remove(_ link: ClientNodeConnection, hasFailed: Bool) {
    links.removeAll { $0 === link }
    guard hasFailed else { return }
    failures[link.node, default: 0] += 1
    if failures.count > nodes.count { failures = failures.filter { nodes.all.contains($0.key) } }
    leave(link.node)
  }

  func closeAll() { for link in links { link.fail(.closed) } }

  // MARK: - Timeouts

  var timeoutMax: UInt64 { 16 * timeoutMin }

  func noteAnswer(after milliseconds: UInt64) {
    silences = 0
    patience = min(max(timeoutMin, 2 * milliseconds, patience - patience / 4), timeoutMax)
  }

  func noteSilence(of node: String) {
    guard node == current else { return }
    silences += 1
    if silences >= nodes.count { (silences, patience) = (0, min(2 * patience, timeoutMax)) }
  }
}

extension EncodedClientRequest.ConnectionKind {
  /// The load beyond which another link is opened. A node runs 16 reads of a connection at once, and allows
  /// it 64 watches.
  fileprivate var loadMax: Int {
    switch self {
    case .read: 16
    case .watch: 48
    case .redis(.blocking, _): 1
    case .local, .write, .redis: .max
    }
  }

  /// The maximum number of links to one node.
  fileprivate var linksMax: Int { self == .watch || commandKind == .blocking ? .max : 16 }
}
