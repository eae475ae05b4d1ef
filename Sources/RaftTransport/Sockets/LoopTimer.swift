internal import HeapModule

/// An action that an ``EventLoop`` runs later. Use it only on its loop.
public final class LoopTimer {
  fileprivate var action: (() -> Void)?

  fileprivate init(action: @escaping () -> Void) { self.action = action }

  /// Prevents the action from running, if it has not run yet. Releases everything that the action holds at
  /// once.
  public func cancel() { action = nil }
}

/// The timers of one loop, ordered by deadline and then by scheduling order. To make cancelling free, cancelled
/// timers stay until they are due or make up half of the heap.
struct TimerHeap {
  private struct Entry: Comparable {
    let deadline: UInt64
    let sequence: UInt64
    let timer: LoopTimer

    var isCancelled: Bool { timer.action == nil }

    static func == (left: Entry, right: Entry) -> Bool { left.sequence == right.sequence }

    static func < (left: Entry, right: Entry) -> Bool {
      (left.deadline, left.sequence) < (right.deadline, right.sequence)
    }
  }

  private var heap = Heap<Entry>()
  private var sequence: UInt64 = 0
  private var sweepCount = 64

  /// The deadline of the earliest timer that is not cancelled.
  var earliestDeadline: UInt64? {
    mutating get {
      while heap.min?.isCancelled == true { heap.removeMin() }
      return heap.min?.deadline
    }
  }

  mutating func insert(deadline: UInt64, action: @escaping () -> Void) -> LoopTimer {
    if heap.count >= sweepCount {
      heap.removeAll(where: \.isCancelled)
      sweepCount = max(64, heap.count * 2)
    }
    sequence += 1
    let timer = LoopTimer(action: action)
    heap.insert(Entry(deadline: deadline, sequence: sequence, timer: timer))
    return timer
  }

  /// Removes and returns the action of the earliest timer that is due.
  mutating func takeDue(at now: UInt64) -> (() -> Void)? {
    guard let deadline = earliestDeadline, deadline <= now else { return nil }
    return heap.removeMin().timer.action.take()
  }
}
