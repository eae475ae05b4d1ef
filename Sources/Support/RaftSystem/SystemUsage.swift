/// The resources that this process uses, with calls that differ between systems.
package enum SystemUsage {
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
