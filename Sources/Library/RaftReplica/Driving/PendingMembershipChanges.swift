import RaftCore

/// The configuration changes that this leader has started and callers are waiting for, in log order.
struct PendingMembershipChanges: Sendable {
  struct Change: Sendable {
    let ticket: UInt64
    let entry: EntryID
    let deadline: Ticks
  }

  private var changes: [Change] = []

  var count: Int { changes.count }

  mutating func add(_ change: Change) { changes.append(change) }

  /// Removes and returns the changes at or before `index` in the log.
  mutating func takeAll(through index: LogIndex) -> [Change] { take { $0.entry.index <= index } }

  /// Removes and returns the changes whose deadline has passed.
  mutating func expire(at now: Ticks) -> [Change] { take { $0.deadline <= now } }

  /// Removes and returns the changes with certain tickets.
  mutating func cancel(where isCancelled: (UInt64) -> Bool) -> [Change] { take { isCancelled($0.ticket) } }

  private mutating func take(_ isDue: (Change) -> Bool) -> [Change] {
    guard !changes.isEmpty else { return [] }
    let taken = changes.filter(isDue)
    changes.removeAll(where: isDue)
    return taken
  }
}
