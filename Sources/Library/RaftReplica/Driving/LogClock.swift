import RaftCore

/// The time in the log, which leaders stamp into their proposals. It never stops and never jumps.
///
/// All nodes track it, so that the next leader continues where the last one stopped. Between two stamps, it
/// follows the monotonic clock, and drifts toward the time of day by a tenth of the elapsed time. A
/// ten-second lock therefore lasts between nine and eleven seconds, no matter how wrong a clock is.
///
/// Counter-example to stamping the time of day, or the last stamp if that is later: a leader's clock is an
/// hour ahead. The next leader's clock is right, so it stamps the same time for an hour, and nothing expires.
///
/// While no node knows the time in the log, the time of day is used, because nothing else shows how long a
/// cluster was down.
struct LogClock: Sendable {
  /// The maximum difference between the time of day and the estimate, in milliseconds. It exceeds the usual
  /// corrections of synchronized clocks, and the length of a tick.
  static let slackMilliseconds: UInt64 = 250
  /// The divisor for the maximum adjustment: the estimate gains or loses at most this fraction of the elapsed
  /// time.
  private static let share: UInt64 = 10

  private let tickMilliseconds: UInt64
  private var ticks: Ticks
  /// The estimated time, in milliseconds since 1970.
  private var estimate: UInt64
  /// Whether the time in the log is known. Until then, the clock shows the time of day.
  private(set) var isSet = false

  init(startingAt moment: MonotonicAndWallTime, tickMilliseconds: Int) {
    self.tickMilliseconds = UInt64(max(1, tickMilliseconds))
    ticks = moment.ticks
    estimate = moment.wallMilliseconds
  }

  /// Advances the clock to `moment`.
  mutating func advance(to moment: MonotonicAndWallTime) {
    let wall = moment.wallMilliseconds
    guard isSet else {
      (ticks, estimate) = (max(ticks, moment.ticks), wall)
      return
    }
    guard moment.ticks > ticks else { return }
    let passed = (moment.ticks.rawValue - ticks.rawValue).multipliedReportingOverflow(by: tickMilliseconds)
    // For a shorter time, the adjustment would round down to zero.
    guard !passed.overflow, passed.partialValue >= Self.share else { return }
    ticks = moment.ticks
    let mostDrawn = passed.partialValue / Self.share
    let (expected, isTooLate) = estimate.addingReportingOverflow(passed.partialValue)
    guard !isTooLate else { return }
    estimate =
      wall > expected
      ? expected + min(wall - expected, mostDrawn) : expected - min(expected - wall, mostDrawn)
  }

  /// Continues from `time`, which is the time in the log at `moment`.
  mutating func set(to time: UInt64, at moment: MonotonicAndWallTime) {
    isSet = true
    ticks = max(ticks, moment.ticks)
    guard time != moment.wallMilliseconds else {
      estimate = time
      return
    }
    // Choose the estimate so that the clock reads `time` now. That is then the edge of the slack nearest to
    // the time of day.
    let (latest, isTooLate) = time.addingReportingOverflow(Self.slackMilliseconds)
    estimate =
      time >= moment.wallMilliseconds
      ? (isTooLate ? .max : latest) : time - min(time, Self.slackMilliseconds)
  }

  /// Returns the time in the log at `moment`, to which the clock must have been advanced.
  func time(at moment: MonotonicAndWallTime) -> UInt64 {
    let lowest = estimate - min(estimate, Self.slackMilliseconds)
    let (highest, isTooLate) = estimate.addingReportingOverflow(Self.slackMilliseconds)
    return min(max(moment.wallMilliseconds, lowest), isTooLate ? .max : highest)
  }
}
