import Synchronization

/// The link between a replica and a query that runs on a frozen view, on another thread.
package final class LongQuery: Sendable {
  /// Lets other threads run. The query calls it every few dozen records.
  package let pause: @Sendable () -> Void
  private let wanted = Atomic(true)

  package init(pause: @escaping @Sendable () -> Void) { self.pause = pause }

  /// Whether the caller still waits. If not, the query should end with any answer, because it holds one of few views.
  package var isWanted: Bool { wanted.load(ordering: .relaxed) }

  package func abandon() { wanted.store(false, ordering: .relaxed) }
}
