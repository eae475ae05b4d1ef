/// Majority decisions. In a joint configuration, *each* half needs its own majority (thesis §4.3).
enum Quorum {
  /// Returns the highest value that a majority of `voters` has reached. If the values are match indexes, this
  /// is the commit index.
  ///
  /// This sorts the values, as the definition says. "Optimized" scans have hidden commits of entries that no
  /// majority held (scenario 2).
  static func agreed(
    _ voters: [NodeID], scratch: inout [UInt64], value: (NodeID) -> UInt64
  ) -> UInt64 {
    guard !voters.isEmpty else { return .max }
    if scratch.count < voters.count { scratch = Array(repeating: 0, count: voters.count) }
    for (count, voter) in voters.enumerated() {
      let reached = value(voter)
      var place = count
      while place > 0, scratch[place - 1] < reached {
        scratch[place] = scratch[place - 1]
        place -= 1
      }
      scratch[place] = reached
    }
    return scratch[voters.count / 2]
  }

  /// Returns the highest value that a majority in each half of a configuration has reached.
  static func agreed(
    _ configuration: Configuration, scratch: inout [UInt64], value: (NodeID) -> UInt64
  ) -> UInt64 {
    let incoming = agreed(configuration.voters, scratch: &scratch, value: value)
    guard configuration.isJoint else { return incoming }
    return min(incoming, agreed(configuration.outgoingVoters, scratch: &scratch, value: value))
  }
}

/// The votes granted and rejected in one campaign.
struct VoteTally: Sendable {
  private(set) var granted: [NodeID] = []
  private(set) var refused: [NodeID] = []
  /// The voters whose logs may have lost their end. See ``Consensus/LostEntryRecovery``.
  private(set) var uncertain: [NodeID] = []

  /// The state of a campaign.
  enum Outcome { case won, lost, open }

  /// Records a reply. Only the first reply from each voter counts, so a duplicate isn't counted twice
  /// (scenario 22).
  mutating func record(_ voter: NodeID, isGranted: Bool, isCertain: Bool = true) {
    guard !granted.contains(voter), !refused.contains(voter) else { return }
    if isGranted { granted.append(voter) } else { refused.append(voter) }
    if !isCertain { uncertain.append(voter) }
  }

  mutating func removeAll() {
    granted.removeAll(keepingCapacity: true)
    refused.removeAll(keepingCapacity: true)
    uncertain.removeAll(keepingCapacity: true)
  }

  /// Returns the outcome under `configuration`. Votes from nodes outside it don't count.
  func outcome(in configuration: Configuration) -> Outcome {
    let incoming = outcome(among: configuration.voters)
    guard configuration.isJoint else { return incoming }
    let outgoing = outcome(among: configuration.outgoingVoters)
    if incoming == .lost || outgoing == .lost { return .lost }
    return incoming == .won && outgoing == .won ? .won : .open
  }

  /// Returns the outcome among `voters`. Winning takes a majority of certain votes, or the votes of all
  /// voters.
  private func outcome(among voters: [NodeID]) -> Outcome {
    var grants = 0
    var refusals = 0
    for voter in voters {
      if granted.contains(voter) { grants += 1 }
      if refused.contains(voter) { refusals += 1 }
    }
    let majority = voters.count / 2 + 1
    let doubts = uncertain.isEmpty ? 0 : voters.count { uncertain.contains($0) && granted.contains($0) }
    if grants - doubts >= majority || grants == voters.count { return .won }
    return refusals > voters.count - majority ? .lost : .open
  }
}
