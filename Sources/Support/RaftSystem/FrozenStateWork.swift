import Synchronization

/// A long read, backup or verification. It runs on a frozen state, which keeps the values alive that are replaced meanwhile.
/// The ``MemoryBudget`` therefore cancels it if a committed command needs that memory.
package final class FrozenStateWork: Sendable {
  private let cancelled = Atomic(false)
  /// The memory that it has drawn, and the memory that it is about to allocate.
  let heldBytes = Atomic(0)
  let claimedBytes = Atomic(0)
  /// Whether it has a claim that was granted, and not just one for which it is measuring the free memory.
  let hasGrantedClaim = Atomic(false)
  /// The request timeout of a read, which lets it wait longer for memory.
  let timeoutMilliseconds: Int

  package init(timeoutMilliseconds: Int = 0) { self.timeoutMilliseconds = timeoutMilliseconds }

  /// Whether the work should end as soon as it can, because nobody will use its result.
  package var isCancelled: Bool { cancelled.load(ordering: .relaxed) }

  package func cancel() { cancelled.store(true, ordering: .relaxed) }
}
