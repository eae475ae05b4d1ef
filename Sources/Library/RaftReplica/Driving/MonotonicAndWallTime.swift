import RaftCore

/// A point in time on the two clocks that a replica needs.
package struct MonotonicAndWallTime: Hashable, Sendable {
  /// The monotonic time, which drives timers and includes time spent suspended.
  package var ticks: Ticks
  /// The time of the machine's clock, in milliseconds since 1970.
  package var wallMilliseconds: UInt64

  package init(ticks: Ticks, wallMilliseconds: UInt64) {
    self.ticks = ticks
    self.wallMilliseconds = wallMilliseconds
  }
}
