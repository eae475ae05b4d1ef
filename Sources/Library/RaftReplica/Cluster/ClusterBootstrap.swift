import RaftCore
import RaftStateMachine
import RaftTransport

/// The process by which empty nodes bootstrap a cluster, as a value. Its input is the nodes that this one has
/// met, and its output is the next step.
///
/// A node that was never in a cluster bootstraps one with the peers that it was given. *All* of them must be
/// present, be empty, and name the same set. The one with the lowest address then bootstraps the cluster with
/// all of them and notifies the others.
///
/// Counter-example to starting as soon as a majority is present: four nodes form two pairs that can't see
/// each other. If each pair is started later with one more address in common, they could bootstrap two
/// clusters under the same addresses.
///
/// A memory node that was in a cluster rejoins it if any member is still running. The nodes bootstrap a new
/// cluster only if *all* members are present, are empty, and have lost the same cluster with the same
/// members. Counter-example to requiring less: the majority of the cluster is still running on the other side
/// of a network partition. It has the data, and its clients must not end up in a second, empty cluster.
struct ClusterBootstrap: Sendable {
  /// The next step.
  enum Decision: Hashable, Sendable {
    /// Wait for these addresses. If the list is empty, wait for a message from the initial member with the lowest
    /// address.
    case wait(for: [String])
    /// Bootstrap the cluster with these members.
    case found([Member])
    /// Ask one of these nodes, which are in a running cluster, to let this node join.
    case join([RemoteMember])
  }

  let own: Member
  /// The addresses of all initial members, including this node unless it is extra, sorted and without duplicates; empty if the node
  /// must not bootstrap a cluster.
  let founders: [String]
  /// The clusters that the node has lost.
  let former: FormerClusters?
  /// Whether the node was never in a cluster that is known to have served requests.
  let isFresh: Bool
  /// The addresses of possible initial members, and of possible members of a running cluster.
  let peerAddresses: [String]
  /// Those among them that the node's options name.
  let contacts: [String]
  private var peers: [Peer] = []
  /// Whether the node isn't a permanent member of its elastic cluster, and so only joins.
  private let isExtra: Bool
  /// The members that the node was told to join; empty if it may bootstrap a cluster.
  private let joinAddresses: [String]
  /// The disk-backed members of a cluster that were seen outside the list of initial members. They still count when they
  /// are gone, because the operator stops them to recover the cluster. The node doesn't dial them, unless its options name them.
  private(set) var survivors: [String] = []
  /// The callers that have turned out to be no survivors.
  private var dismissed: [NodeID] = []

  private struct Peer: Sendable {
    let identity: LocalIdentity
    let address: String
  }

  /// A node of a running cluster.
  struct RemoteMember: Hashable, Sendable {
    let node: NodeID
    let address: String
  }

  /// - Parameters:
  ///   - peers: The addresses that the node was started with.
  ///   - note: The node's record of its last cluster.
  ///   - mustJoin: Whether the node may have been in a cluster but can't tell which one. If so, it doesn't
  ///     bootstrap one.
  ///   - joining: The members that the node was told to join. It then only reports what it has lost.
  init(
    own: Member, peers: [String], note: MemoryNodeSavedMembership? = nil, mustJoin: Bool = false,
    joining: [String] = [],
    automation: AutomaticMembershipPolicy = AutomaticMembershipPolicy()
  ) {
    (self.own, joinAddresses) = (own, joining)
    isExtra = automation.isExtra(own.address)
    let given = Self.sorted([own.address] + peers)
    let initial = isExtra ? Self.sorted(automation.permanentMembers) : given
    founders = mustJoin || !joining.isEmpty ? [] : note?.former.members ?? initial
    former = mustJoin ? nil : note?.former
    isFresh = !mustJoin && note.map { $0.isFresh && $0.former.members == given } ?? true
    contacts = Self.sorted(given + joining + automation.otherPeers).filter { $0 != own.address }
    peerAddresses = Self.sorted(contacts + (note?.former.members ?? [])).filter { $0 != own.address }
  }

  private static func sorted(_ addresses: [String]) -> [String] {
    var sorted: [String] = []
    for address in addresses.sorted() where address != sorted.last { sorted.append(address) }
    return sorted
  }

  /// The initial members that this node announces to others; empty if it has lost a cluster.
  ///
  /// Counter-example to always announcing them: A joined a cluster through D, which has since left it. A is
  /// killed and restarted with the same command, and looks for the other members, which its note names. At
  /// that moment, an operator starts a new, empty D with A as its only peer. Both name the same two
  /// addresses. If D took A for a new node, it would bootstrap a second cluster of the two. A would then
  /// accept writes that the first cluster never sees.
  var announced: [String] { isFresh && !isExtra && survivors.isEmpty ? founders : [] }

