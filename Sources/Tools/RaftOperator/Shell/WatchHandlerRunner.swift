import RaftCore
import RaftSystem
import Synchronization

/// Runs the command of a watch, one run at a time, each with the lines that have arrived since the last began.
final class WatchHandlerRunner: Sendable {
  private struct Lines {
    /// The lines of a group that isn't complete. A run never gets half of a transaction.
    var open = Bytes()
    /// The input of the next run; nil if none is due.
    var due: Bytes?
    /// Whether the open lines need a run.
    var owesRun: Bool
    var runCount = 0
  }

  /// The size of waiting lines beyond which further changes wait in the history of the nodes.
  private static let dueBytesMax = 16 << 20
  /// The pauses before a failed command runs again, in milliseconds.
  private static let pauses = 500...30_000

  private let program: ChildCommandLine
  private let retries: Bool
  private let lines: Mutex<Lines>
  private let bell = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

  init(of program: ChildCommandLine, runsAtStart: Bool, retries: Bool) {
    (self.program, self.retries) = (program, retries)
    lines = Mutex(Lines(owesRun: runsAtStart))
    // A command needn't read its input.
    signal(SIGPIPE, SIG_IGN)
  }

  /// Adds a line. One that isn't a change waits for the next run.
  func add(_ line: Bytes, isChange: Bool) {
    lines.withLock {
      $0.open += line
      if isChange { $0.owesRun = true }
    }
  }

  func endGroup() async throws {
    lines.withLock { lines in
      guard exchange(&lines.owesRun, with: false) else { return }
      var due = lines.due.take() ?? []
      due += exchange(&lines.open, with: [])
      lines.due = due
      bell.continuation.yield()
    }
    while lines.withLock({ $0.due?.count ?? 0 }) > Self.dueBytesMax {
      try await Task.sleep(for: .milliseconds(50))
    }
  }

  /// Runs the command until a signal arrives, or the task is cancelled.
  func serve(in foreground: MainThreadSignalLoop) async throws {
    var (input, pause) = (Bytes(), Self.pauses.lowerBound)
    for await _ in bell.stream {
      guard let (due, run) = takeDue() else { continue }
      input += due
      let status = try await foreground.runChild {
        try start(with: input)
      } forwarding: { child, number, hasIt in
        if !hasIt { kill(child, number) }
      }
      guard !foreground.isSignalled else { break }
      let failure = "raftnode: the command exited with status \(status)"
      guard status != 0, retries, input.count <= Self.dueBytesMax else {
        if status != 0 { StandardErrorNotices.write("\(failure); the watch continues without its changes") }
        (input, pause) = ([], Self.pauses.lowerBound)
        continue
      }
      StandardErrorNotices.write("\(failure); it runs again in \(pause) ms")
      retry(run, after: pause)
      pause = min(2 * pause, Self.pauses.upperBound)
    }
    throw CancellationError()
  }

  /// Returns the new lines for a run, and its number; nil if none is due.
  private func takeDue() -> (Bytes, Int)? {
    lines.withLock { lines in
      guard let due = lines.due.take() else { return nil }
      lines.runCount += 1
      return (due, lines.runCount)
    }
  }

  /// Makes a run due after a pause, unless a change has led to one meanwhile.
  private func retry(_ run: Int, after pause: Int) {
    Task {
      try? await Task.sleep(for: .milliseconds(pause))
      lines.withLock { if $0.runCount == run { $0.due = $0.due ?? [] } }
      bell.continuation.yield()
    }
  }

  private func start(with input: Bytes) throws -> pid_t {
    var ends: [Int32] = [0, 0]
    guard pipe(&ends) == 0 else { throw ChildCommandLine.systemFailure }
    for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
    defer { close(ends[0]) }
    let isWriting = SystemThread.start { [sink = ends[1]] in
      _ = FileSystemCalls.write(input[...], to: sink)
      close(sink)
    }
    guard isWriting else { throw ChildCommandLine.systemFailure }
    return try program.start(as: .command, 0, input: ends[0])
  }
}
