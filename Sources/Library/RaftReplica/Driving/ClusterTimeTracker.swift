import RaftCore
import RaftTransport

extension FrameKind {
  /// A member's clock reading, sent once a second.
  static let clock = FrameKind(rawValue: 24)
}

/// The current time according to a member.
struct PeerClockReport: Hashable {
  /// The time of the machine's clock, in milliseconds since 1970.
  var wallMilliseconds: UInt64
  /// The time in the log; 0 if the member doesn't know it.
  var logTime: UInt64
}

extension PeerClockReport: ByteCodable {
  func encode(into writer: inout ByteWriter) {
    writer.write(wallMilliseconds)
    writer.write(logTime)
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    wallMilliseconds = try reader.readUInt64()
    logTime = try reader.readUInt64()
  }
}

/// The offsets of the other members' clocks from this node's.
struct PeerClockOffsets: Sendable {
  /// The maximum difference between synchronized clocks, in milliseconds.
  static let toleranceMilliseconds: Int64 = 1_000
  /// The number of readings to keep per member. A message may have been delayed, which makes the clock look
  /// slow, so the highest of a few readings is the most accurate.
  private static let readingsMax = 4

  private struct Peer: Sendable {
    let id: NodeID
    var differences: [Int64] = []
    /// The latest reading, whether it has counted or not.
    var latest: (difference: Int64, sent: UInt64)?
    var isReported = false
    /// Whether its clock counts toward the cluster's time.
    var counts = true

    var difference: Int64 { differences.max() ?? 0 }
  }

  private var peers: [Peer] = []
  /// Whether this node's clock counts. Those of standbys don't, or three distant nodes could set the cluster's time back.
  var isOwnCounted = true
  /// The correction of this node's clock, in milliseconds, to get the time that most members agree on. One
  /// wrong clock out of three therefore has no effect, whichever node leads. If the members are evenly split,
  /// the earlier time wins, because data that expires too late does less harm than data that expires too
  /// early.
  private(set) var correction: Int64 = 0

  /// Whether the latest readings bear out the ``correction``. For a few seconds after clocks were set, they don't.
  var isSettled: Bool {
    (median { $0.latest?.difference } &- correction).magnitude <= UInt64(Self.toleranceMilliseconds)
  }

  private func median(of difference: (Peer) -> Int64?) -> Int64 {
    var values: [Int64] = []
    values.reserveCapacity(peers.count + 1)
    if isOwnCounted { values.append(0) }
    for peer in peers where peer.counts {
      if let value = difference(peer) { values.append(value) }
    }
    values.sort()
    return values.isEmpty ? 0 : values[(values.count - 1) / 2]
  }

  /// Returns the offset of the clock of `id`, in milliseconds, positive if it is ahead. Returns nil if there
  /// is no reading.
  func difference(of id: NodeID) -> Int64? { peers.first { $0.id == id }?.differences.max() }

  /// Returns whether a reading matches the known offset of the clock of `id`, so that it can't have waited.
  func isPrompt(_ difference: Int64, of id: NodeID) -> Bool {
    Self.agree(difference, self.difference(of: id) ?? 0)
  }

  private static func agree(_ first: Int64, _ second: Int64) -> Bool {
    let (gap, isTooFar) = first.subtractingReportingOverflow(second)
    return !isTooFar && gap.magnitude <= LogClock.slackMilliseconds
  }

