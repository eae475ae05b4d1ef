import RaftCore

/// The first term of a cluster that a restore or a recovery has made.
///
/// Terms are fencing tokens, and only the calendar shows how far the former cluster can have come. Counter-example to
/// adding a large number: one snapshot is restored twice, and both clusters hand out the same tokens.
enum FirstTermAfterRecovery {
  /// The highest such term.
  static var highest: UInt64 { Revision.millisecondsMax }

  /// Returns a node's log with that term if this is the first start of such a cluster, and otherwise unchanged.
  ///
  /// The node does this, and not the tool that made its directory, because only the node knows which versions may join.
  static func raising(_ log: RecoveredState<Bytes>, of node: NodeID, announcing level: UInt8, at date: UInt64)
    -> RecoveredState<Bytes>
  {
    let last = log.entries.last?.id ?? log.base
    // A sole member that has ever run has voted for itself. The log of an initial member has one entry.
    guard log.hardState == HardState(term: last.term, votedFor: nil), last.index > LogIndex(1),
      let configuration = finalConfiguration(of: log), configuration.members.map(\.id) == [node]
    else { return log }
    let passed = Revision.milliseconds(until: date)
    // A new member of version 0.5 ignores a leader whose term is further ahead than `missedTermsMax`.
    let mayHaveOldMembers = max(level, configuration.level) < FeatureLevel.ofDatedTerms
    let term = mayHaveOldMembers ? min(passed / 60_000, DriverCore.missedTermsMax / 2) : passed
    var log = log
    log.hardState = HardState(term: max(last.term, Term(term)), votedFor: nil)
    return log
  }

  /// Returns the configuration with which a log ends; nil if another entry follows it.
  private static func finalConfiguration(of log: RecoveredState<Bytes>) -> Configuration? {
    guard let entry = log.entries.last else { return log.baseConfiguration?.configuration }
    if case .configuration(let configuration) = entry.content { return configuration }
    return nil
  }
}
