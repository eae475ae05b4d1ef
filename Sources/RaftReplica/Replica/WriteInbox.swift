import RaftCore
import RaftSystem
import RaftTransport

/// Takes the writes of tasks to a replica's loop, many in one turn, and resumes those tasks.
///
/// A task that has got its reply often writes again at once. So after resuming tasks, the replica begins no short batch until they
/// have had their turn. Counter-example to sending what waits: the tasks form two groups, and each waits for the other's sync
/// as well as for its own.
///
/// It is `@unchecked Sendable` because everything outside of the lock is used only on the loop.
final class WriteInbox: @unchecked Sendable {
  private struct Arrivals {
    var calls: [WriteCall] = []
    /// Whether the loop is about to take the calls.
    var isPosted = false
    /// Whether resumed tasks are still running, so that the loop will take the calls afterwards.
    var isGathering = false
  }

  /// The number of calls for which the loop is woken although more are expected.
  private static let gatheredMax = 128
  /// The longest wait for resumed tasks, whose threads may all be busy.
  private static let gatheringMilliseconds: UInt64 = 2

  let host: ReplicaHost
  private let arrivals = ContendedMutex(Arrivals())
  /// An empty list with the storage of earlier calls.
  private var spare: [WriteCall] = []
  /// The number of calls that have begun, and haven't been answered.
  private var openCount = 0
  /// The timer that ends the wait for resumed tasks; nil if there is no such wait.
  private var gathering: LoopTimer?
  /// The number of such waits so far.
  private var round: UInt64 = 0

  init(_ host: ReplicaHost) { self.host = host }

  /// Passes a call to the loop, and waits for its end.
  @inline(__always)
  func run(_ call: WriteCall) async -> WaitingCall.Ending {
    await withTaskCancellationHandler {
      await withUnsafeContinuation { if call.suspend($0) { add(call) } }
    } onCancel: {
      call.cancel(on: host.loop, mayHaveEffect: true) { [host] in call.withdraw(from: host) }
    }
  }

  private func add(_ call: WriteCall) {
    let mustPost = arrivals.withLock { arrivals in
      arrivals.calls.append(call)
      guard !arrivals.isGathering || arrivals.calls.count >= Self.gatheredMax else { return false }
      return !exchange(&arrivals.isPosted, with: true)
    }
    if mustPost { host.loop.async { self.beginCalls() } }
  }

  private func beginCalls() {
    var calls = exchange(&spare, with: [])
    arrivals.withLock { arrivals in
      swap(&calls, &arrivals.calls)
      (arrivals.isPosted, arrivals.isGathering) = (false, gathering != nil)
    }
    for call in calls where call.mayBegin() {
      openCount += 1
      call.begin(in: self)
    }
    calls.removeAll(keepingCapacity: true)
    spare = calls
  }

  /// Resumes the task of a call whose writes have ended. Call this on the loop.
  ///
  /// - Parameter last: The answer to its last write. Counter-example to waiting for a task that has failed: a stopping replica
  ///   refuses its retries at once, so the writes that it has accepted never leave.
  func answer(_ call: WriteCall, last: WriteCall.Answer) {
    // A simulation has its own executor, and no syncs to save.
    if case .success = last, openCount > 1, gathering == nil, host.loop.world == nil {
      beginGathering()
    }
    openCount -= 1
    call.end(.answered)
  }

  private func beginGathering() {
    round += 1
    gathering = host.loop.schedule(after: Self.gatheringMilliseconds) { [self, round] in endGathering(round) }
    arrivals.withLock { $0.isGathering = true }
    host.running?.driver.awaitsCallers = true
    // By the next turn, all tasks of this one have been resumed. The new task queues up behind them.
    host.loop.async { [self, round] in Task.detached { self.host.loop.async { self.endGathering(round) } } }
  }

  private func endGathering(_ round: UInt64) {
    guard round == self.round, let timer = gathering.take() else { return }
    timer.cancel()
    host.running?.driver.awaitsCallers = false
    beginCalls()
    host.scheduleFlush()
  }
}
