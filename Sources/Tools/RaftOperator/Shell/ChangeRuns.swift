import RaftCore
import RaftSystem
import Synchronization

/// Runs the command of a watch, one run at a time, each with the lines that have arrived since the last began.
final class ChangeRuns: Sendable {
  private struct Lines {
    /// The lines of a group that isn't complete. A run never gets half of a transaction.
    var open = Bytes()
    /// The input of the next run; nil if none is due.
    var due: Bytes?
    var owesFirstRun: Bool
  }

  /// The size of waiting lines beyond which further changes wait in the history of the nodes.
  private static let dueBytesMax = 16 << 20

  private let program: UserProgram
  private let lines: Mutex<Lines>
  private let bell = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

  init(of program: UserProgram, runsAtStart: Bool) {
    self.program = program
    lines = Mutex(Lines(owesFirstRun: runsAtStart))
    // A command needn't read its input.
    signal(SIGPIPE, SIG_IGN)
  }

  func add(_ line: Bytes) { lines.withLock { $0.open += line } }

  func endGroup() async throws {
    lines.withLock { lines in
      guard exchange(&lines.owesFirstRun, with: false) || !lines.open.isEmpty else { return }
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
  func serve(in foreground: Foreground) async throws {
    for await _ in bell.stream {
      guard let input = lines.withLock({ $0.due.take() }) else { continue }
      let status = try await foreground.runChild {
        try start(with: input)
      } forwarding: { child, number in
        kill(child, number)
      }
      guard !foreground.isSignalled else { break }
      if status != 0 {
        StandardError.write("raftnode: the command ended with status \(status); the watch continues")
      }
    }
    throw CancellationError()
  }

  private func start(with input: Bytes) throws -> pid_t {
    var ends: [Int32] = [0, 0]
    guard pipe(&ends) == 0 else { throw UserProgram.systemFailure }
    for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
    defer { close(ends[0]) }
    let isWriting = SystemThread.start { [sink = ends[1]] in
      _ = SystemFile.write(input[...], to: sink)
      close(sink)
    }
    guard isWriting else { throw UserProgram.systemFailure }
    return try program.start(as: .command, 0, input: ends[0])
  }
}
