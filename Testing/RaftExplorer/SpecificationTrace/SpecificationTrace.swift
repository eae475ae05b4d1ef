import RaftCore

/// Produces traces of the core in the vocabulary of a published TLA+ specification of Raft. A model checker
/// can then decide whether an independently written specification allows the core's behavior.
///
/// A trace is newline-delimited JSON with one event per line. It covers all nodes, in causal order.
/// `Docs/internals/specification-traces.md` explains each line, and lists the deliberate differences of
/// this core that the scenarios avoid.
package struct SpecificationTrace {
  /// The scenario that a trace shows.
  package enum Scenario: String, CaseIterable, Hashable, Sendable {
    /// Several leaders in succession, with one campaign at a time.
    case election
    /// A leader replicates bursts of entries.
    case replication
    /// A leader replicates over a network that loses, duplicates and reorders messages.
    case lossAndDuplication = "loss-and-duplication"
    /// Two nodes campaign in the same term and split the vote.
    case competingCandidates = "competing-candidates"
    /// A leader returns from a partition with entries that no other node has.
    case divergingLeader = "diverging-leader"
    /// Followers crash, some of them during a write, and restart.
    case followerRestarts = "follower-restarts"
    /// Leaders crash, and restart as followers of another leader.
    case leaderRestarts = "leader-restarts"
    /// A new node joins as a learner, catches up, and becomes a voter.
    case learner
    /// The leader removes a voter.
    case removal
    /// A new node needs entries that are already compacted, and receives a snapshot.
    case snapshot
  }

  /// All scenarios, in the best order to read them.
  package static var scenarios: [Scenario] { Scenario.allCases }

  /// Returns the trace of one run. It has 300 to 1,000 lines, each a JSON object without a line break. The
  /// same seed produces the same trace in every process.
  package static func lines(of scenario: Scenario, seed: UInt64) -> [String] {
    do {
      var world = try SpecificationTraceCluster(voters: scenario.voters, seed: seed)
      try world.play(scenario)
      return world.lines
    } catch {
      preconditionFailure("a scenario starts nodes from states that they themselves have left: \(error)")
    }
  }
}

extension SpecificationTrace.Scenario {
  /// The initial number of voters.
  fileprivate var voters: Int {
    switch self {
    case .competingCandidates: 4
    case .removal: 5
    default: 3
    }
  }
}
