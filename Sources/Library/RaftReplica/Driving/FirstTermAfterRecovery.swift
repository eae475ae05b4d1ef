import RaftCore

/// The first term of a cluster that a restore or a recovery has made.
///
/// Terms are fencing tokens, and only the calendar shows how far the former cluster can have come. Counter-example to
/// adding a large number: one snapshot is restored twice, and both clusters hand out the same tokens.
enum FirstTermAfterRecovery {
  /// The highest such term.
  static var highest: UInt64 { Revision.millisecondsMax }

  /// Returns a node's log with that term if this is the first start of such a cluster, and otherwise unchanged.
  static func raising(_ log: RecoveredState<Bytes>, of node: NodeID, at date: UInt64) -> RecoveredState<Bytes>
  {
    let last = log.entries.last?.id ?? log.base
    // A sole member that has ever run has voted for itself. The log of an initial member has one entry.
    guard log.hardState == HardState(term: last.term, votedFor: nil), last.index > LogIndex(1),
      let configuration = finalConfiguration(of: log), configuration.members.map(\.id) == [node]
    else { return log }
    let term = Revision.milliseconds(until: date)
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

extension ClusterID {
  /// The low 24 bits in the ID of a cluster that has begun empty, but with a term from the calendar. The ID is the only thing that
  /// all its members and backups have, whichever stores they get later.
  private static var datedMark: UInt64 { 0xD4_7ED5 }

  var markedAsDated: ClusterID { ClusterID(rawValue << 24 | Self.datedMark) }

  /// Returns whether a restore, a recovery or a fork has made this cluster, given any of its terms. Such a cluster derives its first
  /// term from the calendar, at least from the minutes since 2025, whereas an empty durable one counts from 1.
  package func isSuccessor(in term: Term) -> Bool {
    term.rawValue >= 100_000 && rawValue & 0xFF_FFFF != Self.datedMark
  }
}
