import RaftCore
import RaftSystem

/// Reports the current input if the process traps or exceeds its time limit.
enum LastWords {
  private static let bytesMax = 4_096
  /// The text, with a terminating zero byte. The process has only one thread. It writes the text, and reads
  /// it in a signal handler.
  nonisolated(unsafe) private static let text = UnsafeMutablePointer<UInt8>.allocate(capacity: bytesMax + 1)

  /// Installs handlers for the signals that end a process.
  static func prepare() {
    text[0] = 0
    for number in [SIGILL, SIGTRAP, SIGSEGV, SIGBUS, SIGFPE, SIGABRT, SIGPROF] {
      signal(number) { number in
        LastWords.tell()
        signal(number, SIG_DFL)
        raise(number)
      }
    }
  }

  /// Records the next input. The text consists of numbers that identify the input, followed by the start of
  /// its words.
  static func note(_ place: String, _ words: [Bytes]) {
    var length = 0
    func add(_ bytes: some Sequence<UInt8>) {
      for byte in bytes where length < bytesMax {
        text[length] = (0x20...0x7E).contains(byte) ? byte : UInt8(ascii: ".")
        length += 1
      }
    }
    add(place.utf8)
    for word in words {
      guard length < bytesMax else { break }
      add(" ".utf8)
      add(word.prefix(80))
      if word.count > 80 { add("...(\(word.count) bytes)".utf8) }
    }
    text[length] = 0
  }

  /// The current text.
  static var current: String { String(cString: text) }

  private static func tell() {
    var newline = UInt8(ascii: "\n")
    write(2, &newline, 1)
    write(2, text, strlen(UnsafeRawPointer(text).assumingMemoryBound(to: CChar.self)))
    write(2, &newline, 1)
  }
}

/// The processor time that this process has used. On a busy machine, wall-clock time would make everything
/// seem slow.
enum ProcessorTime {
  static var milliseconds: Double {
    var time = timespec()
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time)
    return Double(time.tv_sec) * 1e3 + Double(time.tv_nsec) / 1e6
  }

  /// Ends the process with a signal after the given additional processor time. With 0, there is no limit.
  static func limit(milliseconds: Int) {
    var timer = itimerval()
    timer.it_value = timeval(tv_sec: milliseconds / 1_000, tv_usec: milliseconds % 1_000 * 1_000)
    _ = setitimer(__itimer_which_t(ITIMER_PROF.rawValue), &timer, nil)
  }
}
