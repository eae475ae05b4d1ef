import RaftCore
import RaftTransport

/// The connections of a ``ReplicaClient``, and the choice of the replica that gets new calls. There is one connection, except
/// while calls still wait at a replica that the client has left.
///
/// `@unchecked Sendable` because it is confined to the client's loop.
final class ReplicaLinkPool: @unchecked Sendable {
  let loop: EventLoop
  let types: ClientTypes
  weak var delegate: RemoteCallRunner?
  /// The certificates for new connections.
  var context: TLSContext?
  private(set) var nodes: NodeSelector
  private let dialer: ClientDialer
  private var links: [ReplicaLink] = []
  /// The number of failed links to each node. If its name has several addresses, this selects one.
  private var failures: [String: Int] = [:]
  /// The number of replicas that were given up for their silence since the last answer.
  private var silences = 0
  /// The clusters that failovers have replaced. One may still run until it is fenced, with another history.
  private var replaced: Set<String> = []

  init(_ addresses: [String], context: TLSContext?, types: ClientTypes, on loop: EventLoop) {
    (self.context, self.types, self.loop) = (context, types, loop)
    (nodes, dialer) = (NodeSelector(addresses), ClientDialer(loop: loop))
  }

  /// Sends a copy of a call to the current replica.
  func send(_ call: RemoteCall) {
    let node = nodes.current
    for link in links where link.node == node { return link.send(call) }
    // Counter-example to a fixed time: every handshake takes a little longer than that, and none is ever completed.
    let link = ReplicaLink(to: node, silenceMax: 1_000 << min(silences / nodes.count, 4), in: self)
    links.append(link)
    link.send(call)
    do {
      dialer.dial(try Endpoint(node), attempt: failures[node] ?? 0, context: context?.fresh) {
        link.dialed($0)
      }
    } catch {
      link.fail(.unreachable("\(error)", mayHaveArrived: false))
    }
  }

  func noteSuccess() {
    silences = 0
    nodes.noteSuccess()
  }

  func noteSilence() { silences += 1 }

  /// Lets `body` choose another replica, and then closes the idle links to former ones.
  func changeNode<Value>(_ body: (inout NodeSelector) -> Value) -> Value {
    let former = nodes.current
    let value = body(&nodes)
    if nodes.current != former { for link in links { closeIfUnused(link) } }
    return value
  }

  // MARK: - Clusters

  /// Returns why the client must not use a replica that has this view; nil if it may.
  func objection(to view: ClusterView, at node: String) -> String? {
    if isReplaced(view) { return "a failover has replaced its cluster" }
    // A member's address may lead to another cluster from here.
    guard nodes.isLearned(node), let known = nodes.cluster, view.cluster != known,
      !view.replaced.contains(known)
    else {
      return nil
    }
    return "it isn't a member of the same cluster"
  }

  private func isReplaced(_ view: ClusterView) -> Bool { view.cluster.map(replaced.contains) ?? false }

  func learn(from view: ClusterView, of link: ReplicaLink) {
    replaced.formUnion(view.replaced)
    for old in links where old.greeting.map({ isReplaced($0.view) }) == true {
      old.fail(.unreachable("a failover has replaced its cluster", mayHaveArrived: false))
    }
    guard link.node == nodes.current, !isReplaced(view) else { return }
    changeNode {
      $0.learn(from: view, of: link.node)
      $0.followLeader(in: view)
    }
  }

  // MARK: - Closing

  func closeIfUnused(_ link: ReplicaLink) {
    if link.load == 0, link.node != nodes.current { link.fail(.notExecuted(.stopping)) }
  }

  func remove(_ link: ReplicaLink, hasFailed: Bool) {
    links.removeAll { $0 === link }
    guard hasFailed else { return }
    failures = failures.filter { nodes.all.contains($0.key) }
    failures[link.node, default: 0] += 1
    changeNode { $0.leave(link.node) }
  }

  func closeAll() { for link in links { link.fail(.notExecuted(.stopping)) } }
}
