import RaftCore

/// The schedule by which a node resends the batches that its leader may lack. The leader ignores duplicates.
struct ResendTimer: Sendable {
  private static var fullQueueTicks: Int { 10 }
  private static var timeoutMin: Int { 20 }
  private static var timeoutMax: Int { 1_000 }
  private static var bytesPerTick: Int { 4 << 10 }

  /// The time to resend; nil if there is no need.
  private(set) var due: Ticks?
  /// The time since which the leader has held writes without any being applied here, and the number of ticks
  /// after which that suggests a loss.
  private var waitingSince = Ticks.zero
  private var patience = Self.timeoutMin

  /// Plans to resend. If frames were lost because a queue was full, waits a while first.
  mutating func plan(at now: Ticks, isFull: Bool) { due = now + (isFull ? Self.fullQueueTicks : 0) }

  mutating func cancel() { due = nil }

  mutating func didProgress(at now: Ticks) { (waitingSince, patience) = (now, Self.timeoutMin) }

  /// Starts the wait anew, because the batches or their entries are known to be on their way.
  mutating func postpone(at now: Ticks) { waitingSince = now }

  /// Returns whether no batch has been applied for a long time. The next wait is then longer.
  /// Counter-example to relying on connection events: the leader's host closes a connection before it has
  /// read everything. The batch is lost, the next connection is reported before the end of this one, and
  /// clients wait until there is another leader.
  ///
  /// Many bytes get more time, because needless copies of them would block a narrow link.
  mutating func suspectsLoss(of bytes: Int, at now: Ticks) -> Bool {
    guard now >= waitingSince + patience,
      now >= waitingSince + (patience + min(bytes / Self.bytesPerTick, Self.timeoutMax / 4))
    else { return false }
    (waitingSince, patience) = (now, min(2 * patience, Self.timeoutMax))
    return true
  }
}
