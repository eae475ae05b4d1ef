import RaftCore
import RaftTransport

/// The connections to peers and the latest beat from each, ordered by peer.
///
/// An open connection proves little. The operating system keeps it open and acknowledges incoming data even
/// while the process is suspended. Nodes therefore send each other a beat several times a second, and a peer
/// without beats counts as silent.
struct PeerLinkTable: Sendable {
  private struct Link: Sendable {
    let peer: NodeID
    var address: String?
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

  /// Returns the address at which a peer was last reached.
  func address(of peer: NodeID) -> String? { links.first { $0.peer == peer }?.address }

  mutating func setAddress(_ address: String, of peer: NodeID) {
    if let position = links.firstIndex(where: { $0.peer == peer }) { links[position].address = address }
  }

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
