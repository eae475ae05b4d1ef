import RaftCore
import RaftSystem
import RaftTransport
import Synchronization

/// A call that a task leaves to a loop until it has been answered.
@usableFromInline
package protocol InboxCall: AnyObject, Sendable {
  var task: WaitingTask { get }
}

/// The owner of a loop that serves the calls of a ``CallInbox``. All methods run on that loop.
package protocol CallReceiver: AnyObject, Sendable {
  /// Begins a call. ``CallInbox/answer(_:isSuccess:)`` must follow.
  func begin(_ call: any InboxCall, from inbox: CallInbox)
  /// Ends a call that has begun, as if its deadline had passed.
  func withdraw(_ call: any InboxCall)
  /// Notes the start or the end of a wait for resumed tasks.
  func setGathering(_ isGathering: Bool)
}

/// Takes the calls of tasks to a loop, many in one turn, and resumes those tasks as a group.
///
/// A task that has got its reply often calls again at once. So after resuming tasks, the inbox holds back new calls until they
/// have had their turn. Counter-example to sending what waits: the tasks form two groups, and each waits for the other's sync
/// as well as for its own.
///
/// It is `@unchecked Sendable` because everything outside of the lock is used only on the loop.
@usableFromInline
package final class CallInbox: @unchecked Sendable {
  private struct Arrivals {
    var calls: [any InboxCall] = []
    /// Whether the loop is about to take the calls.
    var isPosted = false
    /// Whether resumed tasks are still running, so that the loop will take the calls afterwards.
    var isGathering = false
  }

  /// The number of calls for which the loop is woken although more are expected.
  static let gatheredMax = 128
  /// The longest wait for resumed tasks, whose threads may all be busy.
  static let gatheringMilliseconds: UInt64 = 2

  private let loop: EventLoop
  private let receiver: any CallReceiver
  /// Whether the loop is simulated. Its executor then resumes each task, and there are no syncs to save.
  private let isSimulated: Bool
  private let arrivals = ContendedMutex(Arrivals())
  /// An empty list with the storage of earlier calls.
  private var spare: [any InboxCall] = []
  /// The number of calls that have begun, and haven't been answered.
  private var openCount = 0
  /// The tasks whose calls have been answered, and that wait for the others of this turn.
  private var answered: [UnownedJob] = []
  /// The timer that ends the wait for resumed tasks; nil if there is no such wait.
  private var gathering: LoopTimer?
  /// The number of such waits so far, and that of the groups which the current one waits for.
  private var round: UInt64 = 0
  private var runningGroups = 0

  package init(on loop: EventLoop, for receiver: any CallReceiver) {
    (self.loop, self.receiver, isSimulated) = (loop, receiver, loop.world != nil)
  }

  /// Passes a call to the loop, and waits for its end.
  @usableFromInline
  package nonisolated(nonsending) func run(_ call: any InboxCall) async -> WaitingTask.Ending {
    let task = call.task
    await withTaskCancellationHandler {
      // A task that prefers an executor must go through its queue anyway.
      guard isSimulated || withUnsafeCurrentTask(body: { $0?.unownedTaskExecutor != nil }) else {
        return await task.park(with: call, in: self)
      }
      await withUnsafeContinuation { if task.suspend($0) { add(call) } }
    } onCancel: {
      task.cancel(on: loop, mayHaveEffect: true) { [receiver] in receiver.withdraw(call) }
    }
    return task.ending
  }

  /// Takes the call of a task that has been suspended.
  func add(_ call: any InboxCall) {
    let mustPost = arrivals.withLock { arrivals in
      arrivals.calls.append(call)
      guard !arrivals.isGathering || arrivals.calls.count >= Self.gatheredMax else { return false }
      return !exchange(&arrivals.isPosted, with: true)
    }
    if mustPost { loop.async { self.beginCalls() } }
  }

  private func beginCalls() {
    var calls = exchange(&spare, with: [])
    arrivals.withLock { arrivals in
      swap(&calls, &arrivals.calls)
      (arrivals.isPosted, arrivals.isGathering) = (false, gathering != nil)
    }
    for call in calls where call.task.mayBegin() {
      openCount += 1
      receiver.begin(call, from: self)
    }
    calls.removeAll(keepingCapacity: true)
    spare = calls
  }

  // MARK: - Resuming tasks

  /// Resumes the task of a call that has ended, with the others of this turn. Call this on the loop.
  ///
  /// - Parameter isSuccess: Whether to wait for the task. Counter-example to waiting for a task that has failed: a stopping replica
  ///   refuses its retries at once, so the writes that it has accepted never leave.
  package func answer(_ task: WaitingTask, isSuccess: Bool) {
    openCount -= 1
    guard isSuccess, openCount > 0 || !answered.isEmpty, !isSimulated else { return task.end(.answered) }
    guard let job = task.endInGroup() else { return }
    if gathering == nil { beginGathering() }
    if answered.isEmpty { loop.async { self.resumeAnswered() } }
    answered.append(job)
  }

  /// Resumes the answered tasks now, for a receiver that knows that this turn has no more answers.
  package func resumeAnswered() {
    guard !answered.isEmpty else { return }
    runningGroups += 1
    TaskGroupRun(exchange(&answered, with: [])).start(on: loop) { [self, round] in
      guard round == self.round, gathering != nil else { return }
      runningGroups -= 1
      if runningGroups == 0, answered.isEmpty { endGathering() }
    }
  }

  private func beginGathering() {
    (round, runningGroups) = (round + 1, 0)
    gathering = loop.schedule(after: Self.gatheringMilliseconds) { [self] in endGathering() }
    arrivals.withLock { $0.isGathering = true }
    receiver.setGathering(true)
  }

  private func endGathering() {
    gathering.take()?.cancel()
    beginCalls()
    receiver.setGathering(false)
  }
}

/// Runs tasks one after the other, in one job of the global executor. A trip through its queue would cost each of them more than
/// the rest of its call.
///
/// It is `@unchecked Sendable` because only the loop uses the timer.
private final class TaskGroupRun: @unchecked Sendable {
  private let jobs: [UnownedJob]
  private let next = Atomic(0)
  private var timer: LoopTimer?

  init(_ jobs: [UnownedJob]) { self.jobs = jobs }

  /// - Parameter done: Runs on the loop, once every task has been taken, and the first worker is free.
  func start(on loop: EventLoop, then done: @escaping @Sendable () -> Void) {
    if jobs.count > 1 { addLater(workers: 1, on: loop) }
    Task.detached { [self] in
      work()
      loop.async { [self] in
        timer.take()?.cancel()
        done()
      }
    }
  }

  /// Doubles the workers for as long as tasks are left, so that one which computes or blocks doesn't hold up the others.
  private func addLater(workers: Int, on loop: EventLoop) {
    timer = loop.schedule(after: CallInbox.gatheringMilliseconds) { [self] in
      timer = nil
      let left = jobs.count - next.load(ordering: .relaxed)
      guard left > 0 else { return }
      for _ in 0..<min(workers, left) { Task.detached { self.work() } }
      if workers < left { addLater(workers: 2 * workers, on: loop) }
    }
  }

  private func work() {
    let executor = globalConcurrentExecutor.asUnownedTaskExecutor()
    while case let position = next.add(1, ordering: .relaxed).oldValue, position < jobs.count {
      jobs[position].runSynchronously(on: executor)
    }
  }
}
