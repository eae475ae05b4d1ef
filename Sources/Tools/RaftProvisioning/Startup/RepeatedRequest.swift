/// The timing of a request to a backup destination that is repeated, with pauses that double. Times are in milliseconds.
///
/// A blocking request can't be cancelled, so only one runs at a time, and a late answer still counts.
struct RepeatedRequest {
  /// The time after which a destination counts as unreachable.
  static var timeout: UInt64 { 15_000 }

  private let pauseMax: UInt64
  private var pause: UInt64
  private var next: UInt64 = 0
  /// The start of the running request.
  private var start: UInt64?
  private(set) var isOverdue = false

  init(pauses: ClosedRange<UInt64>) { (pause, pauseMax) = (pauses.lowerBound, pauses.upperBound) }

  /// Returns whether to make the request now.
  mutating func begin(at now: UInt64) -> Bool {
    guard start == nil, now >= next else { return false }
    start = now
    return true
  }

  /// Returns true once for a request that has exceeded the timeout.
  mutating func becomesOverdue(at now: UInt64) -> Bool {
    guard let start, !isOverdue, now >= start + Self.timeout else { return false }
    isOverdue = true
    return true
  }

  mutating func didAnswer(at now: UInt64) {
    (start, isOverdue, next) = (nil, false, now + pause)
    pause = min(2 * pause, pauseMax)
  }
}