  /// Records a reading. A new offset counts only once two readings in a row show it.
  ///
  /// Counter-example to counting every reading: this node is suspended for a minute, or a link stalls. The
  /// readings that waited arrive together, and the first ones show a clock that is a minute behind. They differ
  /// by a second each, whereas the readings of a wrong clock agree.
  ///
  /// - Parameters:
  ///   - difference: The number of milliseconds by which the reading is ahead of this node's clock.
  ///   - sent: The time in the reading.
  ///   - id: The sender.
  ///   - configuration: The current members.
  ///   - isUrgent: Whether the reading counts without a second one. It still causes no report.
  /// - Returns: The offset of the clock of `id`, if it is too large and wasn't returned before.
  mutating func note(
    _ difference: Int64, sent: UInt64, of id: NodeID, among configuration: Configuration, isUrgent: Bool
  ) -> Int64? {
    peers.removeAll { configuration.member($0.id) == nil }
    guard configuration.member(id) != nil else { return nil }
    let position = peers.firstIndex { $0.id == id } ?? peers.count
    if position == peers.count { peers.append(Peer(id: id)) }
    var isConfirmed = false
    // Readings that were sent together also agree after they have waited.
    if let latest = peers[position].latest, sent > latest.sent {
      isConfirmed =
        sent - latest.sent >= 2 * LogClock.slackMilliseconds && Self.agree(difference, latest.difference)
    }
    peers[position].latest = (difference: difference, sent: sent)
    guard isConfirmed || isUrgent || isPrompt(difference, of: id) else { return nil }
    peers[position].differences.append(difference)
    if peers[position].differences.count > Self.readingsMax { peers[position].differences.removeFirst() }
    for place in peers.indices { peers[place].counts = !configuration.standbys.contains(peers[place].id) }
    let median = median { $0.difference }
    correction = median.magnitude > UInt64(Self.toleranceMilliseconds) ? median : 0
    guard isConfirmed else { return nil }
    let isWrong = peers[position].difference.magnitude > UInt64(Self.toleranceMilliseconds)
    defer { peers[position].isReported = isWrong }
    return isWrong && !peers[position].isReported ? peers[position].difference : nil
  }
}

/// A node's knowledge of the time in the log. Nodes exchange their clock readings, and that time follows the clocks
/// that most of them agree on.
struct ClusterTimeTracker: Sendable {
  var clock: LogClock
  private(set) var clocks = PeerClockOffsets()
  private var now: MonotonicAndWallTime
  private var nextReading = Ticks.zero
  /// The timestamps of the last proposal, and of the last applied command.
  private var lastProposed: UInt64 = 0
  private var lastApplied: UInt64 = 0
  private(set) var offset = LogToWallClockOffset.zero
  /// The entry from which ``offset`` was taken at the start, before it was applied.
  private var offsetEntry = EntryID.zero

  init(startingAt now: MonotonicAndWallTime, tickMilliseconds: Int) {
    (self.now, clock) = (now, LogClock(startingAt: now, tickMilliseconds: tickMilliseconds))
  }

  mutating func advance(to moment: MonotonicAndWallTime) {
    now = moment
    clock.advance(to: agreedMoment)
  }

  /// Starts with the offset of a state, or with that of a later entry.
  ///
  /// Counter-example to waiting until that entry is applied: the time was corrected by 60 days, and all nodes crash. The
  /// next leader takes its clock for the time of the log, and everything expires.
  mutating func resume(_ stored: LogToWallClockOffset, at applied: LogIndex, of entries: [Entry<Bytes>]) {
    offset = stored
    for entry in entries where entry.id.index > applied {
      guard case .payload(let payload) = entry.content, var batch = try? WriteBatchReader(payload) else {
        continue
      }
      while var operation = try? batch.next() {
        guard operation.kind == .timeOffset, let later = try? LogToWallClockOffset(from: &operation.command)
        else {
          continue
        }
        (offset, offsetEntry) = (later, entry.id)
      }
    }
    clock.advance(to: agreedMoment)
  }

  /// Takes the offset of the applied state, unless the entry that it started with may still follow.
  ///
  /// Counter-example to waiting for that entry's index: the entry was never committed. The next leader's log is shorter, and
  /// the cluster is idle, so this node keeps a correction that no other has.
  mutating func adopt(_ applied: LogToWallClockOffset, at last: EntryID) {
    guard applied != offset, last.index >= offsetEntry.index || last.term > offsetEntry.term else { return }
    let time = proposalTime
    offset = applied
    if clock.isSet { clock.set(to: time, at: agreedMoment) } else { clock.advance(to: agreedMoment) }
  }

  /// The milliseconds by which the cluster's time is ahead of the clocks that most members agree on; nil if unknown.
  var error: Int64? {
    clock.isSet ? Int64(clamping: proposalTime) - Int64(clamping: agreedMoment.wallMilliseconds) : nil
  }

