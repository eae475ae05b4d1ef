/// The time by which a call must end.
struct Deadline: Sendable {
  let instant: ContinuousClock.Instant

  /// The longest wait. A longer one means the same, and would overflow the clocks.
  static let longest = Duration.seconds(100 * 365 * 86_400)

  init(after timeout: Duration) { instant = .now + min(max(timeout, .zero), Self.longest) }

  init(at instant: ContinuousClock.Instant) { self.instant = instant }

  static var never: Deadline { Deadline(after: longest) }

  var remaining: Duration { instant - .now }
  var hasPassed: Bool { remaining <= .zero }
}

extension Duration {
  /// The duration in milliseconds, rounded up; 0 if it is negative, and at most twice ``Deadline/longest``.
  var millisecondsRoundedUp: UInt64 {
    let (seconds, attoseconds) = Swift.min(Swift.max(self, .zero), Deadline.longest * 2).components
    let millisecond: Int64 = 1_000_000_000_000_000
    return UInt64(seconds * 1_000 + (attoseconds + millisecond - 1) / millisecond)
  }
}
