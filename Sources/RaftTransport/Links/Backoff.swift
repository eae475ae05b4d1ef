import RaftCore

/// The delay before the next attempt. It doubles each time up to a limit, and is then drawn at random between
/// half and all of that. Nodes that lost each other at the same instant therefore do not dial at the same
/// instant.
package struct Backoff: Sendable {
  /// The first delay before jitter, in milliseconds.
  package let millisecondsMin: UInt64
  /// The maximum delay, in milliseconds.
  package let millisecondsMax: UInt64
  private var ceiling: UInt64
  private var random: RandomSource

  /// Starts with the shortest delay. The same seed yields the same delays.
  package init(millisecondsMin: UInt64, millisecondsMax: UInt64, seed: UInt64) {
    precondition(
      millisecondsMin > 0 && millisecondsMin <= millisecondsMax,
      "a back-off grows from its minimum to its maximum")
    self.millisecondsMin = millisecondsMin
    self.millisecondsMax = millisecondsMax
    ceiling = millisecondsMin
    random = RandomSource(seed: seed)
  }

  /// Returns the delay before the next attempt, in milliseconds.
  package mutating func next() -> UInt64 {
    let delay = draw(below: ceiling)
    ceiling = min(ceiling &* 2, millisecondsMax)
    return delay
  }

  /// Returns a delay as long as after many failures, for an attempt that is unlikely to succeed soon.
  package mutating func nextLongest() -> UInt64 {
    ceiling = millisecondsMax
    return draw(below: ceiling)
  }

  /// Returns to the shortest delay, because the last attempt was a lasting success.
  package mutating func reset() { ceiling = millisecondsMin }

  private mutating func draw(below limit: UInt64) -> UInt64 {
    let half = limit / 2
    return limit - random.next() % (half + 1)
  }
}
