import ArgumentParser
import Dispatch
import RaftKVClient
import RaftSystem
import Synchronization

/// The main thread of a command that runs for long. While a child runs, signals go to it. Otherwise, they end the work.
final class MainThreadSignalLoop: Sendable {
  /// Receives a signal for a child, and whether that has already got it from the terminal.
  typealias Forwarder = @Sendable (pid_t, Int32, _ hasIt: Bool) -> Void

  private struct Child {
    let id: pid_t
    let forward: Forwarder
    let waiter: CheckedContinuation<Int32, any Error>
  }

  private struct State {
    var child: Child?
    var helpers: [pid_t: AsyncStream<Int32>.Continuation] = [:]
    var beforeStop: (@Sendable () async -> Void)?
    var lastSignal: Int32?
    var result: Result<Int32, any Error>?
  }

  private let state = Mutex(State())
  private let signals: SignalPipe

  private init(_ signals: SignalPipe) { self.signals = signals }

  /// Whether a signal has arrived. No child starts after that.
  var isSignalled: Bool { state.withLock { $0.lastSignal != nil } }

  /// Runs `work`, and exits with the status that it returns.
  ///
  /// - Parameter endsWithReader: Whether to end as soon as nobody reads the output, and not only at the next line.
  static func run(
    endsWithReader: Bool = false, _ work: @escaping @Sendable (MainThreadSignalLoop) async throws -> Int32
  ) throws {
    guard let signals = SignalPipe(catching: [SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2]) else {
      throw ChildCommandLine.systemFailure
    }
    let foreground = MainThreadSignalLoop(signals)
    let task = Task.detached(priority: .medium) {
      let result = await Result(awaiting: { try await work(foreground) })
      foreground.finish(with: result)
    }
    let result = foreground.serve(endsWithReader: endsWithReader) { task.cancel() }
    if let number = foreground.state.withLock({ $0.lastSignal }) {
      switch result {
      // A shell leaves its loop, and systemd sees a clean stop, only if the signal itself ends this process.
      case nil, .success(128 + number)?, .failure(is CancellationError)?: end(by: number)
      default: break
      }
    }
    if case .failure? = result { StandardErrorNotices.close() }
    if let status = try result?.get(), status != 0 { throw ExitCode(status) }
  }

  /// Exits with this result, even if the work still runs.
  func finish(with result: Result<Int32, any Error>) {
    state.withLock { $0.result = $0.result ?? result }
    signals.wake()
  }

  /// Returns the result of the work; nil if a signal has interrupted it.
  private func serve(endsWithReader: Bool, cancel: () -> Void) -> Result<Int32, any Error>? {
    var sources = [
      pollfd(fd: signals.descriptor, events: Int16(POLLIN), revents: 0),
      pollfd(fd: endsWithReader ? STDOUT_FILENO : -1, events: 0, revents: 0),
    ]
    var isInterrupted = false
    // Cancelled work gets a second to release what it holds. It may be stuck in writing to a full pipe.
    while poll(&sources, 2, isInterrupted ? 1_000 : -1) != 0 {
      if sources[1].revents & Int16(POLLERR | POLLHUP) != 0 { Self.end(by: SIGPIPE) }
      if sources[1].revents != 0 { sources[1].fd = -1 }
      for (number, isFromSystem) in signals.take() where !pass(number, isFromSystem: isFromSystem) {
        isInterrupted = true
        cancel()
      }
      let result = state.withLock { state in
        ProcessTree.reap { id, status in
          if id == state.child?.id { state.child.take()?.waiter.resume(returning: status) }
          guard let helper = state.helpers.removeValue(forKey: id) else { return }
          kill(-id, SIGKILL)
          helper.yield(status)
        }
        return state.result
      }
      if let result { return isInterrupted ? nil : result }
    }
    return nil
  }

  /// Gives a signal to the child, and returns false if there is none.
  private func pass(_ number: Int32, isFromSystem: Bool) -> Bool {
    if number == SIGTERM || number == SIGINT { prepareStop() }
    return state.withLock { state in
      state.lastSignal = number
      guard let child = state.child else { return false }
      // A terminal has sent it to the command too, and many programs take a second Ctrl-C as the order to abort.
      child.forward(child.id, number, isFromSystem && number != SIGHUP)
      return true
    }
  }

  /// Gives `action` up to two seconds before the first SIGTERM or SIGINT is passed on.
  func beforeStop(_ action: @escaping @Sendable () async -> Void) {
    state.withLock { $0.beforeStop = action }
  }

  private func prepareStop() {
    guard let action = state.withLock({ $0.beforeStop.take() }) else { return }
    let done = DispatchSemaphore(value: 0)
    Task.detached(priority: .medium) {
      await action()
      done.signal()
    }
    _ = done.wait(timeout: .now() + 2)
  }

  /// Runs a process beside the child, and returns its status; nil if it can't start. Its group ends with it, or with the task.
  func runHelper(_ start: () throws -> pid_t) async -> Int32? {
    let (statuses, waiter) = AsyncStream.makeStream(of: Int32.self)
    let started: pid_t? = state.withLock { state in
      guard let id = try? start() else { return nil }
      state.helpers[id] = waiter
      return id
    }
    guard let id = started else { return nil }
    for await status in statuses { return status }
    state.withLock { state in
      // Once it's reaped, its id may belong to another process.
      guard state.helpers[id] != nil else { return }
      for target in [id, -id] { kill(target, SIGKILL) }
    }
    return nil
  }

  /// Starts a child, and returns its status when it has ended.
  func runChild(_ start: () throws -> pid_t, forwarding forward: @escaping Forwarder)
    async throws -> Int32
  {
    try await withCheckedThrowingContinuation { waiter in
      state.withLock { state in
        do {
          guard state.lastSignal == nil else { throw CancellationError() }
          state.child = Child(id: try start(), forward: forward, waiter: waiter)
        } catch {
          waiter.resume(throwing: error)
        }
      }
    }
  }

  /// Ends the process as the signal would have, but without a core dump.
  private static func end(by number: Int32) -> Never {
    signal(number, SIG_DFL)
    if number != SIGQUIT { raise(number) }
    // The first process of a container survives its own signal.
    _exit(128 + number)
  }
}
