import RaftCore
import RaftTransport

/// The addresses of the nodes that a client knows, and the one that gets new requests.
///
/// Members that the client has learned of come into play only after all given nodes have failed. Their addresses may not work
/// from here, and trying them first would delay every failover.
package struct NodeSelector: Sendable {
  package private(set) var current: String
  /// Whether the current node has answered the last request.
  package var isProven = false
  /// The cluster that the learned nodes belong to.
  package private(set) var cluster: String?
  private var given: [String] = []
  private var learned: [String] = []
  /// The position of the given node that was current last.
  private var lastGiven = 0
  /// The nodes that have failed since the last success.
  private var failed: [String] = []
  /// The active site in the last status.
  private var activeSite: String?
  /// Whether the client has used an active site.
  private var followsActiveSite = false
  /// The term of the last leader that the client has considered.
  private var leaderTerm: Term?

  /// - Precondition: There is at least one address.
  package init(_ addresses: [String]) {
    current = addresses[0]
    for address in addresses where !given.contains(address) { given.append(address) }
  }

  package var all: [String] { given + learned }
  package var count: Int { given.count + learned.count }

  package func isLearned(_ node: String) -> Bool { cluster != nil && !given.contains(node) }

  /// Turns to the next node, unless that has happened already. Many requests fail at once when a node does.
  package mutating func leave(_ node: String) {
    guard node == current else { return }
    isProven = false
    failed.append(current)
    let order = (1...given.count).map { given[(lastGiven + $0) % given.count] } + learned
    let next = order.first { !failed.contains($0) }
    if next == nil { failed = [] }
    current = next ?? order[0]
    lastGiven = given.firstIndex(of: current) ?? lastGiven
  }

  package mutating func noteSuccess() {
    isProven = true
    if !failed.isEmpty { failed = [] }
  }

  /// Takes the members from the view of a node, unless that node is out of touch.
  package mutating func learn(from view: ClusterView, of node: String) {
    func port(_ address: String) -> Substring? { address.split(separator: ":").last }
    // Another port means a proxy or a tunnel, which the client must not bypass.
    guard view.leader != nil, port(view.address) == port(node), let id = view.cluster else { return }
    cluster = id
    learned = view.members.map(\.address).filter { (try? Endpoint($0)) != nil && !given.contains($0) }
    followSwitch(in: view)
  }

  /// Turns to the leader if its address was given, which saves a hop. It does so only once in a term, because the client may
  /// not reach that node.
  mutating func followLeader(in view: ClusterView) {
    guard let leader = view.leader, given.contains(leader), !failed.contains(leader),
      exchange(&leaderTerm, with: view.term) != view.term, leader != current
    else { return }
    turn(to: leader)
  }

  /// Notes that the leader has answered, if only with an error. A client that leaves it for that may return in the same term.
  mutating func noteAnswerOfLeader() { leaderTerm = nil }

  /// Turns to the active site, unless the client has always used a standby. It tries a learned address only once for each switch.
  private mutating func followSwitch(in view: ClusterView) {
    let hasSwitched = exchange(&activeSite, with: view.activeSite).map { $0 != view.activeSite } ?? false
    let members = view.members.filter { $0.site == view.activeSite }
    guard !members.contains(where: { $0.address == view.address }) else {
      followsActiveSite = true
      return
    }
    let active = members.filter(\.isReachable).map(\.address)
    guard followsActiveSite, view.members.contains(where: { $0.site != Member.defaultSite }),
      let next = (hasSwitched ? all : given).first(where: active.contains)
    else { return }
    turn(to: next)
  }

  private mutating func turn(to node: String) {
    (current, isProven, failed) = (node, false, [])
    lastGiven = given.firstIndex(of: current) ?? lastGiven
  }
}
