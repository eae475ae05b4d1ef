/// The system's clocks.
package enum SystemClock {
  #if canImport(Darwin)
  /// A clock that never goes backward, and includes time asleep.
  package static var continuous: clockid_t { CLOCK_MONOTONIC }
  /// A clock that is quick to read, and moves only every few milliseconds.
  package static var coarse: clockid_t { CLOCK_MONOTONIC_RAW_APPROX }
  #else
  /// A clock that never goes backward, and includes time asleep.
  package static var continuous: clockid_t { CLOCK_BOOTTIME }
  /// A clock that is quick to read, and moves only every few milliseconds.
  package static var coarse: clockid_t { CLOCK_MONOTONIC_COARSE }
  #endif

  /// Returns the time of a clock in nanoseconds.
  package static func nanoseconds(_ clock: clockid_t) -> UInt64 {
    var time = timespec()
    clock_gettime(clock, &time)
    return UInt64(max(time.tv_sec, 0)) &* 1_000_000_000 &+ UInt64(time.tv_nsec)
  }

  /// Returns the time of a clock in microseconds.
  package static func microseconds(_ clock: clockid_t) -> UInt64 { nanoseconds(clock) / 1_000 }

  /// The time of a monotonic clock, for deadlines.
  package static var milliseconds: Int { Int(microseconds(CLOCK_MONOTONIC) / 1_000) }
}
