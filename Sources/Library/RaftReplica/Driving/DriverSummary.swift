import RaftCore

/// The values that an observer checks constantly.
package struct DriverSummary: Hashable, Sendable {
  package var term: Term
  package var isLeader: Bool
  package var commitIndex: LogIndex
  package var appliedIndex: LogIndex
  package var lastEntry: EntryID
  package var baseIndex: LogIndex
  package var configuration: Configuration
  /// The latest time at which the shell must update the time.
  package var nextDeadline: Ticks
}

extension Driver {
  /// Returns the current values. The method changes nothing, but is `mutating` so that a driver inside an
  /// object is accessed in place instead of being copied.
  package mutating func glance() -> DriverSummary {
    DriverSummary(
      term: core.node.term, isLeader: core.node.isLeader, commitIndex: core.node.commitIndex,
      appliedIndex: core.node.appliedIndex, lastEntry: core.node.lastEntry, baseIndex: core.node.baseIndex,
      configuration: core.node.configuration, nextDeadline: core.nextDeadline)
  }

  /// Reads the protocol's state in place.
  package mutating func withNode<Result>(_ look: (borrowing RaftNode<Bytes>) -> Result) -> Result {
    look(core.node)
  }
}
