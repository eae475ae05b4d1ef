import RaftCore

/// A fault in a simulated cluster, or an operator's command.
///
/// To add one, add a case here, its rate to ``SimulationProfile`` below, and its effect to
/// `SimulatedWorld+Faults.swift`. The behavior of a faulty disk is in `SimulatedDevice.swift`.
public enum FaultKind: String, CaseIterable, Hashable, Sendable {
  // Processes.
  /// A process crashes, and restarts after a while.
  case crash
  /// All processes crash at the same instant.
  case crashAll
  /// A process crashes in the middle of a disk task, between two operations of a write or a sync.
  case crashInWrite
  /// A process stops, and restarts as the next version.
  case upgrade
  /// A process shuts down cleanly, transferring leadership first, and restarts.
  case stop
  /// A process freezes for a while, and notices only afterwards.
  case pause
  /// A process is slow for a while, so that all its input arrives late.
  case slow
  /// A monotonic clock jumps ahead.
  case clockJump
  /// A wall clock jumps ahead or back.
  case wallJump

  // The network.
  /// A connection breaks and loses everything in transit.
  case breakLink
  /// A connection breaks repeatedly.
  case flap
  /// A partition splits the nodes in two.
  case cut
  /// Some nodes can hear the others, but the others can't hear them.
  case cutOneWay
  /// A partition splits the nodes in two, except for one node that reaches both sides.
  case bridge
  /// A node is isolated.
  case isolate
  /// Many messages are lost for a while.
  case lossBurst
  /// A byte of the next snapshot chunk is corrupted in transit, without the frame's checksum noticing.
  case garble
  /// All partitions heal.
  case heal

  // Disks.
  /// A disk is very slow for a while.
  case diskStall
  /// A disk is full for a while.
  case diskFull
  /// The next sync fails.
  case syncFailure
  /// A disk operation fails.
  case writeFailure
  /// A stored bit flips, and the process crashes soon afterwards.
  case rot
  /// A node acknowledges data that isn't synced, and then its machine loses power. The end of its log is
  /// gone.
  case unsyncedPowerFailure
  /// A disk is lost and replaced with an empty one.
  case diskLoss

  // An operator.
  /// The operator removes a host from the cluster.
  case removeMember
  /// The operator adds a host to the cluster, initially as a learner.
  case addMember
  /// The operator replaces one host with another in a single joint change.
  case replaceMember
  /// A voter becomes a learner for a while.
  case demote
  /// The leader transfers leadership to another node.
  case transfer
  /// The operator asks the leader to step down.
  case stepDown
  /// The operator turns lease reads on or off.
  case leases
  /// The operator gives a member priority as leader, or takes it away.
  case priority
  /// Several voters and learners swap roles in a single joint change.
  case exchange
  /// A node restarts at another address.
  case move

  // At the worst moment.
  /// The simulator waits for an event, such as the sending of a vote, and then injects a fault. For example,
  /// it crashes a process, cuts a connection, or delays the message for a long time.
  case ambush
}

/// A fault scheduled for a tick. `choice` selects its target from the nodes present at that time.
public struct ScheduledFault: Hashable, Sendable {
  /// The tick at which the fault happens.
  public var tick: UInt64
  /// The kind of fault.
  public var kind: FaultKind
  /// The seed for all other details of the fault.
  public var choice: UInt64

  /// Creates a scheduled fault.
  public init(tick: UInt64, kind: FaultKind, choice: UInt64) {
    self.tick = tick
    self.kind = kind
    self.choice = choice
  }
}

/// The frequency of each kind of fault, as an average number per 10,000 ticks.
public struct SimulationProfile: Hashable, Sendable {
  /// The profile's name on the command line.
  public var name: String
  /// The rates, in the order of ``FaultKind/allCases``.
  private var rates: [Int]
  /// The probability that a protocol message is lost, in thousandths.
  public var lossPerMille = 0
  /// The probability that a protocol message arrives twice, in thousandths.
  public var duplicatePerMille = 0
  /// The maximum latency of a frame, in ticks.
  public var delayTicksMax = 2
  /// The maximum duration of a disk task, in ticks.
  public var diskTicksMax = 2
  /// The range for the shortest election timeout of a run, in ticks; nil for the core's default. If the
  /// timeout is close to the latency of messages and disks, candidates compete.
  var electionTicks: ClosedRange<Int>?
  /// The places where the nodes keep their data. The data of a memory node is gone when its process ends, so a
  /// cluster with such nodes can be lost.
  var stores = Stores.durable

  enum Stores { case durable, memory, mixed }

  /// Creates a profile without faults.
  public init(name: String) {
    self.name = name
    rates = Array(repeating: 0, count: FaultKind.allCases.count)
  }

  /// The average number of faults of a kind in 10,000 ticks.
  public subscript(kind: FaultKind) -> Int {
    get { rates[Self.position(of: kind)] }
    set { rates[Self.position(of: kind)] = newValue }
  }

  private static func position(of kind: FaultKind) -> Int {
    guard let position = FaultKind.allCases.firstIndex(of: kind) else { return 0 }
    return position
  }

  private func with(_ kinds: [(FaultKind, Int)]) -> SimulationProfile {
    var profile = self
    for (kind, rate) in kinds { profile[kind] = rate }
    return profile
  }