  /// The time that the log should have, according to the clocks that most members agree on.
  private var agreedMoment: MonotonicAndWallTime {
    let correction = clocks.correction &- offset.milliseconds
    let (wall, isTooFar) =
      correction < 0
      ? now.wallMilliseconds.subtractingReportingOverflow(correction.magnitude)
      : now.wallMilliseconds.addingReportingOverflow(correction.magnitude)
    return MonotonicAndWallTime(ticks: now.ticks, wallMilliseconds: isTooFar ? now.wallMilliseconds : wall)
  }

  /// The timestamp that a proposal would get now, in milliseconds since 1970.
  var proposalTime: UInt64 { max(lastProposed, lastApplied, clock.time(at: agreedMoment)) }

  mutating func didPropose(at time: UInt64) {
    lastProposed = time
    keepUp(with: time)
  }

  /// The time since the last applied command, in milliseconds; 0 if there is none.
  var ageOfLastApplied: UInt64 { hasAppliedBatch ? proposalTime - lastApplied : 0 }

  /// Whether the state reflects a batch of writes.
  var hasAppliedBatch: Bool { lastApplied > 0 }

  mutating func didApply(at time: UInt64) {
    lastApplied = time
    keepUp(with: time)
  }

  mutating func didBecomeLeader() { if !clock.isSet { clock.set(to: proposalTime, at: agreedMoment) } }

  /// Continues from the last timestamp if the clock has fallen behind it.
  private mutating func keepUp(with time: UInt64) {
    if clock.time(at: agreedMoment) < time { clock.set(to: time, at: agreedMoment) }
  }

  var reading: PeerClockReport {
    PeerClockReport(
      wallMilliseconds: now.wallMilliseconds, logTime: clock.isSet ? clock.time(at: agreedMoment) : 0)
  }

  /// Returns true once a second, when the members should get the ``reading``.
  mutating func isReadingDue(tickMilliseconds: Int) -> Bool {
    guard now.ticks >= nextReading else { return false }
    nextReading = now.ticks + max(1, 1_000 / tickMilliseconds)
    return true
  }

  /// Handles a member's clock reading. This node follows the leader's log time. While it doesn't know the
  /// time itself, it accepts that of any member of the active site.
  ///
  /// Counter-example to trusting the node's own clock at startup: a machine whose clock is a day ahead
  /// restarts and is elected. Everything with less than a day to live expires immediately.
  ///
  /// - Returns: The offset of the member's clock, if it should be reported.
  mutating func receive(_ reading: PeerClockReport, from peer: NodeID, on node: borrowing RaftNode<Bytes>)
    -> Int64?
  {
    let leader = node.leader
    let difference = Int64(clamping: reading.wallMilliseconds) - Int64(clamping: now.wallMilliseconds)
    // A node that doesn't know the time may be elected before a second reading arrives.
    let isUrgent = !clock.isSet
    let standbys = node.configuration.standbys
    clocks.isOwnCounted = !standbys.contains(node.id)
    let ahead = clocks.note(
      difference, sent: reading.wallMilliseconds, of: peer, among: node.configuration, isUrgent: isUrgent)
    guard reading.logTime > 0, !node.isLeader, !standbys.contains(peer) else { return ahead }
    // The time that the reading has waited counts too. Otherwise, a partition would set this node's time back, and keys would
    // expire late here, or early under the next leader. A gap that no connection survives means that a clock was set.
    let gap = (clocks.difference(of: peer) ?? difference) &- difference
    let delay = (0...15_000).contains(gap) ? gap.magnitude : 0
    let told = min(reading.logTime, UInt64.max - delay) + delay
    if !isUrgent {
      guard peer == leader, clocks.isPrompt(difference, of: peer) else { return ahead }
      let known = clock.time(at: agreedMoment)
      // A first reading that was slow leaves this node behind both clocks.
      let isBehind = known < min(told, agreedMoment.wallMilliseconds)
      guard isBehind || max(known, told) - min(known, told) > LogClock.slackMilliseconds else { return ahead }
    }
    follow(told)
    return ahead
  }

  /// Continues from the time that a member has told, or from this node's own clock if that is only a little later.
  ///
  /// Even the fastest reading has travelled for some time. If that set this node back, its reads would return keys that have
  /// just expired, although all clocks are right.
  private mutating func follow(_ told: UInt64) {
    let own = agreedMoment.wallMilliseconds
    clock.set(to: own > told && own - told <= LogClock.slackMilliseconds ? own : told, at: agreedMoment)
  }
}
