import RaftSystem

/// One end of the connection between a ``SupervisedProcess`` and its ``ChildProcessSupervisor``. It never blocks.
struct LinkToChildSupervisor: Sendable {
  /// The meaning of a message's number. Times are those of ``now``.
  enum Message: Int {
    /// The time for SIGTERM, unless a later message moves it.
    case terminateAt
    /// The time for SIGKILL, unless a later message moves it.
    case killAt
    /// The milliseconds between an immediate SIGTERM and SIGKILL.
    case endWithin
    /// A signal for the command.
    case signal
    /// From the guard: the status of a command that has ended by itself.
    case ended
    /// From the guard: it has ended the command.
    case cutShort
    /// The milliseconds for which other processes may outlive the command.
    case linger
    /// Those that are left then keep running.
    case leaveRunning
    /// From the guard: the command is gone, but other processes may be left.
    case exited
    /// A signal that the command has already got.
    case terminalSignal
  }

  /// The milliseconds of a clock that all processes share, and that runs while the machine sleeps.
  static var now: Int { Int(SystemClock.microseconds(SystemClock.continuous) / 1_000) }

  let descriptor: Int32

  init(_ descriptor: Int32) {
    self.descriptor = descriptor
    _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
    _ = fcntl(descriptor, F_SETFL, O_NONBLOCK)
  }

  func send(_ message: Message, _ number: Int = 0) {
    var word = number << 8 | message.rawValue
    _ = write(descriptor, &word, MemoryLayout<Int>.size)
  }

  /// Passes on the messages that have arrived, and returns whether the other end is still open.
  @discardableResult
  func receive(_ take: (Message, Int) -> Void) -> Bool {
    while true {
      var word = 0
      let count = read(descriptor, &word, MemoryLayout<Int>.size)
      guard count > 0 else { return count < 0 && errno == EAGAIN }
      if let message = Message(rawValue: word & 0xFF) { take(message, word >> 8) }
    }
  }
}
