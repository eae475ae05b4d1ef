import RaftCore

/// The events that two sites go through while they back up to one destination.
package struct RestorePlan: Sendable {
  package enum Episode: String, CaseIterable, Sendable {
    /// The standby is cut off, fails over, and is wiped, while the active site goes on writing.
    case drill = "drills"
    /// The same, but the active site gets no write.
    case idleDrill = "drills beside an idle site"
    case crash = "failovers after a crash"
    /// The former site goes on writing until it is fenced.
    case partition = "failovers in a partition"
    case switchover = "switches"
  }

  /// The way in which a restore chooses a cluster.
  package enum Rule: Sendable {
    case product
    /// A planted bug: a failover's child always wins.
    case newestChild
  }

  package let seed: UInt64
  package var episodes: [Episode]
  package var rule = Rule.product

  package init(seed: UInt64) {
    var random = RandomSource(seed: RandomSource.mix(seed))
    self.seed = seed
    // An idle site takes half a minute to notice a drill, so that case is rare.
    episodes = (0..<3).map { _ in
      random.oneIn(12) ? .idleDrill : random.pick([.drill, .drill, .crash, .partition, .switchover])
    }
  }
}
