import RaftTransport

/// A timer that is replaced only if something is due earlier, because creating a timer costs more than a flush.
package final class ReusableTimer {
  /// Receives the time at which it should have run.
  package var action: (_ due: UInt64) -> Void = { _ in }
  /// The time to which earlier deadlines are put off.
  var earliest: UInt64 = 0
  private var timer: LoopTimer?
  private var due = UInt64.max

  package init() {}

  /// Runs the action no later than at a time of the loop.
  package func fire(by deadline: UInt64, on loop: EventLoop) {
    let deadline = max(deadline, earliest)
    guard deadline < due else { return }
    timer?.cancel()
    due = deadline
    let expected = max(deadline, loop.milliseconds)
    timer = loop.schedule(at: deadline) { [weak self] in
      self?.due = .max
      self?.action(expected)
    }
  }

  /// Keeps the action from ever running again.
  package func stop() {
    timer?.cancel()
    due = 0
  }
}
