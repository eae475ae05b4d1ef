import RaftCore
import RaftTransport

/// The connections to peers and the latest beat from each, ordered by peer.
///
/// An open connection proves little. The operating system keeps it open and acknowledges incoming data even
/// while the process is suspended. Nodes therefore send each other a beat several times a second, and a peer
/// without beats counts as silent. Earlier versions don't send beats, so for them only the connection counts.
struct LinkTable: Sendable {
  private struct Link: Sendable {
    let peer: NodeID
    var consensus = false
    var bulk = false
    var downSince: Ticks?
    /// The time of the last beat, or of a later reconnection; nil if no beat has arrived since the connection
    /// broke.
    var lastBeat: Ticks?
    var isReportedDown = false
    /// The highest ``FeatureLevel`` that the peer supports; nil while it isn't connected.
    var level: UInt8?
    /// The version of the peer's state machine; 1 while it isn't connected.
    var version: UInt32 = 1
  }

  private var links: [Link] = []
  /// The time for which a disconnected member may be silent before it is reported, in ticks.
  private let silenceTicks: Int
  /// The same limit while the member is connected. A beat may be late, or lost with a connection.
  private let beatlessTicks: Int
  private let beatTicks: Int

  /// The interval between beats, in milliseconds.
  static let beatMilliseconds: UInt64 = 200

  init(_ options: ReplicaOptions) {
    silenceTicks = Int(clamping: options.unreachableMilliseconds) / options.tickMilliseconds
    beatTicks = max(1, Int(Self.beatMilliseconds) / options.tickMilliseconds)
    beatlessTicks = max(silenceTicks, 3 * beatTicks)
  }

  func isUp(_ peer: NodeID, _ trafficClass: TrafficClass) -> Bool {
    guard let link = links.first(where: { $0.peer == peer }) else { return false }
    return trafficClass == .consensus ? link.consensus : link.bulk
  }

  /// Returns the highest level that a connected peer supports, as reported by the peer.
  func level(of peer: NodeID) -> UInt8? { links.first { $0.peer == peer }?.level }

  /// Returns the version of a connected peer's state machine, and 1 for any other peer.
  func version(of peer: NodeID) -> UInt32 { links.first { $0.peer == peer }?.version ?? 1 }

  mutating func setLevel(_ level: UInt8?, version: UInt32 = 1, of peer: NodeID) {
    guard let position = links.firstIndex(where: { $0.peer == peer }) else { return }
    (links[position].level, links[position].version) = (level, version)
  }

  /// Returns whether a peer is connected and was heard from recently.
  func isReachable(_ peer: NodeID, now: Ticks) -> Bool {
    guard let link = links.first(where: { $0.peer == peer }) else { return false }
    return link.consensus && !isSilent(link, now: now)
  }

  private func isSilent(_ link: Link, now: Ticks) -> Bool {
    guard let since = link.consensus ? link.lastBeat : link.downSince else { return false }
    return since + (link.consensus ? beatlessTicks : silenceTicks) <= now
  }

  /// Records the state of a connection. Returns whether the peer is newly reachable, because it was reported
  /// as unreachable or has connected for the first time.
  mutating func set(_ isUp: Bool, _ peer: NodeID, _ trafficClass: TrafficClass, now: Ticks) -> Bool {
    let position = links.firstIndex { $0.peer == peer } ?? add(peer)
    switch trafficClass {
    case .consensus: links[position].consensus = isUp
    case .bulk: links[position].bulk = isUp
    }
    guard trafficClass == .consensus else { return false }
    defer { if isUp { links[position].isReportedDown = false } }
    let isNews = isUp && (links[position].isReportedDown || links[position].downSince == nil)
    links[position].downSince = isUp ? .zero : now
    links[position].lastBeat = isUp ? links[position].lastBeat.map { _ in now } : nil
    return isNews
  }

  private mutating func add(_ peer: NodeID) -> Int {
    let position = links.firstIndex { $0.peer > peer } ?? links.count
    links.insert(Link(peer: peer), at: position)
    return position
  }

  /// Records a beat. Returns whether the peer is connected and had been reported as unreachable.
  mutating func beat(from peer: NodeID, now: Ticks) -> Bool {
    guard let position = links.firstIndex(where: { $0.peer == peer }) else { return false }
    links[position].lastBeat = now
    guard links[position].consensus, links[position].isReportedDown else { return false }
    links[position].isReportedDown = false
    return true
  }

