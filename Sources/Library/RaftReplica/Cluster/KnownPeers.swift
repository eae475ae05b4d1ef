import RaftCore
import RaftTransport

/// A node's knowledge of the nodes around it.
struct KnownPeers: Sendable {
  /// Nodes that this one has dialed and is connected to, by address.
  private(set) var linked: [RemotePeer] = []
  /// Nodes that have dialed this one and are still connected.
  private(set) var callers: [RemotePeer] = []
  /// Joining nodes that have sent this node a request.
  var joiningNodes = JoiningNodes()
  /// The survivors that this empty node may forget.
  var briefCalls = BriefCalls()
  /// Learners that are asking this node for their vote.
  var learners = HealthyLearners()
  /// The addresses at which new nodes may join.
  var permissions = JoinPermissions()
  /// The initial members that join after the cluster's start, as around a restored node, until they have joined.
  var expected: [String] = []
  /// The members that `recover` has left out, until they have joined again.
  var missed: [String] = []
  /// The refusals of this node while it is empty, and later, those of the nodes with a permission.
  var refusals = RefusedHandshakes()
  /// The cluster that has just refused this node's request to join.
  var refusingCluster: ClusterID?
  /// The reported address of the leader, while this node isn't in a cluster.
  var leaderAddress: String?
  /// Other possible addresses of members, recorded before the last stop.
  var remembered: [String] = []
  /// Addresses of former members to notify of their removal, each with an expiry time in milliseconds.
  var leaving: [(address: String, until: UInt64)] = []
  /// Members that were heard from at an address other than the configured one, each with an expiry time in
  /// milliseconds.
  private(set) var moved: [(node: NodeID, address: String, until: UInt64)] = []
  /// The peers that the node was started with.
  var given: [String] = []
  /// The further members that it was told to join.
  var joinAddresses: [String] = []
  /// The addresses at which a second cluster may run; see ClusterMembership+Probing.swift.
  var probed: [String] = []
  /// The peers of the options for which no attempt to dial has ended yet.
  var undialed: [String] = []
  /// The last time at which this node, as leader, missed the majority of each standby, in milliseconds.
  var absentSites: [(name: String, at: UInt64)] = []
  /// The members with another history. Only an operator may remove them.
  var rivals: [NodeID] = []
  /// Whether the configuration has a different address for this node.
  var isMoving = false
  /// Whether there was no known leader at the last check.
  var isLost = true
  /// The last time at which this node led, or had a link to its leader, in milliseconds.
  var leaderReachedAt: UInt64 = 0
  /// Whether this node has stopped serving, because another cluster has a member at its address.
  var isClaimed = false
  /// Whether this node is asking for its vote.
  var isJoining = false
  /// The index of a configuration without this node, of which it knows only from a notice.
  var removedAt: LogIndex?
  /// The number of join requests sent.
  var attempts = 0
  /// The last configuration that was handled.
  var seen: Configuration?
  /// Whether the node has been a member, according to the configurations so far.
  var wasMember = false
  /// The reason in the last response to a join request.
  var joinObstacle: String?
  /// Members that an operator is replacing with the node at an address, each with an expiry time in
  /// milliseconds.
  private var replacements: [(member: Member, address: String, until: UInt64)] = []
  /// The last messages of nodes that have stopped, with their arrival times in milliseconds.
  private var words: [(node: NodeID, words: ShutdownNotice, at: UInt64)] = []
  /// Whether the member file needs an update.
  var isNoteDue = false
  /// Addresses at which a node of another cluster was found.
  private(set) var elsewhere: [String] = []
  /// Whether the node was a member and no longer is.
  var isGone = false

  /// The interval between join requests, in milliseconds.
  static let askMilliseconds: UInt64 = 200
  /// The time for which former members are still dialed, in milliseconds.
  static let farewellMilliseconds: UInt64 = 5_000

  /// The time for which a node keeps trying an address at which a member was heard from, in milliseconds.
  static let movedMilliseconds: UInt64 = 10_000
  /// The maximum number of former members and other addresses to try at a time. Without a limit, strangers
  /// could make a node dial endlessly.
  static let triedMax = 64

  /// The time for which an operator's request to replace a member is valid, in milliseconds. The command
  /// repeats the request until it succeeds, so an abandoned one leaves nothing behind.
  static let replacementMilliseconds: UInt64 = 10_000

  /// Records a node that has dialed this one. Beyond the limit, the oldest one without a cluster is removed,
  /// so that strangers can't displace members, which need responses.
  mutating func called(_ peer: RemotePeer) {
    callers.removeAll { $0.node == peer.node }
    if callers.count >= Self.triedMax { callers.remove(at: callers.firstIndex { $0.cluster == nil } ?? 0) }
    callers.append(peer)
  }

