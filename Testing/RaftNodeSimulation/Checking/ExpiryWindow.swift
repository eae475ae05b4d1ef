/// The times between which a value expires, on the simulator's clock and in nanoseconds. No node is asked for the time.
///
/// A write gets its timestamp after it is sent, and before any reply shows that it has run. All machines of these runs have
/// the true time of day, so only the rules of `LogClock` let the clocks of the writer and of a reader differ.
struct ExpiryWindow {
  /// The interval at which a node advances its estimate of the log's time.
  private static let tick = UInt64.milliseconds(10)
  /// The distance from the leader's time that a follower leaves uncorrected, and with which it goes on if it is elected.
  private static let slack = UInt64.milliseconds(250)
  /// The largest difference between the clocks of two nodes: the slack, and for each clock the rounding to a tick.
  static let tolerance = slack + 2 * tick

  private let lifetime: UInt64
  private let earliest: UInt64
  /// The time from which no read may begin and find the value; nil while the write may yet run.
  private var latest: UInt64?

  init(lifetime: UInt64, sentAt time: UInt64) {
    self.lifetime = lifetime
    earliest = time + lifetime - Self.tolerance
  }

  /// Records that a reply has shown the write to have run.
  mutating func confirm(at time: UInt64) { latest = latest ?? time + lifetime + Self.tolerance }

  /// Returns whether a read that begins at a time must not find the value.
  func hasPassed(at time: UInt64) -> Bool { time >= latest ?? .max }

  /// Returns whether the value can have had that much time left at some moment of a read.
  func allows(remaining: UInt64, during read: ClosedRange<UInt64>) -> Bool {
    read.upperBound + remaining >= earliest && !hasPassed(at: read.lowerBound + remaining)
  }
}
