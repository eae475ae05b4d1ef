import RaftCore
import RaftTransport

extension FrameKind {
  /// The health figures of a node, sent to the others once a second.
  static let health = FrameKind(rawValue: 27)
}

/// A node's condition, for operators who look at another node. It also measures round trips.
struct MemberHealthMessage: ByteCodable, Hashable, Sendable {
  /// A member's lag, as known to the leader.
  struct Lag: Hashable, Sendable {
    var member: NodeID
    /// The number of committed entries that the member lacks.
    var entries: UInt64
  }

  /// The maximum number of members in a cluster.
  private static let lagsMax = 64

  /// The sender's time in nanoseconds, from a clock that is meaningful only to the sender.
  var time: UInt64
  /// The latest ``time`` that the sender received from the receiver; 0 if there is none.
  var echo: UInt64
  /// The time since the sender received ``echo``, in nanoseconds.
  var heldNanoseconds: UInt64
  var traffic: ClientTraffic?
  /// The space on the disk; nil with the memory store.
  var space: VolumeSpace?
  /// The members' lags; empty unless the sender leads.
  var lags: [Lag]
  /// The members that have caught up; nil unless the sender leads.
  var caughtUp: [NodeID]?

  func encode(into writer: inout ByteWriter) {
    writer.write(time)
    writer.write(echo)
    writer.write(heldNanoseconds)
    traffic.encode(into: &writer)
    writer.write(space?.freeBytes ?? 0)
    writer.write(space?.bytes ?? 0)
    writer.write(UInt32(lags.count))
    for lag in lags {
      writer.write(lag.member.rawValue)
      writer.write(lag.entries)
    }
    guard let caughtUp else { return }
    writer.write(UInt32(caughtUp.count))
    for member in caughtUp { writer.write(member.rawValue) }
  }

  init(
    time: UInt64, echo: UInt64, heldNanoseconds: UInt64, traffic: ClientTraffic?, space: VolumeSpace?,
    lags: [Lag], caughtUp: [NodeID]? = nil
  ) {
    (self.time, self.echo, self.heldNanoseconds) = (time, echo, heldNanoseconds)
    (self.traffic, self.space, self.lags, self.caughtUp) = (traffic, space, lags, caughtUp)
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    time = try reader.readUInt64()
    echo = try reader.readUInt64()
    heldNanoseconds = try reader.readUInt64()
    traffic = try ClientTraffic?(from: &reader)
    let (freeBytes, bytes) = (try reader.readUInt64(), try reader.readUInt64())
    space = bytes == 0 ? nil : VolumeSpace(freeBytes: freeBytes, bytes: bytes)
    lags = []
    let (offset, count) = (reader.offset, try reader.readCount(elementBytes: 16))
    guard count <= Self.lagsMax else { throw MalformedBytes("\(count) members are too many", offset: offset) }
    for _ in 0..<count {
      lags.append(Lag(member: NodeID(try reader.readUInt64()), entries: try reader.readUInt64()))
    }
    guard reader.remaining > 0 else { return }
    caughtUp = []
    for _ in 0..<(try reader.readCount(elementBytes: 8)) { caughtUp?.append(NodeID(try reader.readUInt64())) }
  }
}

/// The health figures received from the other members, and the round-trip times to them.
struct MemberHealthTable {
  struct Peer {
    let id: NodeID
    var latest: MemberHealthMessage?
    /// The arrival time of ``latest``, in nanoseconds.
    var receivedAt: UInt64 = 0
    var roundTrips = DurationHistogram()
    /// The last round trip, in nanoseconds.
    var roundTrip: UInt64?
    var recent = RecentRoundTrips()
    var load: ProcessLoad?
    /// The member's placement and its arrival time; nil if it has none to tell.
    var placement: (value: LeadershipFitnessReport, receivedAt: UInt64)?
  }

  private(set) var peers: [Peer] = []

  /// The age in nanoseconds from which health figures count as outdated.
  static let ageMax: UInt64 = 5_000_000_000

  /// Whether any member is slow or far enough to matter.
  var hasDelays: Bool { peers.contains { $0.placement != nil || $0.recent.current >= 10 } }

  func peer(_ id: NodeID) -> Peer? { peers.first { $0.id == id } }

  /// Returns a member's latest health figures, unless they are outdated.
  func latest(of id: NodeID, now: UInt64) -> MemberHealthMessage? {
    guard let peer = peer(id), now &- peer.receivedAt < Self.ageMax else { return nil }
    return peer.latest
  }

  /// Records the health figures that a member sent, received at `now`, in nanoseconds.
  mutating func take(_ health: MemberHealthMessage, from id: NodeID, now: UInt64) {
    let position = peers.firstIndex { $0.id == id } ?? peers.count
    if position == peers.count { peers.append(Peer(id: id)) }
    peers[position].latest = health
    peers[position].receivedAt = now
    if let told = peers[position].placement, now &- told.receivedAt > Self.ageMax / 2 {
      peers[position].placement = nil
    }
    // A duplicate, or a message that isn't a response, yields no meaningful round-trip time.
    let (sum, isTooFar) = health.echo.addingReportingOverflow(health.heldNanoseconds)
    guard health.echo > 0, !isTooFar, sum <= now else { return }
    peers[position].recent.record((now - sum) / 1_000_000)
    guard now - sum < Self.ageMax else { return }
    peers[position].roundTrip = now - sum
    peers[position].roundTrips.record(now - sum)
  }

  mutating func take(_ load: ProcessLoad, from id: NodeID) {
    if let position = peers.firstIndex(where: { $0.id == id }) { peers[position].load = load }
  }

  mutating func take(_ placement: LeadershipFitnessReport, from id: NodeID, now: UInt64) {
    if let position = peers.firstIndex(where: { $0.id == id }) {
      peers[position].placement = (placement, now)
    }
  }

  /// Removes nodes that are no longer members.
  mutating func keep(where isMember: (NodeID) -> Bool) { peers.removeAll { !isMember($0.id) } }
}
