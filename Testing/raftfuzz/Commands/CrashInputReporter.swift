import RaftSystem

/// Reports the current input if the process traps or exceeds its time limit.
enum CrashInputReporter {
  private static let bytesMax = 4_096
  /// The text, with a terminating zero byte. Only the main thread writes it, and a signal handler reads it.
  nonisolated(unsafe) private static let text = UnsafeMutablePointer<UInt8>.allocate(capacity: bytesMax + 1)

  /// Installs handlers for the signals that end a process.
  static func prepare() {
    text[0] = 0
    for number in [SIGILL, SIGTRAP, SIGSEGV, SIGBUS, SIGFPE, SIGABRT, SIGPROF] {
      signal(number) { number in
        CrashInputReporter.tell()
        signal(number, SIG_DFL)
        raise(number)
      }
    }
  }

  /// Records the description of the next input.
  static func note(_ description: String) {
    var length = 0
    for byte in description.utf8.prefix(bytesMax) {
      text[length] = byte
      length += 1
    }
    text[length] = 0
  }

  private static func tell() {
    var newline = UInt8(ascii: "\n")
    write(2, &newline, 1)
    write(2, text, strlen(UnsafeRawPointer(text).assumingMemoryBound(to: CChar.self)))
    write(2, &newline, 1)
  }
}

/// The processor time that this thread has used. On a busy machine, wall-clock time would make everything
/// seem slow.
enum ProcessorTime {
  static var milliseconds: Double {
    var time = timespec()
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
    return Double(time.tv_sec) * 1e3 + Double(time.tv_nsec) / 1e6
  }

  /// Ends the process with a signal after the given additional processor time. With 0, there is no limit.
  static func limit(milliseconds: Int) { ProcessResourceUsage.limitProcessorTime(milliseconds: milliseconds) }
}
