import Synchronization

extension SystemUsage {
  /// The last count, and the second at which it was taken.
  private static let counted = Mutex<(second: Int, count: Int)?>(nil)
  private static let countSeconds = 5

  /// The number of files and connections that this process has open.
  ///
  /// Counting takes a microsecond for each, so the count is cached. A client can ask for it thousands of
  /// times at once.
  package static var openFiles: Int {
    var now = timespec()
    clock_gettime(CLOCK_MONOTONIC, &now)
    return Self.counted.withLock { counted in
      if let counted, now.tv_sec < counted.second + Self.countSeconds { return counted.count }
      let count = Self.openFilesNow
      counted = (now.tv_sec, count)
      return count
    }
  }

  private static var openFilesNow: Int {
    guard let folder = opendir("/proc/self/fd") else { return 0 }
    defer { closedir(folder) }
    var count = 0
    while readdir(folder) != nil { count += 1 }
    // Two of the names are `.` and `..`, and one belongs to the open folder itself.
    return max(0, count - 3)
  }
}
