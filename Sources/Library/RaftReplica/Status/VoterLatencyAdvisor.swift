import RaftCore

/// The disks and distances of the voters as one node sees them, and what follows for its timeouts and its operator.
/// Times are in milliseconds.
struct VoterLatencyAdvisor {
  struct Voter {
    let member: Member
    let placement: LeadershipFitnessReport
    /// The figures of ``RecentRoundTrips``; 0 for this node.
    var roundTrip: UInt64 = 0
    var lastingRoundTrip: UInt64? = 0
    var shortestRoundTrip: UInt64 = 0
  }

  /// The longest delays that timeouts allow for.
  private static let roundTripMax: UInt64 = 2_000
  private static let syncMax: UInt64 = 5_000
  /// The delay from which a link counts as too slow.
  static let slowLinkMilliseconds: UInt64 = 1_000

  let own: NodeID
  let leaderID: NodeID?
  /// The voters that this node can reach, and itself if it votes.
  let voters: [Voter]
  /// The number of voters in a majority.
  let majority: Int
  let electionTimeout: UInt64

  private var otherLeader: Voter? { voters.first { $0.member.id == leaderID && leaderID != own } }

  /// Returns the time within which the fastest majority stays; nil if too few times are known.
  private func ofMajority(_ time: (Voter) -> UInt64?) -> UInt64? {
    voters.compactMap(time).sorted().dropFirst(majority - 1).first
  }

  var majorityRoundTrip: UInt64? { ofMajority { $0.lastingRoundTrip } }

  /// Returns the delays for the protocol. Counter-example to using the node's own sync: a leader with the only slow disk
  /// would get used to it, and never resign.
  func pace(tick: Int) -> MeasuredDelays {
    let contact = min(otherLeader?.roundTrip ?? ofMajority { $0.roundTrip } ?? 0, Self.roundTripMax)
    var pace = MeasuredDelays()
    pace.roundTrip = Int(min(voters.map(\.roundTrip).max() ?? 0, Self.roundTripMax)) / tick
    pace.sync = Int(min(ofMajority { UInt64($0.placement.syncMilliseconds) } ?? 0, Self.syncMax)) / tick
    // TCP needs up to three round trips to replace a lost packet.
    pace.silence = max(0, 3 * Int(contact) - Int(electionTimeout)) / tick
    return pace
  }

  /// Returns the ticks that slow disks and long links add to each commit, for the tenants' windows of work.
  ///
  /// Counter-example to the round trip of ``pace(tick:)``: slow commands keep the processors busy, so round trips grow. The windows
  /// grow with them, and let more slow commands in front of other tenants, although the state machine is never idle.
  func commitDelay(tick: Int) -> Int {
    Int(min(voters.map(\.shortestRoundTrip).max() ?? 0, Self.roundTripMax)) / tick + pace(tick: tick).sync
  }

  // MARK: - Problems

  func problems(at address: String) -> [Problem] {
    guard let leader = otherLeader else { return [] }
    guard leader.roundTrip < Self.slowLinkMilliseconds else {
      return [.slowLink(from: leader.member.address, to: address, milliseconds: leader.roundTrip)]
    }
    return [shortTimeout(for: leader), farLeader(leader)].compactMap { $0 }
  }

  private func shortTimeout(for leader: Voter) -> Problem? {
    guard let roundTrip = leader.lastingRoundTrip, 2 * roundTrip > electionTimeout else { return nil }
    return Problem(
      .shortTimeout, at: nil,
      "A round trip to the leader takes \(TextFormatting.time(roundTrip)), and the election timeout is only \(TextFormatting.time(electionTimeout)).",
      advice:
        "If the nodes are that far apart, restart them one by one with --election-timeout \((roundTrip + 99) / 100). "
        + "Otherwise, look for a saturated link or an overloaded machine.")
  }

  /// Reports a leader that is much farther from a majority than this node is, unless priorities have decided that.
  private func farLeader(_ leader: Voter) -> Problem? {
    let (far, priority) = (UInt64(leader.placement.majorityMilliseconds), leader.member.priority)
    guard let near = majorityRoundTrip, far >= 2 * near + 30,
      voters.contains(where: { $0.member.id == own && $0.member.priority == priority })
    else { return nil }
    let better = voters.filter { $0.lastingRoundTrip ?? .max <= near }.map(\.member.address).sorted()
    return Problem(
      .farLeader, at: leader.member.address,
      "The leader \(leader.member.address) is \(TextFormatting.time(far)) away from a majority, which delays every request.",
      advice: priority == .max
        ? "Restart it with a lower --priority."
        : "Restart \(TextFormatting.list(better)) one by one with --priority \(priority + 1), so that one of them leads."
    )
  }
}

extension Problem {
  static func slowLink(from sender: String, to address: String, milliseconds: UInt64) -> Problem {
    Problem(
      .slowLink, at: address,
      "Messages from \(sender) to \(address) have taken \(TextFormatting.time(milliseconds)), and requests wait behind them.",
      advice: "Give the link more bandwidth, or write fewer or smaller values. "
        + "If a snapshot fills the link, set --snapshot-bandwidth.")
  }

  static func slowSyncs(at address: String, milliseconds: UInt64) -> Problem {
    Problem(
      .slowSyncs, at: address,
      "The disk of \(address) takes \(TextFormatting.time(milliseconds)) for each sync, and writes wait for a majority of the disks.",
      advice: "Move its volume to a faster disk, or stop other programs that use the disk.")
  }
}
