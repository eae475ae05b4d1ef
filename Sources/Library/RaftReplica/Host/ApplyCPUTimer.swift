import RaftSystem

/// Takes most of the waiting for a processor or a disk out of the time that applying took. Counter-example to flushing by
/// the whole time: a slower node writes smaller files, compacts more often, and gets slower still.
struct ApplyCPUTimer {
  private var uncounted: UInt64 = 0
  /// The thread's processor time at the last reading, in milliseconds.
  private var lastUsed: UInt64 = 0

  /// The time of applying between two readings, each of which is a system call.
  private static var stepMilliseconds: UInt64 { 100 }

  /// Returns the milliseconds that count toward a flush, after applying took some more. At least an eighth of them counts,
  /// because a restart may have to wait just as long.
  ///
  /// - Parameter readUsed: Returns the processor time of the current thread, in milliseconds.
  @inline(never)
  mutating func count(
    _ milliseconds: UInt64,
    readUsed: () -> UInt64 = { SystemClock.nanoseconds(CLOCK_THREAD_CPUTIME_ID) / 1_000_000 }
  ) -> UInt64 {
    uncounted += milliseconds
    guard uncounted >= Self.stepMilliseconds else { return 0 }
    let used = readUsed()
    defer { (uncounted, lastUsed) = (0, used) }
    // If the loop has changed its thread, the difference means nothing, but the bounds hold.
    return max(min(uncounted, used &- lastUsed), uncounted / 8)
  }
}
