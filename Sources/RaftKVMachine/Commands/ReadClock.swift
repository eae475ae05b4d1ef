import Synchronization

/// The time that the log would have now, for reads that report how long something has been idle. The node sets it. It
/// isn't part of the replicated state, and no command in the log sees it.
///
/// Counter-example to the time of the last entry: the only consumer of a stream dies, so nothing is written. Its entries
/// never grow older, and `XPENDING` with `IDLE` never finds them.
///
/// Long reads use it from other threads.
package final class ReadClock: Sendable {
  private let source = Mutex<(@Sendable () -> UInt64)?>(nil)

  /// The time in milliseconds; 0 until the clock is set.
  var time: UInt64 { source.withLock { $0?() ?? 0 } }

  package func follow(_ time: @escaping @Sendable () -> UInt64) { source.withLock { $0 = time } }
}

extension CommandCall {
  /// Returns the time up to which idle times count.
  func present(in store: borrowing Keyspace) -> UInt64 { max(store.time, context.clock?.time ?? 0) }
}
