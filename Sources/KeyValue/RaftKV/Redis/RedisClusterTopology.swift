import RaftCore
import RaftServer
import RaftText
import RaftTransport

/// The port of each member to which a client is sent.
enum AnnouncedPort: CaseIterable {
  case main
  /// For a member without a TLS port, this is the main port too.
  case tls

  func address(of member: NodeStatus.MemberStatus) -> String {
    (self == .tls ? member.tlsAddress : nil) ?? member.clientAddress ?? member.address
  }

  /// Returns the address at which clients reach the member that its peers know by another one.
  func address(of address: String, in status: NodeStatus) -> String {
    status.member(at: address).map(self.address(of:)) ?? address
  }
}

/// The cluster as Sentinel and Cluster clients see it. Every node accepts every command, so the master is only
/// the node that clients should prefer. It's the leader, because all nodes agree on it and replace it if it dies.
struct RedisClusterTopology: Sendable {
  struct Node: Hashable, Sendable {
    /// The node's id as 40 hexadecimal digits, as Redis has them.
    let id: String
    let host: String
    let port: UInt16
    let isReachable: Bool
    var isStandby = false
    /// Whether it belongs to the site of the node that answers.
    var isAtOwnSite = true

    /// Returns nil if the address has no host and port.
    init?(_ id: NodeID, at address: String, isReachable: Bool = true) {
      guard let endpoint = try? Endpoint(address) else { return nil }
      self.id = RedisClusterTopology.name(of: id.rawValue)
      (host, port, self.isReachable) = (endpoint.host, endpoint.port, isReachable)
    }

    init?(_ member: NodeStatus.MemberStatus, at address: String, in status: NodeStatus) {
      let isReachable = (member.isReachable || member.id == status.id) && member.isWithdrawn != true
      self.init(member.id, at: address, isReachable: isReachable)
      (isStandby, isAtOwnSite) = (status.isStandby(member), member.site == status.ownSite)
    }
  }

  static let defaultMasterName = "mymaster"

  /// The name under which Sentinel clients ask for the master.
  var masterName = Self.defaultMasterName
  var mode = AdvertisedRedisMode.mixed
  /// The id of the node that answers.
  var ownID = ""
  /// Whether that node belongs to a cluster.
  var isMember = true
  var shardID = ""
  /// The leader; nil if clients should ask another node.
  var master: Node?
  /// All members, in the same order on every node.
  var nodes: [Node] = []
  /// The members that have a sentinel port, at that port; nil unless the client uses one.
  var sentinelPorts: [Node]?
  /// The number of voters that can elect a leader.
  var quorum = 1
  /// The term, which grows with each new leader.
  var epoch: UInt64 = 0
  /// The index of the last applied entry.
  var offset: UInt64 = 0

  /// The members of the node's own site, as sentinels. Counter-example to listing other sites: go-redis never forgets a sentinel. After
  /// a split, it asks a node of the new cluster for the master, and stays there.
  var sentinels: [Node] { (sentinelPorts ?? nodes).filter(\.isAtOwnSite) }
  /// The members of the active site besides the master. Clients that read from replicas would otherwise wait for a standby.
  var followers: [Node] { nodes.filter { $0.id != master?.id && !$0.isStandby } }
  /// The followers that call themselves replicas. Counter-example to listing others: Predis asks each of them for its
  /// ROLE, and gives up when it says `master`.
  var replicas: [Node] { mode.hasReplicas ? followers : [] }

  /// Clients abbreviate ids, so the digits that differ come first.
  private static func name(of number: UInt64) -> String {
    String(number, digits: 16, radix: 16) + String(repeating: "0", count: 24)
  }
}

extension NodeStatus {
  var isMember: Bool { !mayBeReplaced && members.contains { $0.id == id } }
}

extension RedisClusterTopology {
  /// - Parameter leader: The address of the member that clients should use.
  init(_ status: NodeStatus, leader: String?, masterName: String, port: AnnouncedPort = .main) {
    self.masterName = masterName
    (ownID, shardID) = (Self.name(of: status.id.rawValue), Self.name(of: status.clusterID?.rawValue ?? 0))
    for member in status.members {
      guard let node = Node(member, at: port.address(of: member), in: status) else { continue }
      nodes.append(node)
      if member.address == leader, master == nil || member.isVoter { master = node }
    }
    isMember = status.isMember
    quorum = status.members.count { $0.isVoter } / 2 + 1
    (epoch, offset) = (status.term.rawValue, status.appliedIndex.rawValue)
  }
}