  /// Removes a node that had dialed this one and is no longer connected.
  mutating func hungUp(_ node: NodeID) { callers.removeAll { $0.node == node } }

  /// Removes all nodes that have dialed this one.
  mutating func forgetCallers() { callers = [] }

  /// Records that a member is, or was, at this address.
  mutating func heard(_ node: NodeID, at address: String, now: UInt64) {
    moved.removeAll { $0.node == node || $0.until <= now }
    guard moved.count < Self.triedMax else { return }
    moved.append((node, address, now + Self.movedMilliseconds))
  }

  /// Forgets the reported address of a node, which can't be right.
  mutating func forgetMove(of node: NodeID) { moved.removeAll { $0.node == node } }

  /// Returns the addresses, besides those in the configuration, at which members may be.
  mutating func movedAddresses(now: UInt64) -> [String] {
    moved.removeAll { $0.until <= now }
    return moved.map(\.address)
  }

  /// Records a former member that must be notified of its removal.
  mutating func dismiss(_ address: String, now: UInt64) {
    leaving.removeAll { $0.address == address || $0.until <= now }
    guard leaving.count < Self.triedMax else { return }
    leaving.append((address, now + Self.farewellMilliseconds))
  }

  /// Records an operator's request to replace a member with the node at an address.
  mutating func replace(_ member: Member, at address: String, now: UInt64) {
    replacements.removeAll { $0.member.id == member.id || $0.until <= now }
    guard replacements.count < Self.triedMax else { return }
    replacements.append((member, address, now + Self.replacementMilliseconds))
  }

  /// Returns the members that are being replaced with the node at `address`.
  mutating func replaced(at address: String, now: UInt64) -> [NodeID] {
    replacements.removeAll { $0.until <= now }
    return replacements.filter { $0.address == address }.map(\.member.id)
  }

  /// Returns the member at `address` that is being replaced with a new node at the same address.
  mutating func replacedInPlace(at address: String, now: UInt64) -> NodeID? {
    replacements.removeAll { $0.until <= now }
    return replacements.first { $0.address == address && $0.member.address == address }?.member.id
  }

  /// Records the last message of a member that is stopping.
  mutating func stops(_ node: NodeID, _ lastWords: ShutdownNotice, now: UInt64) {
    words.removeAll { $0.node == node }
    if words.count >= Self.triedMax { words.removeFirst() }
    words.append((node, lastWords, now))
  }

  /// Returns the last message of a node that has stopped, unless it was met again since.
  func lastWords(of node: NodeID, now: UInt64) -> NodeStatus.LastWords? {
    guard let (_, words, at) = words.first(where: { $0.node == node }) else { return nil }
    var lastWords = NodeStatus.LastWords()
    lastWords.isFailure = words.isFailure
    lastWords.reason = words.reason
    lastWords.ageMilliseconds = now - min(now, at)
    return lastWords
  }

  /// Records that the node at this address belongs to another cluster.
  mutating func isElsewhere(_ address: String) {
    if !elsewhere.contains(address), elsewhere.count < Self.triedMax { elsewhere.append(address) }
  }

  /// Resets everything but the known addresses, because the node has no cluster again.
  mutating func beginAgain() {
    let addresses = (given, joinAddresses, remembered)
    self = KnownPeers()
    (given, joinAddresses, remembered) = addresses
  }

  /// Whether a memory node that was just at its address is gone, because another node or a node of another
  /// cluster answers there.
  func isReplaced(_ member: Member) -> Bool {
    guard member.store == .memory else { return false }
    return elsewhere.contains(member.address)
      || linked.contains { $0.address == member.address && $0.node != member.id }
  }

  mutating func up(_ peer: RemotePeer) {
    down(peer.address)
    elsewhere.removeAll { $0 == peer.address }
    refusals.forget(peer.address)
    words.removeAll { $0.node == peer.node }
    let place = linked.firstIndex { $0.address > peer.address } ?? linked.count
    linked.insert(peer, at: place)
  }

  mutating func down(_ address: String) { linked.removeAll { $0.address == address } }

  /// Returns whether a node that this one has dialed has the store `log`.
  func hasLogStore(_ node: NodeID) -> Bool { linked.contains { $0.node == node && $0.identity.isLogStore } }

  /// Whether the node that answers at the member's address is the member.
  func isProven(_ member: Member) -> Bool {
    linked.contains { $0.address == member.address && $0.node == member.id }
  }
}
