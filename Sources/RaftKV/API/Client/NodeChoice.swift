import RaftServer
import RaftTransport

/// The nodes that a store knows, by number, and the one that gets new requests.
///
/// Members that the store has learned of come into play only after all given nodes have failed. Their addresses may not work
/// from here, and trying them first would delay every failover.
struct NodeChoice {
  /// The given addresses, and then the learned ones. A number keeps its meaning.
  private(set) var addresses: [String]
  private(set) var current = 0
  private let givenCount: Int
  private var learned: [Int] = []
  /// The cluster that the learned nodes belong to.
  private var cluster: String?
  private var lastGiven = 0
  /// The nodes that have failed since the last success.
  private var failed: [Int] = []

  init(_ addresses: [String]) { (self.addresses, givenCount) = (addresses, addresses.count) }

  var all: [Int] { Array(0..<givenCount) + learned }
  var count: Int { givenCount + learned.count }

  func isLearned(_ node: Int) -> Bool { node >= givenCount }

  /// Turns to the next node.
  mutating func advance() {
    failed.append(current)
    let order = (1...givenCount).map { (lastGiven + $0) % givenCount } + learned
    let next = order.first { !failed.contains($0) }
    if next == nil { failed = [] }
    current = next ?? order[0]
    if !isLearned(current) { lastGiven = current }
  }

  mutating func noteSuccess() { if !failed.isEmpty { failed = [] } }

  /// Whether a status comes from the cluster of the given nodes. A member's address may lead to another one from here.
  func isOwn(_ status: StoreAnswer) -> Bool { status["cluster"]?.string == cluster }

  /// Takes the members from the status of a node, unless that node is out of touch.
  mutating func learn(from status: StoreAnswer, of node: Int) {
    func port(_ address: String?) -> Substring? { address?.split(separator: ":").last }
    // Another port means a proxy or a tunnel, which the store must not bypass.
    guard status["leader"] != nil, port(status["addr"]?.string) == port(addresses[node]) else { return }
    cluster = status["cluster"]?.string
    learned = []
    for address in status.objects("members").compactMap({ $0["addr"]?.string }) {
      if !addresses.contains(address) { addresses.append(address) }
      if let number = addresses.firstIndex(of: address), isLearned(number) { learned.append(number) }
    }
  }
}