  /// Ignores a silence during which this node couldn't have heard anything. Counter-example: a process that
  /// was suspended for a minute resumes, and reports every other node as lost before it reads their messages.
  mutating func excuseSilence(since last: Ticks, now: Ticks) {
    guard last + 2 * beatTicks < now else { return }
    for position in links.indices where links[position].lastBeat != nil { links[position].lastBeat = now }
  }

  /// Whether a disconnected peer hasn't been reported yet.
  var hasUnreportedSilence: Bool {
    links.contains { $0.downSince != nil && !$0.consensus && !$0.isReportedDown }
  }

  /// Returns the peers that have been silent for too long. Each is reported once.
  mutating func takeSilent(now: Ticks) -> [NodeID] {
    var silent: [NodeID] = []
    for position in links.indices where !links[position].isReportedDown {
      guard isSilent(links[position], now: now) else { continue }
      links[position].isReportedDown = true
      silent.append(links[position].peer)
    }
    return silent
  }
}

extension DriverCore {
  /// Handles a new connection to a peer.
  mutating func linkUp(
    _ peer: NodeID, _ trafficClass: TrafficClass, reading level: UInt8, running version: UInt32
  ) {
    let isNews = links.set(true, peer, trafficClass, now: now.ticks)
    if trafficClass == .consensus {
      links.setLevel(level, version: version, of: peer)
      node.connected(to: peer)
      checksLinkChanged(to: peer, isUp: true)
    }
    if trafficClass == .bulk { didLoseFrames(isFull: false) } else { tellTime(to: peer) }
    if isNews, node.configuration.member(peer) != nil {
      effects.report(.memberReachable(address: name(of: peer)))
    }
  }

  /// Handles the loss of a connection to a peer. Frames sent on it may or may not have arrived.
  mutating func linkDown(_ peer: NodeID, _ trafficClass: TrafficClass) {
    _ = links.set(false, peer, trafficClass, now: now.ticks)
    // The peer may return with another version.
    if trafficClass == .consensus { links.setLevel(nil, of: peer) }
    if trafficClass == .consensus { checksLinkChanged(to: peer, isUp: false) }
    node.connectionLost(to: peer, into: &outputs)
  }

  /// Handles the loss of a connection *from* a peer. Responses may be lost, and it may be the first sign that
  /// the peer has crashed.
  mutating func inboundDown(_ peer: NodeID, _ trafficClass: TrafficClass) {
    node.connectionLost(to: peer, into: &outputs)
  }

  /// Handles a beat from a peer.
  mutating func beat(from peer: NodeID) {
    guard links.beat(from: peer, now: now.ticks), node.configuration.member(peer) != nil else { return }
    effects.report(.memberReachable(address: name(of: peer)))
  }

  mutating func reportSilentMembers() {
    for peer in links.takeSilent(now: now.ticks) where node.configuration.member(peer) != nil {
      effects.report(.memberUnreachable(address: name(of: peer)))
    }
  }

  /// Reports members that can no longer catch up from the log. Each is reported once.
  mutating func reportLeftBehind() {
    guard node.isLeader else { return }
    let now = node.status.peers.filter(\.isLeftBehind).map(\.id)
    for peer in now where !leftBehind.contains(peer) {
      effects.report(.memberLeftBehind(address: name(of: peer)))
    }
    leftBehind = now
  }

  /// Reports when the store hangs, and when it resumes.
  mutating func reportStore() {
    guard node.isWriteOverdue != isStoreReported else { return }
    isStoreReported.toggle()
    effects.report(isStoreReported ? .storeHangs : .storeGoesOn)
  }

  /// Reports when entries may be lost, and when they have been regained. The store must record the latter as
  /// well.
  private mutating func reportLoss() {
    guard node.isRegaining != isLossReported else { return }
    isLossReported.toggle()
    if isLossReported { return effects.report(.entriesLost(after: node.lastEntry.index)) }
    disk.waiting.append(.didRegain)
    effects.report(.entriesRegained)
  }

