import RaftCore

/// What happens to one cluster, one thing after the other. Its seed decides that.
package struct ChainPlan: Sendable {
  package enum Step: String, CaseIterable, Sendable {
    /// A standby is cut off, fails over, is wiped, and is added again, while the active site goes on.
    case drill = "drills"
    case switchover = "switches"
    /// The active site is lost, a standby fails over, and the others rejoin.
    case failover = "failovers"
    /// A standby leaves with the clients' namespace. The chain goes on there, and the other sites become its standbys.
    case split = "splits"
  }

  /// What may keep a standby from taking over, or from knowing its lag.
  package enum Handicap: CaseIterable, Sendable {
    case nothing
    /// Its nodes reach the active site, but not each other.
    case brokenMesh
    /// A link or the leader fails while the right to fail over passes to another standby.
    case interruptedSwitch
    /// Its nodes restart after the link has broken.
    case restart
    /// The link returns for a moment, and delivers old messages.
    case flickeringLink
    /// It hears only a leader that the other voters have replaced.
    case deposedLeader
  }

  package var seed: UInt64
  package var steps: [Step]
  /// The handicap of the first failover. Any 6 seeds in a row have each. Later ones are random.
  package var handicap: Handicap
  package var hasThirdSite: Bool
  /// Whether all nodes keep their data in memory. They can only switch then, and must not claim more.
  package var isInMemory: Bool
  package var roundTrip: Int
  package var usesLeases: Bool
  package var hasShortLog: Bool

  package init(seed: UInt64) {
    var random = RandomSource(seed: RandomSource.mix(seed ^ 0xC4A1))
    self.seed = seed
    handicap = Handicap.allCases[Int(seed % UInt64(Handicap.allCases.count))]
    let second = random.pick(Step.allCases)
    steps = [.failover, second, second == .split ? .split : random.pick(Step.allCases)].shuffled(
      using: &random)
    isInMemory = seed % 25 == 24
    if isInMemory { steps = [.drill, .switchover, .drill] }
    hasThirdSite = handicap == .interruptedSwitch || random.oneIn(4)
    roundTrip = random.pick([20, 60, 120])
    (usesLeases, hasShortLog) = (random.oneIn(3), random.oneIn(4))
  }
}
