import RaftCore
import RaftSystem

/// Runs the program that a profile names as its `credential_process`.
enum CredentialProcess {
  private static let outputBytesMax = 1 << 20

  /// Returns what a program prints. Its errors go to the standard error of this process, and not into the
  /// message, which every user of the cluster can read.
  ///
  /// - Parameter seconds: The time after which the program is killed.
  static func output(of words: [String], within seconds: UInt64 = 60) throws(BackupError) -> Bytes {
    func failure(_ reason: String) -> BackupError {
      BackupError("the credential_process \(words[0]) \(reason)")
    }
    var ends: [Int32] = [-1, -1]
    guard pipe(&ends) == 0 else { throw failure("cannot be started: \(systemReason())") }
    for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
    defer { close(ends[0]) }
    var child: pid_t = 0
    let refusal = spawn(words, printingTo: ends[1], as: &child)
    close(ends[1])
    guard refusal == 0 else { throw failure("cannot be started: \(systemReason(refusal))") }
    let deadline = SystemClock.microseconds(CLOCK_MONOTONIC) + seconds * 1_000_000
    _ = fcntl(ends[0], F_SETFL, O_NONBLOCK)
    var (output, piece, status) = (Bytes(), Bytes(repeating: 0, count: 16 << 10), Int32(0))
    var hasEnded = false
    // The end of the output can't be awaited, because the program may leave an agent behind that keeps it open.
    while output.count <= outputBytesMax, SystemClock.microseconds(CLOCK_MONOTONIC) < deadline {
      let count = read(ends[0], &piece, 16 << 10)
      if count > 0 {
        output += piece[..<count]
      } else if hasEnded {
        guard status == 0 else { throw failure("has failed; its own message is in the log") }
        return output
      } else {
        hasEnded = waitpid(child, &status, WNOHANG) != 0
        if !hasEnded { usleep(5_000) }
      }
    }
    if !hasEnded {
      kill(child, SIGKILL)
      waitpid(child, &status, 0)
    }
    throw failure(output.count > outputBytesMax ? "prints too much output" : "timed out after \(seconds) s")
  }

  /// Starts a program, and returns 0 or the number of an error.
  private static func spawn(_ words: [String], printingTo output: Int32, as child: inout pid_t) -> Int32 {
    let actions = allocated { posix_spawn_file_actions_init($0) }
    let attributes = allocated { posix_spawnattr_init($0) }
    let arguments: [UnsafeMutablePointer<CChar>?] = words.map { strdup($0) } + [nil]
    defer {
      posix_spawn_file_actions_destroy(actions)
      posix_spawnattr_destroy(attributes)
      actions.deallocate()
      attributes.deallocate()
      for argument in arguments { free(argument) }
    }
    posix_spawn_file_actions_addopen(actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0)
    posix_spawn_file_actions_adddup2(actions, output, STDOUT_FILENO)
    // A node ignores or blocks signals, which the program would inherit.
    var signals = sigset_t()
    sigemptyset(&signals)
    posix_spawnattr_setsigmask(attributes, &signals)
    sigfillset(&signals)
    posix_spawnattr_setsigdefault(attributes, &signals)
    posix_spawnattr_setflags(attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF))
    return posix_spawnp(&child, words[0], actions, attributes, arguments, environ)
  }

  /// Returns a new value of the C library, whose type differs between systems.
  private static func allocated<Value>(
    _ initialize: (UnsafeMutablePointer<Value>) -> Int32
  ) -> UnsafeMutablePointer<Value> {
    let value = UnsafeMutablePointer<Value>.allocate(capacity: 1)
    _ = initialize(value)
    return value
  }
}
