/// The inputs of a read that aren't part of the replicated state. Commands in the log get the empty value.
package struct ReadContext: Sendable {
  /// This node's estimate of the log's current time, in milliseconds.
  package var time: UInt64
  /// A number that differs for each read, from which it derives its random choices.
  package var seed: UInt64
  /// Whether the attempt may end as ``BoundedReadResult/needsTick``.
  package var mayAwaitTick: Bool
  /// Whether only a short answer counts as brief, so that longer ones wait for memory.
  package var isMemoryTight = false

  @inlinable package init(time: UInt64 = 0, seed: UInt64 = 0, mayAwaitTick: Bool = false) {
    self.time = time
    self.seed = seed
    self.mayAwaitTick = mayAwaitTick
  }
}

/// The result of running a query within the small budget.
package enum BoundedReadResult: Sendable {
  case answered
  /// The query must run on a frozen view.
  case tooLong
  /// The answer would include data that has expired since the last entry. The query must run again after a new entry has
  /// advanced the log's time.
  ///
  /// A node never hides data by its own clock. Otherwise, the data would come back at a node whose clock is behind.
  case needsTick
}
