import Synchronization

/// The reason why a ``TestCluster`` has ended a test.
public struct TestClusterError: Error, CustomStringConvertible {
  /// The seed, what has happened, and what to do.
  public let description: String
}

/// The course of one test: its tasks, its first error, and the limits that keep it from hanging.
///
/// `@unchecked Sendable` because everything that changes is confined to the scheduler's thread.
package final class TestRun: @unchecked Sendable {
  /// The real time between two looks at the scheduler's progress.
  @TaskLocal package static var lookPause = Duration.seconds(1)
  /// It counts looks instead of time, so that a stop in a debugger counts only once.
  private static let idleLooksMax = 30
  /// The simulated time that cancelled tasks have for their end, in seconds.
  private static let grace = 60

  let scheduler = TaskScheduler()
  let seed: UInt64
  /// Returns the state of the nodes, for the message of a timeout.
  var describe: (() -> String)?
  /// Stops the nodes.
  var tearDown: (() -> Void)?
  private(set) var isEnding = false
  private var tasks: [(number: Int, task: Task<Void, Never>)] = []
  private var lastNumber = 0
  private let firstError = Mutex<(any Error)?>(nil)
  private let verdict = AsyncStream.makeStream(of: Void.self)

  init(seed: UInt64) { self.seed = seed }

  func error(_ reason: String) -> TestClusterError {
    TestClusterError(description: "seed \(seed): \(reason)")
  }

  /// Runs `body` on the scheduler, and waits for the end of all tasks that ``spawn(_:)`` has started.
  func perform<Value: Sendable>(within limit: Duration, _ body: @escaping @Sendable () async throws -> Value)
    async throws -> Value
  {
    let result = AsyncStream.makeStream(of: Value.self)
    // This task carries the caller's task-local values, by which `#expect` finds its test, to the scheduler.
    Task(executorPreference: scheduler) { [self] in
      begin(limit)
      spawn {
        result.continuation.yield(try await body())
        self.end(nil)
      }
    }
    let watchdog = Task { try await watch() }
    let ending = Task { for await _ in verdict.stream {} }
    await withTaskCancellationHandler {
      await ending.value
    } onCancel: {
      scheduler.post { self.end(CancellationError()) }
    }
    watchdog.cancel()
    if let error = firstError.withLock({ $0 }) { throw error }
    for await value in result.stream { return value }
    throw CancellationError()
  }

  private func begin(_ limit: Duration) {
    guard !isEnding else { return }
    scheduler.whenBroken = { [self] in
      end(error($0))
      if scheduler.isAbandoned { finish() }
    }
    scheduler.timeline.after(limit.wholeNanoseconds) { [self] in
      guard !isEnding else { return }
      end(
        error(
          "the test hasn't ended after \(limit) of simulated time (\(describe?() ?? "no node runs")). It waits for "
            + "something that doesn't happen, or for real time, as in Task.sleep. If it needs longer, raise timeLimit"
        ))
    }
  }

  /// Starts a task whose error ends the run, unless the task was cancelled.
  @discardableResult
  func spawn(_ body: @escaping @Sendable () async throws -> Void) -> Task<Void, Never> {
    lastNumber += 1
    let task = Task(executorPreference: scheduler) { [self, number = lastNumber] in
      do { try await body() } catch { if !Task.isCancelled { end(error) } }
      tasks.removeAll { $0.number == number }
      if isEnding, tasks.isEmpty { finish() }
    }
    tasks.append((lastNumber, task))
    if isEnding { task.cancel() }
    return task
  }

  /// Cancels all tasks, and stops the nodes.
  func end(_ failure: (any Error)?) {
    if let failure { note(failure) }
    guard !exchange(&isEnding, with: true) else { return }
    for (_, task) in tasks { task.cancel() }
    describe = nil
    tearDown.take()?()
    scheduler.timeline.after(.milliseconds(1_000 * Self.grace)) { [self] in
      guard !tasks.isEmpty else { return }
      note(error("a task still runs \(Self.grace) simulated seconds after its cancellation. Let it end then"))
      scheduler.abandon()
      finish()
    }
  }

  private func note(_ failure: any Error) { firstError.withLock { $0 = $0 ?? failure } }

  private func finish() {
    scheduler.whenBroken = nil
    verdict.continuation.finish()
  }

  private func watch() async throws {
    var (steps, idleLooks) = (0, 0)
    while idleLooks < Self.idleLooksMax {
      try await Task.sleep(for: Self.lookPause)
      let now = scheduler.steps.load(ordering: .relaxed)
      (steps, idleLooks) = (now, now == steps ? idleLooks + 1 : 0)
    }
    note(
      error(
        "a task or the state machine has blocked the cluster's only thread for \(Self.lookPause * idleLooks). "
          + "Look for a semaphore, or for a loop that ignores errors and cancellation"))
    scheduler.abandon()
    verdict.continuation.finish()
  }
}