  /// Records a node if it proves that a cluster exists beyond the initial members. Returns whether that is news.
  ///
  /// Otherwise, if a cluster has grown from three to five, and the first three lose their disks, they bootstrap a second one.
  @discardableResult
  mutating func noteSurvivor(_ identity: LocalIdentity) -> Bool {
    guard own.store == .durable, identity.store == .durable, identity.cluster != nil,
      !(founders + survivors).contains(identity.address), survivors.count < Configuration.memberLimit,
      !dismissed.contains(identity.node)
    else { return false }
    survivors = Self.sorted(survivors + [identity.address])
    return true
  }

  /// Forgets a survivor whose cluster has freed this node's address, unless the node's options lead to it.
  mutating func dismiss(_ identity: LocalIdentity) {
    guard forgetSurvivor(at: identity.address) else { return }
    dismissed = dismissed.suffix(KnownPeers.triedMax) + [identity.node]
  }

  /// Forgets a survivor until it calls again, unless the node's options lead to it. Returns whether it has done so.
  @discardableResult
  mutating func forgetSurvivor(at address: String) -> Bool {
    guard survivors.contains(address), !contacts.contains(address) else { return false }
    survivors.removeAll { $0 == address }
    return true
  }

  /// Whether there are survivors, and the initial members that were met are all empty.
  var isSuperseded: Bool {
    let met = peers.filter { founders.contains($0.address) }
    return !survivors.isEmpty && (!met.isEmpty || founders == [own.address])
      && met.allSatisfy { $0.identity.cluster == nil }
  }

  /// Records that a peer was met. If the peer was started with a different set of addresses, returns that
  /// set.
  mutating func met(_ identity: LocalIdentity, at address: String) -> [String]? {
    peers.removeAll { $0.address == address }
    let place = peers.firstIndex { $0.address > address } ?? peers.count
    peers.insert(Peer(identity: identity, address: address), at: place)
    noteSurvivor(identity)
    guard identity.cluster == nil, !identity.founders.isEmpty, !announced.isEmpty else { return nil }
    return identity.founders != founders ? identity.founders : nil
  }

  /// Removes a peer whose connection broke.
  mutating func lost(_ address: String) { peers.removeAll { $0.address == address } }

  /// Returns the highest level that all initial members support, where this one supports `level`. See
  /// ``FeatureLevel``.
  func level(reading level: UInt8) -> UInt8 { peers.reduce(level) { min($0, $1.identity.level) } }

  /// Returns the highest version of the state machine that all initial members run, where this one runs `version`.
  func version(running version: UInt32) -> UInt32 {
    peers.reduce(version) { min($0, $1.identity.machineVersion) }
  }

  /// Returns the next step.
  func decide() -> Decision {
    let members = peers.filter { $0.identity.cluster != nil }
    if members.isEmpty, !joinAddresses.isEmpty {
      return .wait(for: joinAddresses.filter { $0 != own.address })
    }
    guard members.isEmpty, !founders.isEmpty else {
      return .join(members.map { RemoteMember(node: $0.identity.node, address: $0.address) })
    }
    guard survivors.isEmpty else { return .wait(for: survivors) }
    guard !isExtra else { return .wait(for: founders) }
    let (missing, initial) = (missing, initialMembers)
    guard missing.isEmpty, own.address == initial.first else { return .wait(for: missing) }
    return .found(
      [own]
        + peers.filter { initial.contains($0.address) }.map {
          var member = Member(id: $0.identity.node, address: $0.address, store: $0.identity.store)
          member.site = $0.identity.site
          return member
        })
  }

  /// Those of the ``founders`` that vote in the new cluster. If an in-memory cluster with standbys was lost, all its members must
  /// be present, but only one site starts the next one. The others then join it.
  var initialMembers: [String] {
    let sites = founders.compactMap { address -> (address: String, site: String)? in
      guard let peer = peers.first(where: { $0.address == address }) else { return (address, own.site) }
      return peer.identity.onlyJoins ? nil : (address, peer.identity.site)
    }
    return sites.filter { $0.site == sites[0].site }.map(\.address)
  }

  // MARK: - What the initial members have in common

  /// Something that all initial members must have in common.
  ///
  /// After an interrupted bootstrap, a node can have several: the cluster that was being bootstrapped, which
  /// some nodes haven't learned of, and whatever came before. One match is enough.
  private enum CommonMemberOrigin {
    /// The nodes were never in a cluster, and were started with the same addresses.
    case sameStart
    /// The nodes were members of this cluster.
    case lost(ClusterID)
  }

