import RaftCore

/// The leader's part in the checks: it decides when the next one is due.
struct ConsistencyCheckSchedule: Sendable {
  /// The last request that this node has appended.
  private var requested = EntryID.zero
  /// The time since which the latest check has been outdated.
  private var outdatedSince: Ticks?
  /// The end of the log when the level could first have risen, and the configuration at that time.
  private var raise: (after: EntryID, configuration: Configuration)?

  mutating func didRequest(at entry: EntryID) { (requested, outdatedSince) = (entry, nil) }

  /// Makes the level wait for a new check.
  mutating func restartRaise() { raise = nil }

  /// Returns whether this leader may raise the level, which all members support. If not, plans the check that
  /// must pass first.
  ///
  /// Only a check counts that this leader began since then. Counter-example to any passed check: it ran before
  /// the last member was upgraded, and that member reads its old log differently now.
  mutating func permitsRaise(by ledger: ConsistencyCheckTable, last: EntryID, in node: ConsistencyCheckInputs)
    -> Bool
  {
    guard let start = startOfRaise(in: node) else {
      raise = (last, node.configuration)
      return false
    }
    return ledger.differing == nil && ledger.complete?.entry ?? .zero > start
  }

  /// Returns the entry after which a check must pass for the level to rise; nil unless the level is waiting for one.
  private func startOfRaise(in node: ConsistencyCheckInputs) -> EntryID? {
    guard let raise, raise.after.term == node.term, raise.configuration == node.configuration else {
      return nil
    }
    return raise.after
  }

  /// Returns whether this leader should request a check now.
  mutating func isDue(after checks: ConsistencyChecker, in node: ConsistencyCheckInputs) -> Bool {
    guard node.applied.term == node.term, node.applied >= requested, !checks.isRunning(in: node) else {
      return false
    }
    guard !checks.awaitsUpgrade(in: node) else { return false }
    // After a difference, the level waits for more than a check.
    let raiseAfter = checks.record.ledger.differing == nil ? startOfRaise(in: node) : nil
    if isUrgent(after: checks, raiseAfter: raiseAfter, in: node) { return true }
    outdatedSince = checks.isOutdated(in: node) ? outdatedSince ?? node.now : nil
    guard let outdatedSince else { return false }
    let wait = raiseAfter == nil ? checks.settleMilliseconds : 1_000
    return node.now >= outdatedSince + Int(wait) / node.tickMilliseconds
  }

  /// Returns whether the interval has passed, or the level or a member is waiting for a check.
  private func isUrgent(
    after checks: ConsistencyChecker, raiseAfter: EntryID?, in node: ConsistencyCheckInputs
  ) -> Bool {
    let latest = checks.record.ledger.latest
    let entry = latest?.entry ?? .zero
    if let latest, node.age(of: latest) >= checks.intervalMilliseconds ?? .max { return true }
    if let raiseAfter, entry <= raiseAfter { return true }
    return node.configuration.members.contains { member in
      checks.note(of: member.id, in: node)?.wantsAfter.map { entry <= $0 && $0 <= node.applied } ?? false
    }
  }
}
