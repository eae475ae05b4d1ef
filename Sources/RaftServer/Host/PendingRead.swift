/// The caller waiting for the end of a read. It is an object for the same reason as a ``WriteWaiter``.
class PendingRead {
  /// The time of its arrival, in nanoseconds.
  final var begin: UInt64 = 0
  /// The number of linearizable reads that it counts as.
  final var clients = 0
  /// Whether the handler needs the machine to be still in the state that answered, so that no view will do.
  final var followsChanges = false
  /// The handler of a caller that has no query, and only waits until the state is current.
  final var whenCurrent: ((Result<Void, ReplicaError>) -> Void)?

  /// Tells the caller why the read didn't run.
  func fail(_ error: ReplicaError) { whenCurrent?(.failure(error)) }
}

/// A caller that waits for the answer to a query.
final class ReadWaiter<Machine: StateMachine>: PendingRead {
  let query: Machine.Query
  let handler: ReplicaHost<Machine>.ReadHandler

  init(_ query: Machine.Query, _ handler: @escaping ReplicaHost<Machine>.ReadHandler) {
    self.query = query
    self.handler = handler
  }

  override func fail(_ error: ReplicaError) { handler(.failure(error)) }
}
