import RaftCore

/// An event or a mistake whose effect lasts until an operator acts.
package enum OperationalFault: String, CaseIterable, Sendable {
  case triedAlone = "machines that were each tried alone"
  case mistypedPeer = "a mistyped peer"
  case missingPeer = "a peer that one list lacks"
  case wrongClocksAtBoot = "clocks that are all wrong at the first start"
  case leaderCrash = "a crash of the leader"
  case cutOff = "a node that is cut off"
  case longValue = "a long value"
  case wrongClock = "a node that boots with a wrong clock"
  case monthsSuspended = "months in which the machines are suspended"
  case monthsOff = "months in which the machines are off"
  case wrongClocksAtReboot = "clocks that are all wrong after a power failure"
  case majorityCrash = "a crash of the majority"
  case lostVolume = "a lost volume"
  case emptyWithoutPeers = "a member that starts without data and peers"
  case copiedVolume = "a copy of another member's volume"
  case rolledBack = "a volume that is rolled back"
  case rolledBackMajority = "a majority of rolled-back and lagging members"

  /// Whether it happens before the cluster has formed.
  var isAtBoot: Bool { [.triedAlone, .mistypedPeer, .missingPeer, .wrongClocksAtBoot].contains(self) }

  /// Whether the operator has to give up the writes of one side.
  var makesTwoHistories: Bool { [.triedAlone, .emptyWithoutPeers, .rolledBackMajority].contains(self) }

  var needsDisks: Bool {
    switch self {
    case .mistypedPeer, .missingPeer, .emptyWithoutPeers, .wrongClocksAtBoot, .leaderCrash, .cutOff,
      .longValue, .wrongClock, .monthsSuspended:
      false
    default: true
    }
  }
}

/// The lasting conditions of one run, and its faults. All times are in milliseconds.
package struct OperationalFaultPlan: Sendable {
  package var seed: UInt64 = 1
  package var hosts = 3
  package var hasDisks = true
  /// The time of a sync, on all machines.
  package var sync = 0
  /// The round trip and the bandwidth between any two nodes of a site.
  package var roundTrip = 0
  package var bitsPerSecond: Int?
  /// The round trip to a second site, which has the largest minority of the nodes; nil if there is none.
  package var farRoundTrip: Int?
  /// The lead of wrong clocks over the true time.
  package var clockError = 7_200_000
  /// The faults in their order. Only the first may be one before the cluster has formed.
  package var operationalFaults: [OperationalFault]
  /// The codes of problems that are taken out of every report, to show that the judge misses them.
  package var blindSpots: [String] = []

  /// Creates a plan with fast disks and links.
  package init(_ operationalFaults: [OperationalFault]) { self.operationalFaults = operationalFaults }

  package init(seed: UInt64) {
    var random = RandomSource(seed: seed)
    self.init([])
    (self.seed, hosts, hasDisks) = (seed, random.oneIn(5) ? 5 : 3, !random.oneIn(5))
    if hasDisks, random.oneIn(2) { sync = random.pick([2, 10, 50, 150, 400, 700]) }
    if random.oneIn(2) { roundTrip = random.pick([1, 20, 50, 150, 300]) }
    if random.oneIn(3) { bitsPerSecond = random.pick([2, 10, 100]) * 1_000_000 }
    if roundTrip <= 20, random.oneIn(5) { farRoundTrip = random.pick([100, 200]) }
    clockError = random.pick([600_000, 7_200_000, 60 * 86_400_000]) * random.pick([1, -1])
    let possible = OperationalFault.allCases.filter { hasDisks || !$0.needsDisks }
    if random.oneIn(4) { operationalFaults.append(random.pick(possible.filter(\.isAtBoot))) }
    for _ in 0..<random.pick([0, 1, 1, 1, 2, 2]) {
      operationalFaults.append(random.pick(possible.filter { !$0.isAtBoot }))
    }
  }

  var majority: Int { hosts / 2 + 1 }
  var farHosts: [Int] { farRoundTrip == nil ? [] : Array(majority..<hosts) }
  var longestRoundTrip: Int { farRoundTrip ?? roundTrip }

  /// The time in which a node that has a leader must answer.
  var replyTime: Int { 1_000 + 6 * (sync + longestRoundTrip) }
  /// The time in which a connected majority must have a leader, and serve.
  var electionTime: Int { 5_000 + 30 * (sync + longestRoundTrip) }
  /// The time in which harm must end or be reported. It includes the ten seconds for which a learner must keep up.
  var reportTime: Int { 15_000 + electionTime }
}

extension OperationalFaultPlan: CustomStringConvertible {
  package var description: String {
    let parts: [String?] = [
      "\(hosts) nodes", hasDisks ? "syncs of \(sync) ms" : "in memory", "round trips of \(roundTrip) ms",
      farRoundTrip.map { "\($0) ms to a second site" }, bitsPerSecond.map { "\($0 / 1_000_000) Mbit/s" },
    ]
    return (parts.compactMap { $0 } + operationalFaults.map(\.rawValue)).joined(separator: ", ")
  }
}
