/// The caller waiting for the end of a read. It is an object for the same reason as a ``WriteWaiter``.
class PendingRead {
  /// The time of its arrival, in nanoseconds.
  final var begin: UInt64 = 0
  /// The caller's own timeout in milliseconds; nil for the default, which pauses while the node is the cause.
  final var limit: UInt64?
  final var isLinearizable = true
  /// The number of reads that it counts as.
  final var clients = 1

  /// Whether it is a ``VisitWaiter``, and not a ``ReadWaiter``.
  var isVisit: Bool { false }

  /// Tells the caller why the read didn't run.
  func fail(_ error: ReplicaError) {}
}

/// A caller that waits for the answer to a query.
final class ReadWaiter<Machine: StateMachine>: PendingRead {
  let query: Machine.Query
  let handler: ReplicaHost<Machine>.ReadHandler
  /// Whether the handler needs the machine to be still in the state that answered.
  let followsChanges: Bool

  init(_ query: Machine.Query, followsChanges: Bool, _ handler: @escaping ReplicaHost<Machine>.ReadHandler) {
    (self.query, self.followsChanges, self.handler) = (query, followsChanges, handler)
  }

  override func fail(_ error: ReplicaError) { handler(.failure(error)) }
}

/// A caller that looks at the machine itself, to answer many clients at once.
final class VisitWaiter<Machine: StateMachine>: PendingRead {
  let visit: (borrowing Machine) -> Void
  let handler: (ReplicaError?) -> Void

  init(_ visit: @escaping (borrowing Machine) -> Void, _ handler: @escaping (ReplicaError?) -> Void) {
    (self.visit, self.handler) = (visit, handler)
  }

  override var isVisit: Bool { true }

  override func fail(_ error: ReplicaError) { handler(error) }
}
