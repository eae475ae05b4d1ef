import RaftCore

/// The clusters to which an empty node used to belong, as it remembers them.
///
/// Nodes that have lost the same cluster recognize each other by this list, and can bootstrap a new one.
public struct FormerClusters: Hashable, Sendable {
  /// The clusters, newest first. The last one is the oldest. All others were bootstrapped later, and are not
  /// known to have been in service.
  public let ids: [ClusterID]
  /// The addresses of all members, including the node's own, sorted and without duplicates.
  public let members: [String]

  /// The maximum number of clusters to remember.
  public static let idsMax = 8

  /// Creates a list of former clusters. The members may be in any order.
  ///
  /// - Precondition: There are 1 to ``idsMax`` clusters, and at most `Configuration.memberLimit` members.
  public init(ids: [ClusterID], members: [String]) {
    precondition((1...Self.idsMax).contains(ids.count), "a node remembers 1 to \(Self.idsMax) clusters")
    self.ids = ids
    self.members = LocalIdentity.sorted(members)
  }
}

/// A node's identity, as sent to its peers in the handshake.
public struct LocalIdentity: Hashable, Sendable {
  /// The incarnation.
  public var node: NodeID
  /// A random number drawn when the process started.
  public var boot: UInt64
  /// The node's cluster, or nil for a fresh node.
  public var cluster: ClusterID?
  /// The address at which the node can be dialed, as `host:port`.
  public var address: String
  /// The addresses that a *fresh* node was started with, including its own, sorted and without duplicates.
  /// Empty once the node is in a cluster.
  public let founders: [String]
  /// The clusters that an empty node has lost, or nil if it remembers none or is in one.
  public let former: FormerClusters?
  /// The kind of store that holds the node's log.
  public var store: StoreKind
  /// Whether that is the store `log`, which is durable, but can't read the files of a database.
  package var isLogStore = false
  /// The highest log level that the node can read (see `Configuration.level`).
  public var level: UInt8
  /// The lowest ``level`` that the node accepts in its peers. It isn't sent.
  package var peerLevelMin: UInt8 = 0
  /// The highest version of the state machine that the node runs.
  package var machineVersion: UInt32 = 1
  /// The names in that machine; nil if it, or the version of the node, doesn't reveal them.
  package var machineOutline: MachineSchema?
  /// The name that the operator has given to the node's cluster; nil if there is none.
  package var clusterName: String?
  /// The address that the node announces for clients; nil if they use ``address``.
  package var clientAddress: String?
  /// The names in the commands of the node's state machine; nil if it, or the version of the node, doesn't reveal them.
  package var commandSchema: Bytes?
  /// The addresses that the node announces for its further listeners.
  package var listeners = ListenerAddresses()
  /// The node's `Member.site`.
  package var site = Member.defaultSite
  /// Whether the node never bootstraps a cluster.
  package var onlyJoins = false
  /// The node's part in a failover of sites; nil if it knows of none.
  package var fork: ForkStanding?
  /// The digests of the addresses at which an empty node's options tell it to look for a cluster. The addresses themselves might
  /// not fit into a handshake.
  package internal(set) var contacts: [UInt64] = []

  /// The maximum number of ``contacts``: the peers, the further peers, and the members to join.
  static let contactsMax = 3 * Configuration.memberLimit

  /// The maximum size of ``commandSchema`` in bytes. A larger one isn't sent.
  package static let commandSchemaBytesMax = 32_768

  /// Creates an identity. The initial members may be in any order.
  ///
  /// - Precondition: There are at most `Configuration.memberLimit` initial members, and the node id is not 0.
  public init(
    node: NodeID, boot: UInt64, cluster: ClusterID?, address: String, founders: [String], store: StoreKind,
    former: FormerClusters? = nil, level: UInt8 = 1
  ) {
    precondition(node.rawValue != 0, "node id 0 is reserved")
    self.node = node
    self.boot = boot
    self.cluster = cluster
    self.address = address
    self.founders = Self.sorted(founders)
    self.former = former
    self.store = store
    self.level = level
  }

