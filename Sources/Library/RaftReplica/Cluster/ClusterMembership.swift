import RaftCore
import RaftStore
import RaftTransport

/// The membership of the cluster and its changes, as a value. It covers bootstrapping, joining, moving,
/// leaving, and replacing.
///
/// Its inputs are the time, messages, connections, and the state of the log. Its outputs are ``Action``s,
/// which the shell carries out in order. `ReplicaHost` does so with sockets and files, and the simulation
/// with its own versions. The value reads no clock. Its only random number, the ID of a new cluster, comes
/// from the seed.
package struct ClusterMembership: Sendable {
  /// An action for the shell to carry out.
  package enum Action: Sendable {
    /// Connect to the nodes at these addresses, and to no others.
    case connect([String])
    /// Send a frame to a node, if it is connected.
    case send(Bytes, to: NodeID)
    /// Send this identity to all nodes in handshakes from now on.
    case identify(LocalIdentity)
    /// Write this to the member file, then call ``didWrite(isFailure:)``.
    case write(MemoryNodeSavedMembership?)
    /// Become a member. Store this, start the driver, and call ``entered()``.
    case enter(InitialIdentityAndLog)
    /// Store that this node no longer asks for its vote, or its part in a failover.
    case settle(NodeIdentity)
    /// Forget everything except the member file, and call ``beginAgain(as:)``.
    case beginAgain
    /// Ask the driver for a configuration change, and call ``proposed(_:refusal:)``.
    case propose(Proposal)
    /// Stop the node because it has left or can't leave.
    case stop
    /// Report the event to the user.
    case report(ReplicaEvent)
  }

  /// A change for the leader to make.
  package struct Proposal: Sendable {
    /// The purpose of the change.
    enum Purpose {
      /// Adds a new node, which is waiting for a response.
      case admission(NodeID)
      case promotion
      case departure
      /// Reports these events if the change is started.
      case news([ReplicaEvent])
    }

    package let changes: [ConfigurationChange]
    let purpose: Purpose
  }

  /// The initial state of a node in a cluster, which must be durable before the node takes part.
  package struct InitialIdentityAndLog: Sendable {
    package let identity: NodeIdentity
    /// The initial state of its log.
    package let state: RecoveredState<Bytes>
    /// Whether the shell has received the action to store this.
    var isBegun = false

    /// Stores the initial state. The identity comes first because a cluster without a log is equivalent to no
    /// cluster, while a log without a cluster can't be trusted.
    package func store(in store: inout some LogStore) throws(StoreError) {
      try store.setIdentity(identity)
      try store.found(state)
    }
  }

  /// The known state of the member file.
  package struct MemberFileState: Sendable {
    /// The content, or what is being written; nil if it names no other member.
    var note: MemoryNodeSavedMembership?
    /// Whether the file exists but is damaged. The node may then have been in a cluster, but can't tell which
    /// one.
    package let isDamaged: Bool
    /// The number of unfinished writes.
    var writes = 0
    var hasFailed = false

    /// Whether the file may be older than ``note``.
    var isBehind: Bool { writes > 0 || hasFailed }

    package init(note: MemoryNodeSavedMembership?, isDamaged: Bool) {
      self.note = note
      self.isDamaged = isDamaged
    }
  }

  let options: ReplicaOptions
  private var random: RandomSource
  /// The identity that this node presents to others.
  package internal(set) var identity: LocalIdentity
  /// The nodes around this one.
  var around = KnownPeers()
  /// The member file; nil if the node has none because its log is durable.
  var file: MemberFileState?

  // A node goes through these in order. It has no cluster, then enters one, then is a member.
  var founding: ClusterBootstrap?
  var beginning: InitialIdentityAndLog?
  var standing: MembershipInputs?
  /// The leader's view of the other members.
  var peers: [PeerStatus] = []

  /// The cluster as it was bootstrapped, for initial members that haven't learned of it.
  var founded: BootstrapPeerMessage?
  /// Whether the program has ended the wait of ``ReplicaOptions/defersBootstrap``.
  var isBootstrapResumed = false
  /// The addresses of the voters before `recover`, if the log still has them; otherwise, those that the node was started with.
  var formerVoters: [String] = []
  /// The state of this node's departure; nil if it isn't leaving.
  var departure: LeaveState?
  /// Whether the node's links need a key or certificates.
  var hasKey = false
  /// Whether the node is being stopped.
  package var isStopping = false
  /// The addresses in the last report about missing initial members.
  var lastWaiting: [String]?

  /// The addresses of all initial members, if this node has bootstrapped its cluster with them since its start.
  var bootstrappedMembers: [String] = []

  /// The current time in milliseconds.
  private(set) var now: UInt64 = 0
  /// The time since 1970 in milliseconds; 0 if the shell has no calendar.
  var wallMilliseconds: UInt64 = 0
  /// The time at which the node next asks to join; nil if it isn't asking.
  var nextAsk: UInt64?
  /// The time before which the node doesn't bootstrap a cluster; nil once it has passed.
  var bootstrapAt: UInt64?
  /// The times of the next checks for members that have moved and members that are gone.
  private var (nextMove, nextAbsence): (UInt64, UInt64) = (0, 0)
  private var actions: [Action] = []

  /// Creates the state of a node that is starting.
  ///
  /// - Parameters:
  ///   - known: The node's identity from its store.
  ///   - isMember: Whether the store holds a log. If so, call ``resumed(from:)`` next.
  ///   - peers: The addresses that the node was started with.
  ///   - file: The content of the member file; nil if the node has none. A durable node only follows that of its predecessor.
  ///   - seed: The seed for the ID of a cluster that the node bootstraps.
  package init(
    _ known: NodeIdentity, boot: UInt64, store: StoreKind, isMember: Bool, peers: [String],
    file: MemberFileState?,
    options: ReplicaOptions, seed: UInt64
  ) {
    self.options = options
    self.file = store == .memory ? file : nil
    random = RandomSource(seed: seed)
    if !isMember {
      founding = ClusterBootstrap(
        own: options.member(known.node, at: known.address, store), peers: peers, note: file?.note,
        mustJoin: file?.isDamaged == true || options.refusesBootstrap, joining: options.joinEndpoints,
        automation: options.automation)
    }
    identity = LocalIdentity(
      node: known.node, boot: boot, cluster: isMember ? known.cluster : nil, address: known.address,
      founders: founding?.announced ?? [], store: store, former: founding?.former,
      level: options.announcedLevel
    )
    options.describe(&identity)
    identity.fork = isMember ? known.fork : nil
    around.remembered = file?.note?.former.members ?? []
    around.given = peers.filter { $0 != known.address }
    (around.probed, around.undialed) = (around.given, around.given)
    around.joinAddresses = options.joinEndpoints.filter { $0 != known.address }
    formerVoters = around.given + [known.address]
    around.isJoining = isMember && known.isJoining
    identity.setContacts(founding?.contacts ?? [])
  }

  // MARK: - State

  var address: String { identity.address }
  /// The addresses of the nodes that bootstrap a cluster with this one; empty if it is already in a cluster.
  var founders: [String] { founding?.founders ?? [] }
  /// The initial members that this node is waiting for; nil if it isn't waiting.
  var awaited: [String]? {
    if let founding, founding.isSuperseded { return founding.survivors }
    guard case .wait(let addresses)? = founding?.decide() else { return nil }
    return addresses
  }
  /// The reason why the node isn't a member yet.
  package var joinObstacle: String? {
    if founding != nil, around.linked.allSatisfy({ $0.cluster == nil }),
      let refusal = around.refusals.current(now: now).first
    {
      return refusal.reason
    }
    if let founding, founding.isSuperseded, around.joinObstacle == JoinReply.noLeader {
      return founding.obstacle
    }
    return standing == nil || around.isJoining ? around.joinObstacle : nil
  }
  /// Whether the node isn't in a cluster, is asking for its vote, or is getting its first data as a standby.
  package var isJoining: Bool { founding != nil || around.isJoining }
  var isOnlyMember: Bool { standing?.configuration.members.map(\.id) == [identity.node] }
  /// Whether the node was a member and no longer is.
  package var isGone: Bool { around.isGone }

  // MARK: - The time and the log

  /// Updates the time and the state of the log. Call this before every other input.
  ///
  /// - Parameters:
  ///   - standing: The driver's state; nil if there is no driver.
  ///   - peers: The driver's view of the other members, if it leads.
  package mutating func advance(to now: UInt64, _ standing: MembershipInputs?, peers: [PeerStatus] = []) {
    self.now = now
    self.peers = peers
    if reachesLeader { around.leaderReachedAt = now }
    if standing != self.standing {
      self.standing = standing
      notice()
    }
    if let bootstrapAt, bootstrapAt <= now {
      self.bootstrapAt = nil
      proceedWithBootstrap()
    }
    if let due = around.briefCalls.nextDeadline, due <= now { forgetBriefCallers() }
    if let nextAsk, nextAsk <= now { askToJoin() }
    if let endOfDialing, endOfDialing <= now { refreshPeers() }
    if let departure, departure.nextAsk <= now { askToLeave() }
    if isMoveDue, nextMove <= now {
      nextMove = now + KnownPeers.askMilliseconds
      updateMoved()
      if let learner = displacedLearner { propose([.remove(learner.id)], for: .news([])) }
    }
    if isWatching, nextAbsence <= now {
      nextAbsence = now + 1_000
      removeAbsent()
    }
  }

  /// The time at which this node next stops dialing an address that is no member's. Another cluster may soon use it.
  private var endOfDialing: UInt64? {
    (around.leaving.map(\.until) + around.joiningNodes.all.map(\.expiresAt)).min()
  }

  private var isMoveDue: Bool {
    standing?.isLeader == true
      && (around.isMoving || around.moved.contains { $0.until > now } || hasRecordableMove
        || hasUnrecordedSite || displacedLearner != nil)
  }
  private var isWatching: Bool {
    (options.removeAbsentMilliseconds != nil || options.automation.isElastic) && standing != nil
  }

  /// The latest time at which the shell must call ``advance(to:_:peers:)`` again; nil if it doesn't have to.
  package var nextDeadline: UInt64? {
    let looks = [isMoveDue ? nextMove : nil, isWatching ? nextAbsence : nil, around.briefCalls.nextDeadline]
    return ([nextAsk, departure?.nextAsk, bootstrapAt, endOfDialing] + looks).compactMap { $0 }.min()
  }

  /// Handles a new configuration in the log or a change of leader.
  mutating func notice() {
    guard founding == nil, let standing else { return }
    for peer in around.linked { disclaim(peer) }
    let configuration = standing.configuration
    if configuration != around.seen {
      let gone = (around.seen?.members ?? []).filter { configuration.member($0.id) == nil }
      // The other side of a split gets no farewell, and no answer to a recent request to join. It refuses each call, so
      // nothing would ever end the dialing.
      let hasSplit =
        configuration.sites.split?.isCommitted == true && around.seen?.sites.split?.isCommitted != true
      if hasSplit {
        around.joiningNodes = JoiningNodes()
      } else {
        around.leaving += gone.map { ($0.address, now + KnownPeers.farewellMilliseconds) }
      }
      endPermissions(of: gone)
      around.seen = configuration
      stopLooking(for: configuration.members.map(\.address))
      around.isMoving = configuration.member(identity.node).map { $0.address != address } ?? false
      refreshPeers()
      report(.configurationChanged(configuration))
      around.isNoteDue = file != nil
    }
    if around.isNoteDue { noteMembers() }
    noticeLeader()
    let isMember = configuration.member(identity.node) != nil
    if isMember { around.wasMember = true }
    guard standing.isCommitted else { return }
    // A node that was removed in its absence still has a vote in its own log.
    let isCurrent = around.removedAt.map { $0 < standing.newest.index } ?? true
    // The configuration at index 0 came with the admission, so it doesn't show that the node has any data.
    // A switch or a failover may even have given it a vote by then.
    let hasData = standing.newest.index > .zero
    let isStandby = configuration.standbys.contains(identity.node) && hasData
    if around.isJoining, isCurrent, isStandby || hasData && configuration.voters.contains(identity.node) {
      endJoining()
    }
    if rejoins {
      if !configuration.isVoter(identity.node), !isStandby { rejoin() }
    } else if around.wasMember, !isMember, !around.isJoining {
      didLeave()
    }
  }

  /// Resumes as a member after a restart.
  ///
  /// - Parameter recovered: The state recovered from the store. If some initial members haven't learned of their
  ///   cluster, only nodes that still hold the entry that all logs start with can notify them.
  package mutating func resumed(from recovered: RecoveredState<Bytes>) {
    if let first = recovered.entries.first, first.id.index == LogIndex(1),
      case .configuration(let configuration) = first.content, let cluster = identity.cluster
    {
      founded = BootstrapPeerMessage(cluster: cluster, configuration: configuration)
    }
    probeFormerMembers(in: recovered)
    expectPeers()
    // It remains to be seen whether the node is still a member.
    around.wasMember = true
    notice()
    if around.isJoining { askToJoin() }
  }

  /// Takes a part in a failover, in this cluster or in the fork's child.
  mutating func take(_ fork: ForkStanding, in cluster: ClusterID) {
    let stored = storedIdentity
    if cluster != identity.cluster {
      (founded, bootstrappedMembers, around.isNoteDue) = (nil, [], file != nil)
    }
    (identity.cluster, identity.fork) = (cluster, fork)
    if storedIdentity != stored { act(.settle(storedIdentity)) }
    act(.identify(identity))
  }

  var storedIdentity: NodeIdentity {
    var stored = NodeIdentity(
      node: identity.node, cluster: identity.cluster, address: address, isJoining: around.isJoining)
    stored.fork = identity.fork
    // An invitation ends with its request, and so with the process.
    if stored.fork?.phase == .inviting { stored.fork?.phase = .sealed }
    return stored
  }

  // MARK: - The member file

  /// Records where to look for the cluster after a restart. While a change isn't committed, these are the
  /// members before and after it.
  ///
  /// The record from the bootstrap stays until the cluster has committed something, because the bootstrap may
  /// have to be repeated until then. A configuration without this node isn't recorded. Counter-example: a
  /// joining node applies the log from the beginning, where it finds the members of long ago.
  mutating func noteMembers() {
    guard let standing, let cluster = identity.cluster, around.isJoining || standing.hasServed,
      standing.configuration.member(identity.node) != nil
    else { return }
    around.isNoteDue = !standing.isCommitted || !standing.isHeldByAll
    let now = standing.configuration.members.map(\.address)
    let before = standing.committed?.configuration.members.map(\.address) ?? []
    let both = now + before.filter { !now.contains($0) }
    // In a full cluster, a member that moves adds one more address.
    let members = both.count > Configuration.memberLimit ? now : both
    let former = FormerClusters(ids: [cluster], members: members)
    // Until every member has a file that names this cluster, each also keeps its record of earlier ones.
    // Counter-example: C crashes before it has written anything, A and B serve requests without it, and all
    // three restart. A and B look for a cluster that C has never heard of, and wait forever.
    guard !standing.isHeldByAll, let note = file?.note, note.former.members == former.members else {
      return remember(former, isFresh: false)
    }
    let ids = [cluster] + note.former.ids.filter { $0 != cluster }
    remember(
      FormerClusters(ids: Array(ids.prefix(FormerClusters.idsMax)), members: members), isFresh: note.isFresh)
  }

  /// Records the members of a cluster if the node has a member file and they aren't in it yet.
  mutating func remember(_ former: FormerClusters, isFresh: Bool) {
    let note = MemoryNodeSavedMembership(former, isFresh: isFresh)
    guard let file, file.note != note || file.hasFailed else { return }
    self.file?.note = note
    self.file?.hasFailed = false
    self.file?.writes += 1
    act(.write(note))
  }

  /// Handles the end of a write to the member file.
  package mutating func didWrite(isFailure: Bool) {
    file?.writes -= 1
    file?.hasFailed = isFailure
    proceedToEnter()
  }

  // MARK: - Outputs

  mutating func act(_ action: Action) { actions.append(action) }

  mutating func report(_ event: ReplicaEvent) { actions.append(.report(event)) }

  mutating func reportViolation(_ frame: Frame, _ reason: String) {
    report(.violation(from: frame.header.sender.description, reason: reason))
  }

  mutating func propose(_ changes: [ConfigurationChange], for purpose: Proposal.Purpose) {
    act(.propose(Proposal(changes: changes, purpose: purpose)))
  }

  mutating func send(_ body: some ByteCodable, _ kind: FrameKind, to node: NodeID) {
    var writer = ByteWriter()
    let header = FrameHeader(
      kind: kind, trafficClass: .consensus, target: node, sender: identity.node, boot: identity.boot)
    writer.writeFrame(header) { body.encode(into: &$0) }
    act(.send(writer.bytes, to: node))
  }

  mutating func drawCluster() -> ClusterID { ClusterID(max(random.next(), 1)) }

  /// Removes and returns the pending actions.
  package mutating func takeActions() -> [Action] {
    guard !actions.isEmpty else { return [] }
    defer { actions = [] }
    return actions
  }

  /// Handles the result of a proposed change. If the change was rejected, it is up to the requester to ask
  /// again.
  package mutating func proposed(_ proposal: Proposal, refusal: ConfigurationChangeError?) {
    switch proposal.purpose {
    case .admission(let node):
      var reason = refusal?.description ?? "the leader is adding this node"
      if case .changeUnderWay = refusal, standing?.isCommitted == true,
        standing?.configuration.isJoint == false
      {
        reason = "a majority of its site must catch up first; if members of that site are lost, remove them"
      }
      send(JoinReply.wait(reason: reason), .joinReply, to: node)
    case .departure: if let refusal { departure?.obstacle = refusal.description }
    case .news(let events): if refusal == nil { for event in events { report(event) } }
    case .promotion: break
    }
  }
}

extension ReplicaOptions {
  /// ``joinAddresses`` as nodes write them.
  var joinEndpoints: [String] { joinAddresses.compactMap { try? Endpoint($0).description } }

  /// Returns the entry that a node with these options asks for.
  func member(_ id: NodeID, at address: String, _ store: StoreKind) -> Member {
    var member = Member(id: id, address: address, store: store)
    member.site = site
    return member
  }

  /// Adds what a node with these options tells its peers.
  func describe(_ identity: inout LocalIdentity) {
    (identity.machineVersion, identity.peerLevelMin) = (announcedVersion, FeatureLevel.lowestServed)
    identity.machineOutline = machineOutline
    identity.commandSchema = commandSchema
    (identity.clusterName, identity.isLogStore) = (clusterName, isLogStore)
    identity.clientAddress = clientAddress
    identity.listeners = ListenerAddresses(of: transport.listeners)
    (identity.site, identity.onlyJoins) = (site, !joinAddresses.isEmpty)
  }
}
