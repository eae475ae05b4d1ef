import RaftSystem

/// A line of the shell that says by its status whether a service works.
struct RegisteredServiceHealthCheck: Sendable {
  /// The shell's first lines. The input and the output belong to the service. A background process kills the check's process
  /// group when the ``lifeline`` closes. Otherwise, a check that hangs would outlive a `register` that is killed.
  private static let preamble = """
    exec 3<&0 < /dev/null > /dev/null 2>&1
    ( (read -r line <&3; kill -s KILL -- -$$) & )
    exec 3<&-

    """

  private let program: ChildCommandLine
  /// The pause between two runs, and the time after which a run has failed, in milliseconds.
  private let interval: Int
  private let timeout: Int
  /// The reading end of a pipe that only this process can write to.
  private let lifeline: Int32

  init(line: String, interval: Int, timeout: Int) throws(NodeError) {
    var ends: [Int32] = [0, 0]
    guard pipe(&ends) == 0 else { throw ChildCommandLine.systemFailure }
    for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
    lifeline = ends[0]
    program = ChildCommandLine(shellLine: Self.preamble + line)
    self.interval = interval
    self.timeout = timeout
  }

  /// Runs the check until it passes. Returns false if the task is cancelled first.
  ///
  /// - Parameter report: Receives the failure, once the check has been failing for as long as the timeout.
  func awaitSuccess(in foreground: MainThreadSignalLoop, report: (String) -> Void) async -> Bool {
    var reportTime: Int? = LinkToChildSupervisor.now + timeout
    while let failure = await failure(in: foreground), !Task.isCancelled {
      if LinkToChildSupervisor.now >= reportTime ?? .max {
        report(failure)
        reportTime = nil
      }
      try? await Task.sleep(for: .milliseconds(interval))
    }
    return !Task.isCancelled
  }

  /// Runs the check until it fails, and returns how; nil if the task is cancelled first.
  func awaitFailure(in foreground: MainThreadSignalLoop) async -> String? {
    while (try? await Task.sleep(for: .milliseconds(interval))) != nil {
      if let failure = await failure(in: foreground) { return Task.isCancelled ? nil : failure }
    }
    return nil
  }

  private func failure(in foreground: MainThreadSignalLoop) async -> String? {
    await withTaskGroup(of: String?.self) { group in
      group.addTask {
        let status = await foreground.runHelper { try program.start(as: .helper, 0, input: lifeline) }
        guard let status else { return "can't be started" }
        return status == 0 ? nil : "exits with status \(status)\(status == 127 ? " (command not found)" : "")"
      }
      group.addTask {
        try? await Task.sleep(for: .milliseconds(timeout))
        return "takes longer than --ttl"
      }
      defer { group.cancelAll() }
      return await group.next() ?? nil
    }
  }
}