  private var bonds: [CommonMemberOrigin] {
    (isFresh ? [.sameStart] : []) + (former?.ids.map { .lost($0) } ?? [])
  }

  /// The initial members that are absent, or don't have enough in common with this node.
  private var missing: [String] {
    let others = founders.filter { $0 != own.address }
    let missing = bonds.map { bond in others.filter { !shares(bond, $0) } }
    return missing.min { $0.count < $1.count } ?? others
  }

  /// Whether the node at an address is present, is empty, reports that address as its own, and shares a bond.
  private func shares(_ bond: CommonMemberOrigin, _ address: String) -> Bool {
    guard let identity = peers.first(where: { $0.address == address })?.identity, identity.cluster == nil,
      identity.address == address
    else { return false }
    return switch bond {
    case .sameStart: identity.founders == founders && identity.site == own.site
    case .lost(let id): identity.former.map { $0.members == founders && $0.ids.contains(id) } ?? false
    }
  }

  /// The reason why the node can't simply bootstrap a cluster with its peers, and how to resolve it; nil if there is none.
  var obstacle: String? {
    guard joinAddresses.isEmpty else {
      return
        "waiting for a member of a cluster at \(TextFormatting.list(joinAddresses)), because a node with --join bootstraps none"
    }
    if isFresh,
      let other = peers.first(where: { $0.identity.founders == founders && $0.identity.site != own.site })
    {
      return
        "\(other.address) has the site '\(other.identity.site)', and \(own.address) has '\(own.site)'. A cluster starts with one "
        + "site: list only its nodes in --peers, and start those of a standby with --join"
    }
    guard survivors.isEmpty else {
      return
        "a cluster already has data on \(TextFormatting.list(survivors)), so this empty node bootstraps no other. "
        + "To join that cluster, restart this node with one of those addresses in --peers. "
        + "If it has lost its majority for good, see raftnode recover --help. "
        + "To bootstrap a separate cluster, restart the empty nodes with another --cluster-name"
    }
    guard !isExtra else {
      return
        "with --elastic, only the nodes in --peers bootstrap a cluster, and \(own.address) is not among them"
    }
    guard !isFresh, let former, let cluster = former.ids.first else { return nil }
    let missing = missing
    guard !missing.isEmpty else { return nil }
    let foreignNodes = missing.filter { address in peers.contains { $0.address == address } }
    let reasons = foreignNodes.map {
      "\($0) is running, but remembers a different cluster or different members. "
    }
    return
      "cluster \(cluster) had its data in memory, and this node has lost it. It joins again if other members still run. "
      + "If none does, start all of them: they bootstrap a new cluster once \(missing.joined(separator: ", ")) "
      + "\(missing.count == 1 ? "is" : "are") running. "
      + reasons.joined()
      + "If a member is gone for good, remove the files members-of-* in --volume of the others, and start them again"
  }
}

/// An initial member's message to the other initial members about the new cluster.
struct BootstrapPeerMessage: ByteCodable, Hashable {
  var cluster: ClusterID
  /// The configuration that every initial member's log starts with.
  var configuration: Configuration
  /// The term in which they start; nil for the term of that entry.
  var term: Term?

  init(cluster: ClusterID, configuration: Configuration) {
    self.cluster = cluster
    self.configuration = configuration
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(cluster.rawValue)
    configuration.encode(into: &writer)
    if let term { writer.write(term.rawValue) }
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    cluster = ClusterID(try reader.readUInt64())
    configuration = try Configuration(from: &reader)
    guard cluster.rawValue != 0 else { throw MalformedBytes("cluster id 0 is reserved", offset: 0) }
    guard reader.remaining > 0 else { return }
    let number = try reader.readUInt64()
    guard (1...FirstTermAfterRecovery.highest).contains(number) else {
      throw MalformedBytes("the first term, \(number), is implausible", offset: reader.offset)
    }
    term = Term(number)
  }

  /// Lets the terms of an in-memory cluster follow the calendar. They are fencing tokens, and would otherwise start over whenever all
  /// members have stopped.
  ///
  /// One node decides for all. Otherwise, members whose clocks differ by hours would take each other's terms for implausible.
  mutating func dateTermsIfInMemory(at wallMilliseconds: UInt64) {
    let passed = Revision.milliseconds(until: wallMilliseconds)
    guard passed > 0, configuration.members.allSatisfy({ $0.store == .memory }) else { return }
    (cluster, term) = (cluster.markedAsDated, Term(passed))
  }
}
