import RaftTransport

/// The time by which a call must end, on the clock of the store's loop.
struct Deadline: Sendable {
  private(set) var instant = Duration.zero
  /// The loop; nil if the time never comes.
  private var loop: EventLoop?

  /// The longest wait. A longer one means the same, and would overflow the clocks.
  static let longest = Duration.seconds(100 * 365 * 86_400)

  static var never: Deadline { Deadline() }

  private init() {}

  init(after timeout: Duration, on loop: EventLoop) {
    instant = .nanoseconds(loop.nanoseconds) + min(max(timeout, .zero), Self.longest)
    self.loop = loop
  }

  func extended(by duration: Duration) -> Deadline {
    var later = self
    later.instant += duration
    return later
  }

  var remaining: Duration { loop.map { instant - .nanoseconds($0.nanoseconds) } ?? Self.longest }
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