  private static let processFaults: [(FaultKind, Int)] = [
    (.crash, 30), (.crashAll, 3), (.crashInWrite, 15), (.stop, 6), (.pause, 25), (.slow, 10), (.clockJump, 6),
    (.wallJump, 6), (.upgrade, 40),
  ]
  private static let networkFaults: [(FaultKind, Int)] = [
    (.breakLink, 60), (.flap, 6), (.cut, 15), (.cutOneWay, 12), (.bridge, 8), (.isolate, 15), (.lossBurst, 8),
    (.garble, 12),
    (.heal, 45),
  ]
  private static let diskFaults: [(FaultKind, Int)] = [
    (.diskStall, 10), (.diskFull, 5), (.syncFailure, 6), (.writeFailure, 6), (.rot, 4), (.diskLoss, 4),
    (.unsyncedPowerFailure, 8),
  ]
  private static let operations: [(FaultKind, Int)] = [
    (.removeMember, 12), (.addMember, 25), (.replaceMember, 8), (.demote, 10), (.transfer, 25),
    (.stepDown, 10),
    (.leases, 6), (.priority, 10), (.exchange, 4), (.move, 10),
  ]

  /// Only delays.
  public static let calm = SimulationProfile(name: "calm")

  /// Message loss, crashes and partitions. The disks keep all synced data.
  public static let rough: SimulationProfile = {
    var profile = SimulationProfile(name: "rough").with(networkFaults).with([
      (.crash, 20), (.pause, 15), (.transfer, 10),
    ])
    (profile.lossPerMille, profile.duplicatePerMille) = (10, 10)
    profile.delayTicksMax = 4
    return profile
  }()

  /// All kinds of fault together.
  public static let hostile: SimulationProfile = {
    var profile = SimulationProfile(name: "hostile")
      .with(processFaults).with(networkFaults).with(diskFaults).with(operations).with([(.ambush, 10)])
    (profile.lossPerMille, profile.duplicatePerMille) = (20, 20)
    (profile.delayTicksMax, profile.diskTicksMax) = (4, 3)
    return profile
  }()

  /// Disks that stall, fill up, fail, corrupt data or vanish.
  public static let disk: SimulationProfile = {
    var profile = SimulationProfile(name: "disk").with(diskFaults.map { ($0.0, 3 * $0.1) }).with([
      (.crash, 20), (.crashAll, 8), (.crashInWrite, 60), (.stop, 6), (.addMember, 10),
    ])
    profile.diskTicksMax = 6
    return profile
  }()

  /// Members that constantly join, leave, are replaced, and change roles.
  public static let membership: SimulationProfile = {
    var profile = SimulationProfile(name: "membership").with(operations.map { ($0.0, 4 * $0.1) }).with([
      (.crash, 20), (.crashInWrite, 5), (.isolate, 15), (.cut, 10), (.heal, 40), (.pause, 15), (.diskLoss, 4),
    ])
    (profile.lossPerMille, profile.duplicatePerMille) = (10, 10)
    return profile
  }()

  /// Crashes, partitions and delays at the worst moment, among competing candidates.
  public static let ambush: SimulationProfile = {
    var profile = SimulationProfile(name: "ambush").with(operations).with([
      (.ambush, 300), (.exchange, 40), (.leases, 30), (.crash, 10), (.isolate, 15), (.cut, 15), (.heal, 60),
      (.pause, 15),
      (.breakLink, 20), (.crashInWrite, 10),
    ])
    (profile.lossPerMille, profile.duplicatePerMille) = (30, 30)
    (profile.delayTicksMax, profile.diskTicksMax) = (4, 4)
    profile.electionTicks = 8...24
    return profile
  }()

  /// Nodes that keep their data in memory. After a restart they have lost their identity and rejoin as new
  /// nodes, occasionally all at once.
  public static let memory: SimulationProfile = {
    var profile = SimulationProfile(name: "memory").with([
      (.crash, 30), (.crashAll, 12), (.diskLoss, 8), (.isolate, 12), (.cut, 8), (.breakLink, 20), (.heal, 50),
      (.pause, 10), (.transfer, 10), (.removeMember, 6), (.addMember, 20),
    ])
    (profile.lossPerMille, profile.duplicatePerMille) = (5, 5)
    profile.stores = .memory
    return profile
  }()

  /// Members with disks next to members in memory. A host that has lost its data may return with the other store.
  package static let mixed: SimulationProfile = {
    var profile = SimulationProfile(name: "mixed").with([
      (.crash, 15), (.crashAll, 2), (.crashInWrite, 15), (.syncFailure, 4), (.diskFull, 3), (.diskStall, 4),
      (.rot, 3), (.diskLoss, 6), (.isolate, 12), (.cut, 8), (.breakLink, 20), (.heal, 50), (.pause, 10),
      (.transfer, 10), (.removeMember, 6), (.addMember, 20), (.replaceMember, 4),
    ])
    (profile.lossPerMille, profile.duplicatePerMille) = (5, 5)
    profile.stores = .mixed
    return profile
  }()

  /// All named profiles.
  public static let all: [SimulationProfile] = [
    calm, rough, hostile, disk, membership, ambush, memory, mixed,
  ]

  /// Draws all faults of a run of `ticks` ticks.
  func schedule(ticks: UInt64, seed: UInt64) -> [ScheduledFault] {
    var random = RandomSource(seed: seed)
    var schedule: [ScheduledFault] = []
    for kind in FaultKind.allCases where self[kind] > 0 {
      let gap = max(1, 20_000 / UInt64(self[kind]))
      var tick = UInt64.random(in: 1...gap, using: &random)
      while tick < ticks {
        schedule.append(ScheduledFault(tick: tick, kind: kind, choice: random.next()))
        tick += UInt64.random(in: 1...gap, using: &random)
      }
    }
    return schedule.sorted { ($0.tick, $0.choice) < ($1.tick, $1.choice) }
  }
}
