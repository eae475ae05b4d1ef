import Foundation

/// Nodes that bootstrap a cluster together.
final class ClusterOfProcesses: Sendable {
  let nodes: [NodeProcess]
  /// The directory with the nodes' volumes.
  private let folder: TemporaryDirectory

  /// The nodes' power supplies, if the test may cut them off.
  let supplies: [PowerSupply]

  init(
    of count: Int, _ options: [String] = [], store: StoreChoice = .ofThisRun, isPowerless: Bool = false,
    environment: [String: String] = [:]
  ) throws {
    let ports = try (0..<count).map { _ in try Port() }
    let folder = try TemporaryDirectory()
    self.folder = folder
    let supplies = try (0..<(isPowerless ? count : 0)).map { number in
      try PowerSupply(of: "\(folder.path)/node-\(number)", shadow: "\(folder.path)/shadow-\(number)")
    }
    self.supplies = supplies
    // No earlier cluster can have a member at a new port.
    let options = options + (count == 1 && store != .memory ? ["--bootstrap-wait", "0"] : [])
    nodes = try ports.enumerated().map { number, port in
      try NodeProcess(
        at: port, peers: ports.map(\.address).filter { $0 != port.address },
        options: options + store.options(volume: "\(folder.path)/node-\(number)"),
        environment: isPowerless ? supplies[number].environment : environment)
    }
  }

  /// Kills all nodes, and removes their data.
  func kill() {
    nodes.kill()
    folder.remove()
  }

  /// The nodes whose process is still running.
  var living: [NodeProcess] { nodes.filter(\.isAlive) }

  /// All nodes except `node`.
  func others(than node: NodeProcess) -> [NodeProcess] { nodes.filter { $0 !== node } }

  /// Waits until all nodes vote, have the leader's level, and have applied an entry of its term, and until the
  /// leader knows that they keep up. It writes no key, because tests count keys and revisions.
  func awaitReady() throws {
    try eventually("all of \(nodes.map(\.address)) are ready") { () -> Bool in
      guard let leader = try awaitLeader().node.status(),
        leader.members.count(where: { $0.id == leader.id || $0.isCaughtUp }) == nodes.count
      else { return false }
      return try nodes.allSatisfy { node in
        guard let status = try node.status() else { return false }
        return status.applied >= leader.commit && status.level == leader.level
          && status.members.allSatisfy { $0.role == "voter" && $0.isReachable }
      }
    }
  }

  /// Waits until `nodes` agree on one of them as the leader, in a term after `term`, and it has committed an entry
  /// of that term. Until then, it refuses to change members.
  ///
  /// - Returns: The leader and its term.
  @discardableResult
  func awaitLeader(
    among nodes: [NodeProcess]? = nil, after term: Int = -1, within seconds: Double = 30
  ) throws -> (node: NodeProcess, term: Int) {
    let nodes = nodes ?? self.nodes
    // Under load, the end of the log stays ahead of the commit index, so the first end seen in a term counts.
    var awaited = (term: -1, index: 0)
    return try eventually("\(nodes.map(\.address)) agree on a leader", within: seconds) {
      var statuses: [NodeStatus] = []
      for node in nodes {
        if let end = node.process.end {
          throw NeverHappened("\(node.address) runs on; it ended, \(end), and logged:\n\(node.log)")
        }
        guard let status = try node.status() else { return nil }
        statuses.append(status)
      }
      guard let first = statuses.first, first.term > term,
        let leader = nodes.first(where: { $0.address == first.leader }),
        let own = statuses.first(where: \.isLeader),
        statuses.allSatisfy({ $0.leader == first.leader && $0.term == first.term })
      else {
        return nil
      }
      if awaited.term != own.term { awaited = (own.term, own.last) }
      return own.commit >= awaited.index ? (leader, own.term) : nil
    }
  }
}

/// The store in which nodes keep their data.
enum StoreChoice: String, CaseIterable, Sendable {
  case memory
  case log
  case database

  /// The store in `RAFTNODE_TEST_STORE`, or memory by default. Tests that don't name a store run once with
  /// each.
  static let ofThisRun =
    StoreChoice(
      rawValue: ProcessInfo.processInfo.environment["RAFTNODE_TEST_STORE"] ?? "memory") ?? .memory

  func options(volume: String) -> [String] {
    switch self {
    case .memory: ["--store", "memory"]
    case .log, .database: ["--store", rawValue, "--volume", volume]
    }
  }
}
