import RaftCore
import RaftSystem
import RaftTransport

/// Takes the calls of tasks to a loop, many in one turn, and resumes those tasks.
///
/// A task that has got its reply often calls again at once. So after resuming tasks, the inbox holds back new calls until they
/// have had their turn. Counter-example to sending what waits: the tasks form two groups, and each waits for the other's sync
/// as well as for its own.
///
/// It is `@unchecked Sendable` because everything outside of the lock is used only on the loop.
class CallInbox: @unchecked Sendable {
  private struct Arrivals {
    var calls: [WaitingCall] = []
    /// Whether the loop is about to take the calls.
    var isPosted = false
    /// Whether resumed tasks are still running, so that the loop will take the calls afterwards.
    var isGathering = false
  }

  /// The number of calls for which the loop is woken although more are expected.
  static let gatheredMax = 128
  /// The longest wait for resumed tasks, whose threads may all be busy.
  static let gatheringMilliseconds: UInt64 = 2

  let loop: EventLoop
  private let arrivals = ContendedMutex(Arrivals())
  /// An empty list with the storage of earlier calls.
  private var spare: [WaitingCall] = []
  /// The number of calls that have begun, and haven't been answered.
  private var openCount = 0
  /// The timer that ends the wait for resumed tasks; nil if there is no such wait.
  private var gathering: LoopTimer?
  /// The number of such waits so far.
  private var round: UInt64 = 0

  init(on loop: EventLoop) { self.loop = loop }

  /// Begins a call on the loop. ``answer(_:isSuccess:)`` must follow.
  func begin(_ call: WaitingCall) {}

  /// Ends a call that has begun, as if its deadline had passed.
  func withdraw(_ call: WaitingCall) {}

  /// Notes the start or the end of a wait for resumed tasks.
  func setGathering(_ isGathering: Bool) {}

  /// Passes a call to the loop, and waits for its end.
  @inline(__always)
  final func run(_ call: WaitingCall) async -> WaitingCall.Ending {
    await withTaskCancellationHandler {
      await withUnsafeContinuation { if call.suspend($0) { add(call) } }
    } onCancel: {
      call.cancel(on: loop, mayHaveEffect: true) { self.withdraw(call) }
    }
  }

  private func add(_ call: WaitingCall) {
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
    for call in calls where call.mayBegin() {
      openCount += 1
      begin(call)
    }
    calls.removeAll(keepingCapacity: true)
    spare = calls
  }

  /// Resumes the task of a call that has ended. Call this on the loop.
  ///
  /// - Parameter isSuccess: Whether to wait for the task. Counter-example to waiting for a task that has failed: a stopping replica
  ///   refuses its retries at once, so the writes that it has accepted never leave.
  final func answer(_ call: WaitingCall, isSuccess: Bool) {
    // A simulation has its own executor, and no syncs to save.
    if isSuccess, openCount > 1, gathering == nil, loop.world == nil {
      beginGathering()
    }
    openCount -= 1
    call.end(.answered)
  }

  private func beginGathering() {
    round += 1
    gathering = loop.schedule(after: Self.gatheringMilliseconds) { [self, round] in endGathering(round) }
    arrivals.withLock { $0.isGathering = true }
    setGathering(true)
    // By the next turn, all tasks of this one have been resumed. The new task queues up behind them.
    loop.async { [self, round] in Task.detached { self.loop.async { self.endGathering(round) } } }
  }

  private func endGathering(_ round: UInt64) {
    guard round == self.round, let timer = gathering.take() else { return }
    timer.cancel()
    beginCalls()
    setGathering(false)
  }
}