  package mutating func setContacts(_ addresses: [String]) {
    contacts = addresses.prefix(Self.contactsMax).map(Self.digest)
  }

  package func hasContact(_ address: String) -> Bool { contacts.contains(Self.digest(of: address)) }

  private static func digest(of address: String) -> UInt64 { RandomSource.mix(address.utf8, into: 0) }

  /// Returns the addresses sorted and without duplicates.
  fileprivate static func sorted(_ addresses: [String]) -> [String] {
    var sorted: [String] = []
    for address in addresses.sorted() where address != sorted.last { sorted.append(address) }
    precondition(
      sorted.count <= HandshakeLimits.initialMembersMax, "founders become members, of whom there is a limit")
    return sorted
  }
}

/// The acceptor's verdict on a ``Hello``.
public enum HelloVerdict: Hashable, Sendable {
  /// The two nodes may communicate. This is the answer to the dialer.
  case welcome(Welcome)
  /// The two nodes must not communicate.
  case refusal(Refusal)
}

extension LocalIdentity {
  /// Checks the hello of a dialer.
  ///
  /// A fresh node may communicate with a member of a cluster, and so may two fresh nodes. The layer above
  /// uses such connections to bootstrap and join clusters.
  public func judge(_ hello: Hello) -> HelloVerdict {
    let dialer = hello.identity
    if let refusal = stranger(dialer, target: hello.target, asked: self) { return .refusal(refusal) }
    let lowest = max(hello.versionLowest, WireVersion.lowest)
    let highest = min(hello.versionHighest, WireVersion.highest)
    guard lowest <= highest else {
      return .refusal(
        incompatible(
          dialer, versions: "\(hello.versionLowest) to \(hello.versionHighest)",
          isOlder: hello.versionHighest < WireVersion.lowest))
    }
    return .welcome(
      Welcome(
        identity: self, chosenVersion: highest, chosenFeatures: hello.features & WireVersion.features))
  }

  /// Checks the answer to the hello in which this node asked for `target`.
  ///
  /// - Returns: The reason why the two nodes must not communicate, or nil if they may.
  public func judge(_ welcome: Welcome, target: NodeID?) -> Refusal? {
    if let refusal = stranger(welcome.identity, target: target, asked: welcome.identity) {
      return refusal
    }
    guard (WireVersion.lowest...WireVersion.highest).contains(welcome.chosenVersion) else {
      return incompatible(
        welcome.identity, versions: "\(welcome.chosenVersion)",
        isOlder: welcome.chosenVersion < WireVersion.lowest)
    }
    guard welcome.chosenFeatures & ~WireVersion.features == 0 else {
      return Refusal(.malformed, "\(welcome.identity.address) chose features that were not offered")
    }
    return nil
  }

  /// Returns the reason why this node and `other` must not communicate, or nil if there is none. `target` is
  /// the node that the dialer asked for, and `asked` is the one it reached.
  private func stranger(_ other: LocalIdentity, target: NodeID?, asked: LocalIdentity) -> Refusal? {
    if var refusal = refusalByCluster(of: other) {
      refusal.peer = Refusal.PeerCluster(of: other)
      return refusal
    }
    if let refusal = refusalByName(of: other) { return refusal }
    // Two members are never kept apart, however much an upgrade renames.
    if cluster == nil || other.cluster == nil, let mine = machineOutline, let theirs = other.machineOutline,
      !mine.fits(theirs)
    {
      return Refusal(
        .incompatibleVersion,
        "\(other.address) runs the state machine \(theirs), and \(address) runs \(mine): check the addresses of the peers"
      )
    }
    // They would diverge. A new node may replay the log without a snapshot, which would show what a nested field was.
    if let theirs = other.machineOutline,
      let conflict = machineOutline?.tableConflict(
        with: theirs, versions: (Int(machineVersion), Int(other.machineVersion)),
        isStrict: cluster == nil || other.cluster == nil)
    {
      return Refusal(.incompatibleVersion, conflict)
    }
    if other.node == node {
      return sameNode(at: other.address)
    }
    if let target, target != asked.node {
      return Refusal(
        .wrongNode, "node \(target) was expected at \(asked.address), but node \(asked.node) runs there")
    }
    return refusalByLevel(of: other)
  }

