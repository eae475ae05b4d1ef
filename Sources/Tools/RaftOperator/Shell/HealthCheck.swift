import RaftSystem

/// A line of the shell that says by its status whether a service works.
struct HealthCheck: Sendable {
  let line: String
  /// The pause between two runs, and the time after which a run has failed, in milliseconds.
  let interval: Int
  let timeout: Int

  /// Runs the check until it passes. Returns false if the task is cancelled first.
  ///
  /// - Parameter report: Receives the failure, once the check has been failing for as long as the timeout.
  func awaitSuccess(in foreground: Foreground, report: (String) -> Void) async -> Bool {
    var reportTime: Int? = GuardLink.now + timeout
    while let failure = await failure(in: foreground), !Task.isCancelled {
      if GuardLink.now >= reportTime ?? .max {
        report(failure)
        reportTime = nil
      }
      try? await Task.sleep(for: .milliseconds(interval))
    }
    return !Task.isCancelled
  }

  /// Runs the check until it fails, and returns how; nil if the task is cancelled first.
  func awaitFailure(in foreground: Foreground) async -> String? {
    while (try? await Task.sleep(for: .milliseconds(interval))) != nil {
      if let failure = await failure(in: foreground) { return Task.isCancelled ? nil : failure }
    }
    return nil
  }

  private func failure(in foreground: Foreground) async -> String? {
    // The input and the output belong to the service.
    let program = UserProgram(shellLine: "exec < /dev/null > /dev/null 2>&1\n" + line)
    return await withTaskGroup(of: String?.self) { group in
      group.addTask {
        let status = await foreground.runHelper { try program.start(as: .helper, 0) }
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
