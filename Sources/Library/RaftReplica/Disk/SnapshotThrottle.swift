/// The rule by which the writer of a snapshot pauses between chunks, so that clients keep the processor and the disk.
///
/// Counter-example to writing at full speed: on a machine without a spare processor, writes queue up for seconds.
struct SnapshotThrottle {
  /// The length of a pause, as a multiple of the time that the chunk before it took.
  private static var pauseFactor: UInt64 { 3 }
  /// How many times faster than the log a snapshot must grow to pause. The log is dropped only once the snapshot is complete.
  private static var lead: Int { 4 }

  private let firstLoggedBytes: Int
  private var lastLoggedBytes: Int
  private var resumedAt: UInt64

  /// - Parameter loggedBytes: A count of the bytes that the log has taken, from any origin.
  init(loggedBytes: Int, at nanoseconds: UInt64) {
    (firstLoggedBytes, lastLoggedBytes, resumedAt) = (loggedBytes, loggedBytes, nanoseconds)
  }

  /// Returns the nanoseconds to wait before the next chunk. There are none if nobody has written since the last call.
  mutating func pause(afterWriting bytes: Int, loggedBytes: Int, at nanoseconds: UInt64) -> UInt64 {
    let isAhead = bytes >= Self.lead * (loggedBytes - firstLoggedBytes)
    let worked = nanoseconds - min(resumedAt, nanoseconds)
    let pause =
      isAhead && loggedBytes > lastLoggedBytes
      ? min(Self.pauseFactor * worked, FrozenStatePause.nanosecondsMax) : 0
    (lastLoggedBytes, resumedAt) = (loggedBytes, nanoseconds + pause)
    return pause
  }
}