  private func refusalByLevel(of other: LocalIdentity) -> Refusal? {
    guard other.level < peerLevelMin else { return nil }
    var refusal = Refusal(
      .incompatibleVersion,
      "\(other.address) announces feature level \(other.level), but \(address) needs level \(peerLevelMin) or higher: "
        + Refusal.adviceOnOldLevel(isInMemory: other.store == .memory)
        + ". If the others are upgraded already, upgrade \(other.address) too")
    refusal.isPeerOutdated = true
    return refusal
  }

  private func refusalByCluster(of other: LocalIdentity) -> Refusal? {
    if let fenced = [self, other].first(where: { $0.fork?.phase == .fenced }) {
      return Refusal(
        .wrongCluster, "\(fenced.address) is fenced, because another site has taken over its cluster")
    }
    guard let mine = cluster, let theirs = other.cluster, mine != theirs else { return nil }
    return Refusal(
      .wrongCluster,
      "\(other.address) belongs to cluster \(theirs) and \(address) to "
        + "cluster \(mine): nodes of different clusters don't connect"
    )
  }

  /// Returns whether the dialer's cluster is another one, and has a member at this node's address.
  ///
  /// Another cluster name says that this node is meant to be apart. A site that has left this node's cluster may still list it.
  func isClaimed(by hello: Hello) -> Bool {
    let dialer = hello.identity
    guard hello.claims(address), let cluster, let theirs = dialer.cluster, cluster != theirs else {
      return false
    }
    let isSameChild = fork != nil && fork?.latest.provisionalChild == dialer.fork?.latest.provisionalChild
    return dialer.clusterName == clusterName && !isSameChild
      && dialer.fork?.forks.contains { $0.parent == cluster } != true
  }

  private func sameNode(at other: String) -> Refusal {
    Refusal(.sameNode, "\(other) and \(address) are the same node \(node), or one is a copy of the other")
  }

  /// Returns whether a refusal is this node's answer to itself, which it has dialed under another name.
  package func isOwnEcho(_ refusal: Refusal) -> Bool { refusal == sameNode(at: address) }

  private func incompatible(_ other: LocalIdentity, versions: String, isOlder: Bool) -> Refusal {
    let (old, new) = isOlder ? (other.address, address) : (address, other.address)
    return Refusal(
      .incompatibleVersion,
      "\(old) runs a version that is too old for \(new): install the same one on both (\(other.address) speaks protocol "
        + "versions \(versions), \(address) speaks \(WireVersion.lowest) to \(WireVersion.highest))")
  }
}

/// The node at the other end of an established link.
public struct RemotePeer: Hashable, Sendable {
  /// The node's address. If this node dialed, it is the dialed address. Otherwise, it is the address that the
  /// dialer stated.
  public var address: String
  /// The identity that the node stated.
  public var identity: LocalIdentity
  /// The negotiated protocol version.
  public var version: UInt8
  /// The negotiated features.
  public var features: UInt64
  /// The machine that this node has reached; a loopback address if that is its own. Nil unless this node dialed a socket.
  package var machine: IPAddress?

  /// Creates a description of the node at the other end of a link.
  public init(address: String, identity: LocalIdentity, version: UInt8, features: UInt64) {
    self.address = address
    self.identity = identity
    self.version = version
    self.features = features
  }

  /// The node's incarnation.
  public var node: NodeID { identity.node }
  /// The node's cluster, or nil for a fresh node.
  public var cluster: ClusterID? { identity.cluster }
  /// The addresses that a fresh node was started with, sorted.
  public var founders: [String] { identity.founders }
  /// The random number that the node drew when it started.
  public var boot: UInt64 { identity.boot }
  /// The kind of store that holds the node's log.
  public var store: StoreKind { identity.store }
}