  /// Reports a change of role or leader. If the leader has changed, repeats the read requests that it hasn't
  /// answered.
  mutating func reportChanges() {
    reportLoss()
    let role = currentRole
    if role != reportedRole {
      reportedRole = role
      if role == .leader, !clock.isSet { clock.set(to: proposalTime, at: agreedMoment) }
      effects.report(.roleChanged(role, term: node.term))
    }
    guard node.leader != reportedLeader || (node.leader != nil && node.term != reportedTerm) else { return }
    reportedLeader = node.leader
    reportedTerm = node.term
    reads.leaderChanged(now: now.ticks)
    effects.report(.leaderChanged(address: node.leader.map { name(of: $0) }, term: node.term))
  }

  var currentRole: ReplicaRole {
    switch node.role {
    case .leader: .leader
    case .preCandidate, .candidate: .candidate
    case .follower: node.configuration.isVoter(id) ? .follower : .learner
    }
  }

  /// Starts transferring leadership because the node is about to stop.
  ///
  /// - Returns: Whether there is another node that can take over.
  mutating func handOver() -> Bool {
    guard let best = node.bestTransferTarget, let target = isKnownAsWithdrawn(best) ? servingSuccessor : best
    else { return false }
    do {
      try node.transferLeadership(to: target, into: &outputs)
      return true
    } catch {
      return false
    }
  }

  var status: NodeStatus {
    let known = node.status
    var status = NodeStatus()
    status.id = id
    status.address = address
    status.role = currentRole
    status.term = known.term
    status.leaderAddress = known.leader.map { name(of: $0) }
    status.commitIndex = known.commitIndex
    status.appliedIndex = known.appliedIndex
    status.lastIndex = known.lastEntry.index
    status.silenceMilliseconds = silence(known)
    status.writeMilliseconds = known.oldestWrite.map(milliseconds(since:))
    if let newest = node.configuration(at: known.lastEntry.index),
      newest.index > known.commitIndex || known.configuration.isJoint
    {
      status.changeIndex = newest.index
    }
    status.receivedSnapshotBytes = known.receivedSnapshotBytes
    status.isRegaining = node.isRegaining
    status.members = known.configuration.members.map { self.status(of: $0, known) }
    addLevel(to: &status)
    status.checks = checkStatus
    return status
  }

  private func status(of member: Member, _ known: RaftStatus) -> NodeStatus.MemberStatus {
    var status = NodeStatus.MemberStatus()
    status.id = member.id
    status.address = member.address
    status.isVoter = known.configuration.isVoter(member.id)
    status.isReachable = member.id == id || links.isReachable(member.id, now: now.ticks)
    status.store = member.store
    if options.checks != nil { status.isWithdrawn = note(of: member.id).map(\.isWithdrawn) }
    status.clockMilliseconds = clocks.difference(of: member.id)
    guard let peer = known.peers.first(where: { $0.id == member.id }) else { return status }
    status.matchIndex = peer.matchIndex
    status.isCaughtUp = peer.isCaughtUp
    status.silenceMilliseconds = milliseconds(since: peer.lastHeard)
    switch peer.replication {
    case .probe, .pipeline: break
    case .needsSnapshot: status.snapshot = .init()
    case .snapshot(let sent, let bytes):
      status.snapshot = .init()
      status.snapshot?.sentBytes = sent
      status.snapshot?.bytes = bytes
    }
    return status
  }

  /// Returns the time since the leader was last heard from. On the leader, returns the time since it last
  /// heard from a majority.
  private func silence(_ known: RaftStatus) -> UInt64? {
    guard let leader = known.leader else { return nil }
    guard leader == id else { return milliseconds(since: known.lastLeaderContact) }
    return [known.configuration.voters, known.configuration.outgoingVoters].filter { !$0.isEmpty }
      .map { voters in
        let silences = voters.map { voter in
          voter == id
            ? 0 : known.peers.first { $0.id == voter }.map { milliseconds(since: $0.lastHeard) } ?? .max
        }
        return silences.sorted()[voters.count / 2]
      }.max()
  }

  private func milliseconds(since instant: Ticks) -> UInt64 {
    guard instant < now.ticks else { return 0 }
    return (now.ticks.rawValue - instant.rawValue) * UInt64(options.tickMilliseconds)
  }
}
