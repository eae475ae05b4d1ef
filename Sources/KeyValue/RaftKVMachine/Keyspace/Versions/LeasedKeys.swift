import RaftCore

/// The keys that stand for a running process: those of locks, and the ``OutageProtectedRenewableKeys`` of registrations.
///
/// They have no past to return to. Counter-example: a revert of a prefix deletes a lock that is held, and a second client gets it.
package enum LeasedKeys {
  /// The endings of the keys of locks and elections.
  package static let lockSuffix = "#raftnode.lock"
  package static let leaderSuffix = "#raftnode.leader"

  package static func isOfLock(_ key: some BidirectionalCollection<UInt8>) -> Bool {
    key.reversed().starts(with: lockSuffix.utf8.reversed())
      || key.reversed().starts(with: leaderSuffix.utf8.reversed())
  }
}
