import Synchronization

extension ProcessResourceUsage {
  /// The last count, and the second at which it was taken.
  private static let counted = Mutex<(second: Int, count: Int)?>(nil)
  private static let countSeconds = 5
  #if canImport(Darwin)
  private static let descriptorDirectory = "/dev/fd"
  #else
  private static let descriptorDirectory = "/proc/self/fd"
  #endif

  /// The number of files and connections that this process has open.
  ///
  /// Counting takes a microsecond for each, so the count is cached. A client can ask for it thousands of
  /// times at once.
  package static var openFiles: Int {
    var now = timespec()
    clock_gettime(CLOCK_MONOTONIC, &now)
    return Self.counted.withLock { counted in
      if let counted, now.tv_sec < counted.second + Self.countSeconds { return counted.count }
      // One of the names belongs to the open directory itself.
      let count = FileSystemCalls.names(in: descriptorDirectory)?.dropFirst().count ?? 0
      counted = (now.tv_sec, count)
      return count
    }
  }
}
