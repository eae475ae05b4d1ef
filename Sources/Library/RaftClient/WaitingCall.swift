import RaftTransport
import Synchronization

/// A task that waits for a replica's loop. It ends promptly when the task is cancelled.
///
/// It is `@unchecked Sendable` because `waiter` is set before any other thread may end the call.
package class WaitingCall: @unchecked Sendable {
  /// The way in which a call has ended.
  enum Ending {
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
  private var waiter: UnsafeContinuation<Ending, Never>?

  /// Records a step, and returns the earlier ones.
  @inline(__always)
  private func take(_ step: Step) -> UInt8 {
    steps.bitwiseOr(step.rawValue, ordering: .acquiringAndReleasing).oldValue
  }

  /// Notes the waiting task. Returns false if it is already cancelled, and has therefore been resumed.
  final func suspend(_ waiter: UnsafeContinuation<Ending, Never>) -> Bool {
    self.waiter = waiter
    guard Step.cancelled.isIn(take(.waiting)) else { return true }
    end(.withoutEffect)
    return false
  }

  /// Returns whether the call may begin. Call this on the loop.
  final func mayBegin() -> Bool { !Step.cancelled.isIn(take(.begun)) }

  /// Handles the cancellation of the task.
  ///
  /// - Parameter withdraw: Runs on the loop if the call has begun.
  final func cancel(on loop: EventLoop, mayHaveEffect: Bool, withdraw: @escaping @Sendable () -> Void) {
    let earlier = take(.cancelled)
    guard Step.waiting.isIn(earlier) else { return }
    guard Step.begun.isIn(earlier) else { return end(.withoutEffect) }
    loop.async(withdraw)
    guard mayHaveEffect else { return end(.withoutEffect) }
    // Only the loop knows whether the request has left the node. A slow state machine may keep it from answering.
    loop.afterDelay(milliseconds: 50) { self.end(.maybeWithEffect) }
  }

  /// Resumes the task, unless the call has ended already. Only then does `prepare` run, first.
  @inline(__always)
  final func end(_ ending: Ending, after prepare: () -> Void = {}) {
    guard !Step.ended.isIn(take(.ended)) else { return }
    prepare()
    waiter?.resume(returning: ending)
  }
}
