extension Replica {
  /// Runs a query on this replica, and returns its reply. A ``ReplicaClient`` has the same method.
  ///
  /// - Parameters:
  ///   - query: The query to run.
  ///   - consistency: The consistency of the read.
  ///   - timeout: The timeout; defaults to the one in the options.
  /// - Throws: The query's own ``TypedQuery/Failure``, or the error of its ``TypedQuery/validate()``; or ``ReplicaError``,
  ///   always `.notExecuted`, so a read can be retried.
  public func read<Query: TypedQuery>(
    _ query: Query, _ consistency: ReadConsistency = .linearizable, timeout: Duration? = nil
  ) async throws -> Query.Reply where Machine == CodableMachine<Query.State> {
    try query.validate()
    let answer = try await read({ query.result(in: $0) }, named: Query.name, consistency, timeout: timeout)
    guard let result = answer as? Result<Query.Reply, Query.Failure> else {
      throw ReplicaError.notExecuted(.unreadable)
    }
    return try result.get()
  }

  /// Runs a query in a span.
  func read(_ query: Machine.Query, named name: String?, _ consistency: ReadConsistency, timeout: Duration?)
    async throws(ReplicaError) -> Machine.Answer
  {
    let (milliseconds, span) = (timeout?.wholeMilliseconds, tracer?.begin(.read, named: name, .local))
    do throws(ReplicaError) {
      let answer: Machine.Answer = try await LoopCall.run(
        on: loop, ifCancelled: ReplicaError.notExecuted(.deadline)
      ) {
        [self, host] done in
        let (waiter, isLinearizable) = (ReadWaiter<Machine>(query, done), consistency == .linearizable)
        if host.readAhead.isOn {
          return fetchAndSubmit(waiter, isLinearizable: isLinearizable, within: milliseconds)
        }
        let ticket = submit(waiter, isLinearizable: isLinearizable, within: milliseconds)
        return { host.cancel(ticket) }
      }
      span?.end(error: nil)
      return answer
    } catch {
      span?.end(error: error)
      throw error
    }
  }
}
