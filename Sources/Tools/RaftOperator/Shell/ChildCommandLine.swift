import ArgumentParser
import RaftCore
import RaftProcess
import RaftSystem
import Synchronization

/// The command after `--`. It starts through a copy of this program, because Swift can run no code between `fork` and `exec`.
package struct ChildCommandLine: Sendable {
  /// The job of a copy. Its arguments are this word, a number, and the command.
  enum Role: String {
    /// Runs a ``ChildProcessSupervisor``. The number is the descriptor of its link.
    case guarding = "--as-guard"
    /// Becomes the command. The number is the id of its guard, or 0.
    case command = "--as-command"
    /// Becomes the command in a session of its own, so that one signal ends all of its processes. The number is 0.
    case helper = "--as-helper"
  }

  private static let inheritedMask = Atomic<mode_t>(0o077)

  private let words: [Bytes]

  /// Takes the last arguments of this process, whose bytes the parser would have changed unless they are UTF-8.
  private init(last count: Int) { words = ChildProcessCalls.arguments.suffix(count) }

  init(shellLine: String) { words = ["/bin/sh", "-c", shellLine].map { Bytes($0.utf8) } }

  /// Checks that the command exists, so that a typing error shows before any wait or write.
  init(_ command: [String]) throws {
    self.init(last: command.count)
    umask(Self.inheritedMask.load(ordering: .relaxed))
    guard let name = command.first, Bytes(name.utf8) == words.first else { return }
    let folders = (Environment.value(of: "PATH") ?? "/bin:/usr/bin").split(
      separator: ":", omittingEmptySubsequences: false)
    let paths =
      name.isEmpty || name.contains("/") ? [name] : folders.map { $0.isEmpty ? name : "\($0)/\(name)" }
    guard !paths.contains(where: { access($0, X_OK) == 0 }) else { return }
    throw ExitCode(Self.report(paths.contains { access($0, F_OK) == 0 } ? EACCES : ENOENT, of: name))
  }

  /// Says why a command can't run, and returns the status that a shell has for that.
  private static func report(_ reason: Int32, of name: String) -> Int32 {
    let advice = name.contains(" ") ? "; for a shell command line, write -- sh -c '...'" : ""
    StandardError.write("raftnode: cannot run \(name.debugDescription): \(systemReason(reason))\(advice)")
    return reason == ENOENT ? 127 : 126
  }

  func start(as role: Role, _ number: Int32, variables: [String: String] = [:], input: Int32? = nil)
    throws(NodeError) -> pid_t
  {
    let arguments = [ChildProcessSupervisor.name, role.rawValue, "\(number)"].map { Bytes($0.utf8) } + words
    guard let process = ChildProcessCalls.startCopy(arguments, variables: variables, input: input) else {
      throw Self.systemFailure
    }
    return process
  }

  static var systemFailure: NodeError { .notInTime("cannot start the command: \(systemReason())") }

  /// Sets the mask for the files of this program. Commands keep the former one.
  package static func setOwnMask(_ mask: mode_t) { inheritedMask.store(umask(mask), ordering: .relaxed) }

  /// Returns only if this process isn't a copy with a ``Role``.
  package static func assumeRole() {
    let arguments = CommandLine.arguments
    guard arguments.count > 3, let role = Role(rawValue: arguments[1]), let number = Int32(arguments[2])
    else { return }
    guard role != .guarding else {
      ChildProcessSupervisor.run(
        ChildCommandLine(last: arguments.count - 3), link: LinkToChildSupervisor(number))
    }
    if role == .helper { setsid() }
    if number != 0 {
      ChildProcessCalls.endWithParent()
      // Counter-example to starting at once: the guard is still in this process group when that is killed, and a daemon that
      // the command has started outlives the lock.
      while getppid() == number, getpgid(number) == getpgrp() { usleep(1_000) }
      guard getppid() == number else { exit(ExitStatus.refused.rawValue) }
    }
    signal(SIGPIPE, SIG_DFL)
    var none = sigset_t()
    sigemptyset(&none)
    pthread_sigmask(SIG_SETMASK, &none, nil)
    if let name = CommandLine.unsafeArgv[3] { execvp(name, CommandLine.unsafeArgv + 3) }
    exit(report(errno, of: arguments[3]))
  }
}
