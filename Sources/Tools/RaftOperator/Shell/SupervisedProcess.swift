import RaftSystem

/// A command that runs once, below a ``ChildProcessSupervisor``.
struct SupervisedProcess: Sendable {
  private let program: ChildCommandLine
  private let link: LinkToChildSupervisor
  /// The guard's end. It stays open here too, so that no message raises SIGPIPE.
  private let farEnd: Int32

  init(_ command: [String], _ options: LockAndRegisterOptions) throws {
    program = try ChildCommandLine(command)
    var ends: [Int32] = [0, 0]
    guard socketpair(AF_UNIX, SystemSocket.stream, 0, &ends) == 0 else {
      throw ChildCommandLine.systemFailure
    }
    (link, farEnd) = (LinkToChildSupervisor(ends[0]), ends[1])
    link.send(.linger, options.linger ?? (options.leaveRunning ? 0 : 10_000))
    if options.leaveRunning { link.send(.leaveRunning) }
  }

  /// Calls `action` when the command itself has ended, before its other processes have.
  func whenExited(_ action: @escaping @Sendable () -> Void) {
    _ = SystemThread.start {
      // The guard sends nothing earlier.
      var source = pollfd(fd: link.descriptor, events: Int16(POLLIN), revents: 0)
      while poll(&source, 1, -1) < 0, errno == EINTR {}
      action()
    }
  }

  /// Lets the command run for most of a lease, in milliseconds. The lease may end a tenth early, because the time of the
  /// log can run fast.
  func allow(lease: Int, from start: Int) {
    link.send(.killAt, start + lease * 85 / 100)
    link.send(.terminateAt, start + lease * 70 / 100)
  }

  /// Returns when all processes of the command have ended. Cancelling the task ends them.
  ///
  /// - Returns: The command's status; nil if it was cut short.
  func run(in foreground: MainThreadSignalLoop, variables: [String: String] = [:]) async throws -> Int32? {
    var tree = ProcessTree()
    _ = try await withTaskCancellationHandler {
      try await foreground.runChild {
        try program.start(as: .guarding, farEnd, variables: variables)
      } forwarding: { _, number, hasIt in
        link.send(hasIt ? .terminalSignal : .signal, Int(number))
      }
    } onCancel: {
      link.send(.endWithin, 1_000)
    }
    var report: (message: LinkToChildSupervisor.Message, number: Int)?
    link.receive { if $0 != .exited { report = ($0, $1) } }
    if let report { return report.message == .ended ? Int32(report.number) : nil }
    while tree.killAll().hasReached { usleep(10_000) }
    throw NodeError.notInTime(
      "the command was terminated, because its process \(ChildProcessSupervisor.name) was killed")
  }
}
