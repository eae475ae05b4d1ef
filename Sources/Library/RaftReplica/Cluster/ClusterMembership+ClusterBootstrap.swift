import RaftCore
import RaftStore
import RaftTransport

// The steps by which a node without a cluster becomes a member of one. This code carries out the decisions of
// ``ClusterBootstrap``.

extension ClusterMembership {
  /// Starts looking for the other nodes.
  package mutating func start() {
    let wait = options.automation.bootstrapMilliseconds
    if founding != nil, wait > 0 { bootstrapAt = now + wait }
    around.leaderReachedAt = now
    refreshPeers()
    proceedWithBootstrap()
  }

  mutating func proceedWithBootstrap() {
    guard let founding, beginning == nil else { return }
    if founding.isSuperseded { renounce(founding) }
    switch founding.decide() {
    case .wait(let addresses):
      let obstacle = founding.obstacle
      if addresses != lastWaiting, !addresses.isEmpty {
        report(obstacle.map { .joinWaits(reason: $0) } ?? .waiting(for: addresses))
      }
      lastWaiting = addresses
      around.joinObstacle = obstacle
    case .join(let members):
      if nextAsk == nil {
        if !members.isEmpty { report(.joining(through: members.map(\.address))) }
        askToJoin()
      }
    case .found where options.defersBootstrap && !isBootstrapResumed: break
    case .found where bootstrapAt != nil: break
    case .found(let members):
      do {
        let configuration = try Configuration(
          members: members, voters: members.map(\.id),
          leaseTimeoutTicks: options.foundsWithLeaseReads
            ? UInt32(clamping: options.raft.electionTimeoutTicksMin) : nil,
          level: founding.level(reading: identity.level))
        let version = founding.version(running: identity.machineVersion)
        var founded = BootstrapPeerMessage(
          cluster: drawCluster(), configuration: configuration.raisingMachineVersion(to: version))
        founded.dateTermsIfInMemory(at: wallMilliseconds)
        begin(founded)
      } catch {
        report(.violation(from: "the listed peers", reason: error.description))
      }
    }
  }

  /// Whether only ``ReplicaOptions/defersBootstrap`` keeps this node from bootstrapping a cluster.
  var isBootstrapDeferred: Bool {
    guard beginning == nil, bootstrapAt == nil, case .found? = founding?.decide() else { return false }
    return true
  }

  mutating func resumeBootstrap() {
    isBootstrapResumed = true
    proceedWithBootstrap()
  }

  /// Withdraws this node's offer to bootstrap. Otherwise, an initial member that the survivors haven't reached would
  /// bootstrap a cluster with it.
  private mutating func renounce(_ founding: ClusterBootstrap) {
    guard !identity.founders.isEmpty else { return }
    identify(as: identity.node, in: nil, founding)
    if let obstacle = founding.obstacle { report(.joinRefused(reason: obstacle)) }
  }

  /// Handles a caller's notice that its cluster lacks no member at this address, and renews the offer to bootstrap.
  mutating func receiveDisclaimer(from node: NodeID) {
    guard beginning == nil, let caller = around.callers.first(where: { $0.node == node }) else { return }
    founding?.dismiss(caller.identity)
    renewOffer()
  }

  mutating func forgetBriefCallers() {
    let addresses = around.briefCalls.takeOverdue(now: now, connected: around.callers.map(\.node))
    guard beginning == nil, !addresses.isEmpty else { return }
    for address in addresses { founding?.forgetSurvivor(at: address) }
    renewOffer()
  }

  private mutating func renewOffer() {
    if let founding, identity.founders.isEmpty, !founding.announced.isEmpty {
      identify(as: identity.node, in: nil, founding)
    }
    proceedWithBootstrap()
  }

  /// Becomes an initial member.
  private mutating func begin(_ founded: BootstrapPeerMessage) {
    guard founding != nil, beginning == nil else { return }
    self.founded = founded
    bootstrappedMembers = founded.configuration.members.map(\.address)
    var state = RecoveredState<Bytes>.founding(founded.configuration)
    if let term = founded.term { state.hardState = HardState(term: term, votedFor: nil) }
    enter(founded.cluster, founded.configuration, state, isJoining: false)
  }

