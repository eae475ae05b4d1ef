import RaftCSystem

/// The resources that this process uses, with calls that differ between systems.
package enum ProcessResourceUsage {
  /// The use so far.
  package static var current: rusage {
    var usage = rusage()
    #if canImport(Glibc)
    getrusage(RUSAGE_SELF.rawValue, &usage)
    #else
    getrusage(RUSAGE_SELF, &usage)
    #endif
    return usage
  }

  /// The processor time so far.
  package static var microseconds: (user: UInt64, system: UInt64) {
    func count(_ time: timeval) -> UInt64 { UInt64(max(time.tv_sec, 0)) * 1_000_000 + UInt64(time.tv_usec) }
    let usage = current
    return (count(usage.ru_utime), count(usage.ru_stime))
  }

  /// The memory in use; 0 if the system doesn't tell.
  package static var residentBytes: Int { memory?.resident ?? 0 }

  /// The resident memory, the part of it that files back, and the memory that `ulimit -d` counts; nil if the system
  /// doesn't tell.
  package static var memory: (resident: Int, files: Int, data: Int)? {
    #if canImport(Darwin)
    return (Int(clamping: csystem_resident_bytes()), 0, 0)
    #else
    let text = FileSystemCalls.text(of: "/proc/self/statm", upTo: 256) ?? ""
    let sizes = text.utf8.split(separator: 0x20).map { Int(Substring($0)) ?? 0 }
    guard sizes.count >= 6 else { return nil }
    let page = sysconf(Int32(_SC_PAGESIZE))
    return (sizes[1] * page, sizes[2] * page, sizes[5] * page)
    #endif
  }

  /// Raises `SIGPROF` after the given additional processor time. With 0, there is no limit.
  package static func limitProcessorTime(milliseconds: Int) {
    var timer = itimerval()
    timer.it_value = timeval(tv_sec: milliseconds / 1_000, tv_usec: .init(milliseconds % 1_000 * 1_000))
    #if canImport(Glibc)
    _ = setitimer(__itimer_which_t(ITIMER_PROF.rawValue), &timer, nil)
    #else
    _ = setitimer(ITIMER_PROF, &timer, nil)
    #endif
  }
}
