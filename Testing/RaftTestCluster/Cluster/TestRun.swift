import RaftReplica
import Synchronization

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
  private static let shownFaultsMax = 40

  let scheduler = TaskScheduler()
  let seed: UInt64
  /// Whether the run is part of a search, and so has random faults.
  let isSearch: Bool
  /// Whether the test's closure has returned, so that its limits no longer apply.
  var hasBodyReturned = false
  var queuePromises = QueuePromises()
  /// Returns the state of the nodes, for the message of a timeout.
  var describe: (() -> String)?
  /// Stops the nodes.
  var tearDown: (() -> Void)?
  package private(set) var isEnding = false
  private var tasks: [(number: Int, task: Task<Void, Never>)] = []
  private var lastNumber = 0
  private let firstError = Mutex<(any Error)?>(nil)
  private let faults = Mutex<[String]>([])
  private let verdict = AsyncStream.makeStream(of: Void.self)

  init(seed: UInt64, isSearch: Bool) {
    self.seed = seed
    self.isSearch = isSearch
  }

  /// The time of the cluster's clock, as in "1.025 s".
  var timeText: String {
    let milliseconds = scheduler.timeline.now / 1_000_000
    return "\(milliseconds / 1_000).\(String(1_000 + milliseconds % 1_000).dropFirst()) s"
  }

  /// Notes a random fault, or its end.
  func record(_ fault: String) { faults.withLock { $0.append("\(timeText): \(fault)") } }

  /// Returns an error with the seed and, in a search, the faults so far.
  func error(_ reason: String, from underlying: (any Error)? = nil) -> TestClusterError {
    let faults = faults.withLock { $0 }
    var lines = ["seed \(seed): \(reason)"]
    if isSearch {
      let shown = faults.suffix(Self.shownFaultsMax)
      lines.append(shown.count < faults.count ? "The last of \(faults.count) faults:" : "Faults:")
      lines += (shown.isEmpty ? ["none"] : shown).map { "  " + $0 }
      lines.append("To repeat this run, search with seeds: \(seed)...\(seed)")
    }
    return TestClusterError(
      description: lines.joined(separator: "\n"), seed: seed, faults: faults, underlyingError: underlying)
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
    scheduler.whenRealSleepIsDue = { [self] duration in
      guard !hasBodyReturned else { return }
      end(
        error(
          "a task sleeps for \(Duration.milliseconds(duration.wholeMilliseconds)) on a real clock, as with Task.sleep. That "
            + "is outside the simulation, so it wouldn't wake in time. Give your code a Clock, and pass it cluster.clock"
        ))
    }
    scheduler.timeline.after(limit.wholeNanoseconds) { [self] in
      guard !isEnding, !hasBodyReturned else { return }
      end(
        error(
          "the test hasn't ended after \(limit) of simulated time (\(describe?() ?? "no node runs")). It waits for "
            + "something that doesn't happen, or for real time, as in Task.sleep. If it needs longer, raise timeLimit"
        ))
    }
  }

  /// Starts a task whose error ends the run, unless the task was cancelled.
  ///
  /// - Parameter process: The process whose pauses stop the task.
  @discardableResult
  func spawn(in process: SimulatedSystem? = nil, _ body: @escaping @Sendable () async throws -> Void) -> Task<
    Void, Never
  > {
    lastNumber += 1
    let task = scheduler.acting(for: process) {
      Task(executorPreference: scheduler) { [self, number = lastNumber] in
        do { try await body() } catch { if !Task.isCancelled { end(error) } }
        tasks.removeAll { $0.number == number }
        if isEnding, tasks.isEmpty { finish() }
      }
    }
    tasks.append((lastNumber, task))
    if isEnding { task.cancel() }
    return task
  }

  /// Cancels all tasks, and stops the nodes.
  func end(_ failure: (any Error)?) {
    if let failure { note(failure) }
    guard !exchange(&isEnding, with: true) else { return }
    scheduler.delays = nil
    scheduler.whenRealSleepIsDue = nil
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
