import Synchronization

/// Lets threads that wait for the processor of a long computation run first. Otherwise, one that wakes up there may wait
/// for the system's next tick, which is up to 4 ms.
///
/// It gives way only while that has taken less than half of the computation's time, or seven eighths in its first
/// seconds. Counter-example to a low priority instead: beside a busy program, the computation gets a hundredth of a
/// processor, and may hold a lock meanwhile. Counter-example to half from the start: short requests on the same
/// processor use that up, and then wait for the end of a time slice.
package final class CPUYieldBudget: Sendable {
  private let start = SystemClock.nanoseconds(SystemClock.continuous)
  private let waited = Atomic<UInt64>(0)

  package init() {}

  /// Call this every tenth of a millisecond or so, without holding a lock.
  package func yield() {
    let now = SystemClock.nanoseconds(SystemClock.continuous)
    let taken = now - start
    guard waited.load(ordering: .relaxed) <= min(taken - taken / 8, taken / 2 + 1_000_000_000) else { return }
    sched_yield()
    waited.add(SystemClock.nanoseconds(SystemClock.continuous) - now, ordering: .relaxed)
  }
}
