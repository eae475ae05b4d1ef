import RaftTransport
import Synchronization

/// A task that waits for a loop. It ends promptly when the task is cancelled.
///
/// A continuation can only be resumed through an executor's queue. So a task may instead suspend by calling this actor, which is
/// its own executor, and gets the task as a job that any thread can run.
///
/// Its variables need no isolation, because the atomic `steps` orders all accesses.
@usableFromInline
package actor WaitingTask: SerialExecutor {
  /// The way in which a call has ended.
  @usableFromInline
  package enum Ending: Sendable {
    case answered
    /// The task was cancelled, and the call is known to have no effect.
    case withoutEffect
    /// The task was cancelled after the call began, and the loop is too busy to say what became of it.
    case maybeWithEffect
  }

  private enum Step: UInt8 {
    case waiting = 1
    case begun = 2
    case cancelled = 4
    case ended = 8

    func isIn(_ steps: UInt8) -> Bool { steps & rawValue != 0 }
  }

  private let steps = Atomic<UInt8>(0)
  // One of these is set before any other thread may end the call.
  private nonisolated(unsafe) var continuation: UnsafeContinuation<Void, Never>?
  private nonisolated(unsafe) var job: UnownedJob?
  /// The call to pass on once the task is parked.
  private nonisolated(unsafe) var arrival: (call: any InboxCall, inbox: CallInbox)?
  /// The task may read it after it has been resumed.
  package private(set) nonisolated(unsafe) var ending = Ending.withoutEffect

  package init() {}

  /// Records a step, and returns the earlier ones.
  @inline(__always)
  private nonisolated func take(_ step: Step) -> UInt8 {
    steps.bitwiseOr(step.rawValue, ordering: .acquiringAndReleasing).oldValue
  }

  // MARK: - Suspending

  /// Notes the waiting task. Returns false if it is already cancelled, and has therefore been resumed.
  package nonisolated func suspend(_ continuation: UnsafeContinuation<Void, Never>) -> Bool {
    self.continuation = continuation
    return beginWaiting()
  }

  /// Suspends the task, and then adds its call to an inbox, unless it is already cancelled.
  @inline(__always)
  nonisolated(nonsending) func park(with call: any InboxCall, in inbox: CallInbox) async {
    arrival = (call, inbox)
    await enter()
  }

  /// The compiler would remove the hop to an actor that does nothing.
  @inline(never) private func enter() { _ = steps.load(ordering: .acquiring) }

  @usableFromInline package nonisolated var unownedExecutor: UnownedSerialExecutor {
    UnownedSerialExecutor(ordinary: self)
  }

  @usableFromInline
  package nonisolated func enqueue(_ job: consuming ExecutorJob) {
    self.job = UnownedJob(job)
    // Once the task waits, another thread may run it to its end. The call keeps this actor alive until then.
    guard let (call, inbox) = arrival.take() else { preconditionFailure("a task is parked once") }
    withExtendedLifetime(call) { if beginWaiting() { inbox.add(call) } }
  }

  private nonisolated func beginWaiting() -> Bool {
    guard Step.cancelled.isIn(take(.waiting)) else { return true }
    end(.withoutEffect)
    return false
  }

  // MARK: - Ending

  /// Returns whether the call may begin. Call this on the loop.
  package nonisolated func mayBegin() -> Bool { !Step.cancelled.isIn(take(.begun)) }

  /// Handles the cancellation of the task.
  ///
  /// - Parameter withdraw: Runs on the loop if the call has begun.
  package nonisolated func cancel(
    on loop: EventLoop, mayHaveEffect: Bool, withdraw: @escaping @Sendable () -> Void
  ) {
    let earlier = take(.cancelled)
    guard Step.waiting.isIn(earlier), !Step.ended.isIn(earlier) else { return }
    guard Step.begun.isIn(earlier) else { return end(.withoutEffect) }
    loop.async(withdraw)
    guard mayHaveEffect else { return end(.withoutEffect) }
    // Only the loop knows whether the request has left the node. A slow state machine may keep it from answering.
    loop.afterDelay(milliseconds: 50) { self.end(.maybeWithEffect) }
  }

  /// Resumes the task, unless the call has ended already. Only then does `prepare` run, first.
  package nonisolated func end(_ ending: Ending, after prepare: () -> Void = {}) {
    guard !Step.ended.isIn(take(.ended)) else { return }
    self.ending = ending
    prepare()
    if let job { globalConcurrentExecutor.enqueue(job) } else { continuation?.resume() }
  }

  /// Ends the call as answered, unless it has ended already. If the task is parked, the caller gets it, and must run it.
  nonisolated func endInGroup() -> UnownedJob? {
    guard !Step.ended.isIn(take(.ended)) else { return nil }
    ending = .answered
    continuation?.resume()
    return job
  }
}
