import Synchronization

/// Turns signals into bytes that `poll` can wait for. A process has at most one.
package struct SignalPipe: Sendable {
  private static let writingEnd = Atomic<Int32>(-1)

  /// The descriptor that is readable after a signal.
  package let descriptor: Int32

  /// Catches SIGCHLD and these signals. One that is ignored, as under `nohup`, stays so.
  package init?(catching numbers: [Int32]) {
    var ends: [Int32] = [0, 0]
    guard pipe(&ends) == 0 else { return nil }
    for end in ends {
      _ = fcntl(end, F_SETFD, FD_CLOEXEC)
      _ = fcntl(end, F_SETFL, O_NONBLOCK)
    }
    descriptor = ends[0]
    Self.writingEnd.store(ends[1], ordering: .sequentiallyConsistent)
    var action = sigaction()
    action.sa_flags = SA_SIGINFO | SA_RESTART
    #if canImport(Darwin)
    action.__sigaction_u.__sa_sigaction = { number, details, _ in
      SignalPipe.note(number, isFromSystem: details?.pointee.si_pid == 0)
    }
    #else
    action.__sigaction_handler.sa_sigaction = { number, details, _ in
      SignalPipe.note(number, isFromSystem: (details?.pointee.si_code ?? 0) > 0)
    }
    #endif
    var caught = sigset_t()
    sigemptyset(&caught)
    for number in [SIGCHLD] + numbers {
      // Swift's runtime may have a handler for SIGQUIT. Handlers can't be compared, but SIG_IGN is 1.
      let isIgnored = withUnsafeBytes(of: signal(number, SIG_IGN)) { $0.load(as: Int.self) == 1 }
      guard number == SIGCHLD || !isIgnored else { continue }
      sigaction(number, &action, nil)
      sigaddset(&caught, number)
    }
    pthread_sigmask(SIG_UNBLOCK, &caught, nil)
  }

  private static func note(_ number: Int32, isFromSystem: Bool) {
    let reason = errno
    var byte = Int8(truncatingIfNeeded: isFromSystem ? -number : number)
    _ = write(writingEnd.load(ordering: .sequentiallyConsistent), &byte, 1)
    errno = reason
  }

  /// Makes the descriptor readable, as the end of a child does.
  package func wake() { Self.note(SIGCHLD, isFromSystem: false) }

  /// Returns the signals that have arrived, except SIGCHLD. Those of a terminal are from the system.
  package func take() -> [(number: Int32, isFromSystem: Bool)] {
    var bytes = [Int8](repeating: 0, count: 64)
    let count = read(descriptor, &bytes, 64)
    return bytes.prefix(max(count, 0)).filter { Int32($0.magnitude) != SIGCHLD }.map {
      (Int32($0.magnitude), $0 < 0)
    }
  }
}
