import RaftCore

extension Replica {
  /// Returns the commands that this replica applies from now on, with their outcomes. There may be any number of
  /// such sequences. See ``AppliedCommand`` for what happens to an observer that falls behind.
  ///
  /// - Parameter limit: The number of unread changes that the sequence holds.
  @_disfavoredOverload
  public func changes(
    buffering limit: Int = 4_096
  ) -> AsyncThrowingStream<AppliedCommand<Machine.Command, Machine.Outcome>, any Error> {
    access.changes.stream(buffering: limit) { $0 }
  }

  /// Reads like ``read(_:_:timeout:)``, and also returns exactly the commands that come after the state that
  /// answered. Use it to keep a cache or an index in step with the machine.
  @_disfavoredOverload
  public func follow(
    _ query: Machine.Query, timeout: Duration? = nil, buffering limit: Int = 4_096
  ) async throws(ReplicaError) -> (
    answer: Machine.Answer,
    changes: AsyncThrowingStream<AppliedCommand<Machine.Command, Machine.Outcome>, any Error>
  ) {
    try await follow(query, timeout: timeout, buffering: limit) { $0 }
  }

  func follow<Change: Sendable>(
    _ query: Machine.Query, timeout: Duration?, buffering limit: Int,
    as convert: @escaping @Sendable (AppliedCommand<Machine.Command, Machine.Outcome>) -> Change?
  ) async throws(ReplicaError) -> (answer: Machine.Answer, changes: AsyncThrowingStream<Change, any Error>) {
    try await LoopCall.run(on: loop, ifCancelled: ReplicaError.notExecuted(.deadline)) {
      [host, access] done in
      // The handler needs the machine to be still in the state that answered, so no view will do.
      let waiter = ReadWaiter<Machine>(query) { result in
        done(result.map { ($0, access.changes.stream(buffering: limit, convert)) })
      }
      let ticket = host.read(waiter, within: timeout?.wholeMilliseconds)
      return { host.cancel(ticket) }
    }
  }

  /// Returns the replica's events from now on. There may be any number of such sequences, and they end after
  /// ``ReplicaEvent/stopped``. If an observer leaves `limit` events unread, it loses the oldest.
  public func events(buffering limit: Int = 1_024) -> AsyncStream<ReplicaEvent> {
    host.observers.events.lossyStream(buffering: limit, withRecent: false)
  }

  /// Calls the handler on the loop with each event from now on. It must not use the replica before a later turn.
  package func observeEvents(_ handler: @escaping @Sendable (ReplicaEvent) -> Void) {
    host.observers.events.observe(handler)
  }

  /// Returns the replica's latest events, followed by all further ones.
  package func recentAndNewEvents() -> AsyncStream<ReplicaEvent> {
    host.observers.events.lossyStream(buffering: 1_024, withRecent: true)
  }
}