  /// Becomes a member of a cluster, once that is durable.
  mutating func enter(
    _ cluster: ClusterID, _ configuration: Configuration, _ state: RecoveredState<Bytes>, isJoining: Bool
  ) {
    guard let founding, beginning == nil else { return }
    let known = NodeIdentity(node: identity.node, cluster: cluster, address: address, isJoining: isJoining)
    beginning = InitialIdentityAndLog(identity: known, state: state)
    // If the bootstrap is interrupted, it starts over, no matter which nodes have learned of it. The node's
    // earlier memberships therefore still count.
    let former = isJoining ? [] : founding.former?.ids ?? []
    remember(
      FormerClusters(
        ids: Array(([cluster] + former).prefix(FormerClusters.idsMax)),
        members: configuration.members.map(\.address)),
      isFresh: !isJoining && founding.isFresh)
    proceedToEnter()
  }

  /// Becomes a member as soon as the member file records where the others are.
  mutating func proceedToEnter() {
    guard let beginning, !beginning.isBegun, file?.writes ?? 0 == 0 else { return }
    self.beginning?.isBegun = true
    act(.enter(beginning))
  }

  /// Completes the entry into the cluster, now that it is durable.
  package mutating func entered() {
    guard let beginning else { return }
    // If an in-memory cluster was lost, its standbys are among the founders, but join afterwards.
    if !around.isJoining, let founding, !founding.isFresh { around.expected = founding.founders }
    (founding, self.beginning) = (nil, nil)
    let cluster = beginning.identity.cluster
    let members = standing?.configuration.members.map(\.address) ?? []
    if let cluster {
      report(
        around.isJoining
          ? .joined(cluster: cluster, members: members) : .founded(cluster: cluster, members: members))
    }
    identify(as: identity.node, in: cluster, nil)
    around.forgetCallers()
    around.refusals = RefusedHandshakes()
    if !around.isJoining { nextAsk = nil }
    notice()
  }

  private mutating func identify(as node: NodeID, in cluster: ClusterID?, _ founding: ClusterBootstrap?) {
    let before = identity
    identity = LocalIdentity(
      node: node, boot: identity.boot, cluster: cluster, address: address,
      founders: founding?.announced ?? [],
      store: identity.store, former: founding?.former, level: identity.level)
    options.describe(&identity)
    identity.setContacts(founding?.contacts ?? [])
    // The transport drops the links of the former identity without a report.
    if identity != before { for caller in around.callers { hungUp(caller.node) } }
    act(.identify(identity))
  }

  /// Notifies a new node that it is an initial member of this cluster, if it is.
  mutating func tellBootstrapped(_ peer: RemotePeer) {
    guard let founded, peer.cluster == nil, founded.configuration.member(peer.node) != nil else { return }
    send(founded, .founded, to: peer.node)
  }

  mutating func receiveBootstrapped(_ frame: Frame) throws(MalformedBytes) {
    guard let founding else { return }
    let founded = try BootstrapPeerMessage(decoding: frame.body)
    // Counter-example to always requiring the same addresses: A bootstraps a cluster with B, which crashes before it
    // has stored that. B restarts with C as a further peer, and refuses forever, while A waits for its vote.
    let isFromMember = around.linked.contains {
      $0.node == frame.header.sender && $0.cluster == founded.cluster
    }
    guard founded.configuration.member(identity.node) == founding.own,
      isFromMember || founded.configuration.members.map(\.address).sorted() == founding.initialMembers
    else { return reportViolation(frame, "a bootstrap message for a cluster that doesn't include this node") }
    begin(founded)
  }

  /// Returns this node to its initial state if its cluster can never start. Returns whether it did so.
  ///
  /// Counter-example to staying: A bootstraps a cluster of two and notifies B, but is killed before it
  /// receives B's vote. After a restart, A is a different node. It asks B to let it join, while B waits
  /// forever for the vote of the former A.
  ///
  /// This is safe. The node holds nothing but the entry that all initial members hold, and returns under another ID.
  @discardableResult
  mutating func reconsiderBootstrap() -> Bool {
    guard identity.store == .memory, let founded, !isStopping, departure == nil, standing?.isNew == true
    else {
      return false
    }
    let members = founded.configuration.members
    let left = members.count { !around.isReplaced($0) }
    guard 2 * left <= members.count else { return false }
    report(.foundingFailed(cluster: founded.cluster))
    self.founded = nil
    act(.beginAgain)
    return true
  }

  /// Restarts as an empty node with the ID `node`.
  package mutating func beginAgain(as node: NodeID) {
    lastWaiting = nil
    bootstrappedMembers = []
    around.beginAgain()
    founding = ClusterBootstrap(
      own: options.member(node, at: address, .memory), peers: around.given, note: file?.note,
      mustJoin: options.refusesBootstrap, joining: options.joinEndpoints)
    identify(as: node, in: nil, founding)
    refreshPeers()
    proceedWithBootstrap()
  }
}
