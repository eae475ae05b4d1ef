import RaftCSystem

/// The maximum number of files and connections that the process may have open.
package enum OpenFileLimit {
  #if canImport(Darwin)
  private static let resource = RLIMIT_NOFILE
  /// macOS reports no hard limit, but has this one.
  private static var systemMax: rlim_t {
    var (count, size) = (Int32(0), MemoryLayout<Int32>.size)
    return rlim_t(sysctlbyname("kern.maxfilesperproc", &count, &size, nil, 0) == 0 ? count : OPEN_MAX)
  }
  #else
  private static let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
  private static let systemMax = rlim_t.max
  #endif

  /// The current limit, and the maximum to which the process may raise it. Nil if the system does not report
  /// them.
  package static var current: (now: UInt64, most: UInt64)? {
    var limit = rlimit()
    guard getrlimit(resource, &limit) == 0 else { return nil }
    return (UInt64(min(limit.rlim_cur, systemMax)), UInt64(min(limit.rlim_max, systemMax)))
  }

  /// Raises the limit to `count`, or to the maximum that the process may set.
  ///
  /// - Returns: Whether this succeeded. If not, `errno` contains the reason.
  package static func raise(to count: UInt64) -> Bool {
    var limit = rlimit()
    guard getrlimit(resource, &limit) == 0 else { return false }
    limit.rlim_cur = min(rlim_t(count), limit.rlim_max, systemMax)
    return setrlimit(resource, &limit) == 0
  }
}
