import RaftSystem

/// The link between a replica and a query that runs on a frozen view, on another thread.
package final class BackgroundQueryHandle: Sendable {
  /// Lets other threads run. The query calls it every few dozen records.
  package let pause: @Sendable () -> Void
  package let work: FrozenStateWork

  package init(millisecondsLeft: Int = 0, pause: @escaping @Sendable () -> Void) {
    self.pause = pause
    work = FrozenStateWork(millisecondsLeft: millisecondsLeft)
  }

  /// Whether its answer is still needed. If not, the query should end with any answer, because it holds one of few views.
  package var isWanted: Bool { !work.isCancelled }

  /// Discards the answer. A caller that still waits gets `busy`.
  package func abandon() { work.cancel() }
}
