import RaftTransport

/// A replica of a ``CodableStateMachine``.
public typealias CodableReplica<State: CodableStateMachine> = Replica<CodableMachine<State>>

extension Replica {
  /// Starts a replica of a ``CodableStateMachine``. For the parameters and errors, see
  /// ``start(_:at:listeningAt:peers:store:options:security:clients:)``.
  public static func start<State>(
    _ state: State, at address: String, listeningAt place: String? = nil, peers: [String] = [],
    store: ReplicaStore, options: ReplicaOptions = ReplicaOptions(),
    security: TransportSecurity? = nil
  ) async throws -> Replica where Machine == CodableMachine<State> {
    try Machine.checkTypes()
    return try await start(
      CodableMachine(state), at: address, listeningAt: place, peers: peers, store: store, options: options,
      security: security, clients: nil)
  }

  /// Runs a command on all replicas, and returns its outcome. For the errors, see ``propose(_:timeout:)-(Machine.Command,_)``.
  @discardableResult
  public func propose<State>(
    _ command: State.Command, timeout: Duration? = nil
  ) async throws(ReplicaError) -> State.Outcome where Machine == CodableMachine<State> {
    let outcome = try await propose(
      Machine.Command(command), stamp: .none, within: timeout?.wholeMilliseconds)
    do { return try value(of: outcome) } catch { throw .notExecuted(.busy) }
  }

  /// Unwraps an outcome for a caller that doesn't name the command's type, and so would take a refusal for a reply.
  @usableFromInline
  func value<State>(of outcome: Machine.Outcome) throws(OutboxFullError) -> State.Outcome
  where Machine == CodableMachine<State> {
    if queueClock != nil, let error = access.initial.fullOutbox(in: outcome) { throw error }
    return outcome.value
  }

  /// Returns what `query` finds in the state. It runs on the replica's thread, so keep it short.
  ///
  /// Pass it as a trailing closure, or after the consistency. In `read({ … })`, Swift chooses the untyped function.
  ///
  /// - Throws: ``ReplicaError``, always `.notExecuted`, so a read can be retried.
  public func read<State, Answer: Sendable>(
    _ consistency: ReadConsistency = .linearizable, timeout: Duration? = nil,
    _ query: @escaping @Sendable (State) -> Answer
  ) async throws(ReplicaError) -> Answer where Machine == CodableMachine<State> {
    let erased: Machine.Query = { ErasedQueryResult(answer: query($0)) }
    return try ErasedQueryResult.answer(
      in: try await read(erased, consistency, timeout: timeout))
  }

  /// Returns the state as it is now. Later commands don't change it, and any task may read it for as long as it likes.
  ///
  /// A ``Table`` isn't copied for that, whereas the next command that changes an array or a dictionary copies it. With
  /// ``ReplicaStore/database(_:)``, a view keeps the directory open, also after ``stop()``.
  ///
  /// - Throws: ``ReplicaError``, always `.notExecuted`, so it can be retried.
  public func view<State>(_ consistency: ReadConsistency = .linearizable, timeout: Duration? = nil)
    async throws(ReplicaError) -> State where Machine == CodableMachine<State>
  {
    try await read(consistency, timeout: timeout) { (state: State) in state }
  }

  /// Returns the commands that this replica applies from now on, with their outcomes. See ``AppliedCommand``
  /// for what happens to an observer that falls behind.
  public func changes<State>(
    buffering limit: Int = 4_096
  ) -> AsyncThrowingStream<AppliedCommand<State.Command, State.Outcome>, any Error>
  where Machine == CodableMachine<State> {
    access.changes.stream(buffering: limit) { [blank = access.initial] in $0.unwrapped(by: blank) }
  }

  /// Returns what `query` finds in the state, and exactly the commands that come after that state.
  public func follow<State, Answer: Sendable>(
    timeout: Duration? = nil, buffering limit: Int = 4_096, _ query: @escaping @Sendable (State) -> Answer
  ) async throws(ReplicaError) -> (
    answer: Answer, changes: AsyncThrowingStream<AppliedCommand<State.Command, State.Outcome>, any Error>
  ) where Machine == CodableMachine<State> {
    let erased: Machine.Query = { ErasedQueryResult(answer: query($0)) }
    let (found, changes) = try await follow(erased, timeout: timeout, buffering: limit) {
      [blank = access.initial] in $0.unwrapped(by: blank)
    }
    return (try ErasedQueryResult.answer(in: found), changes)
  }
}

extension ClientSession {
  /// Runs a command at most once, like ``propose(_:attempts:timeout:)-(Machine.Command,_,_)``. The timeout is for each attempt.
  @discardableResult
  public func propose<State>(
    _ command: State.Command, attempts: Int = 5, timeout: Duration? = nil
  ) async throws(ReplicaError) -> State.Outcome where Machine == CodableMachine<State> {
    let outcome = try await propose(Machine.Command(command), attempts: attempts, timeout: timeout)
    do { return try replica.value(of: outcome) } catch { throw .notExecuted(.busy) }
  }
}

/// The answer of a query on its way through a machine that doesn't know its type.
private struct ErasedQueryResult<Answer: Sendable>: Sendable {
  let answer: Answer

  static func answer(in found: any Sendable) throws(ReplicaError) -> Answer {
    guard let found = found as? Self else { throw .notExecuted(.unreadable) }
    return found.answer
  }
}

extension AppliedCommand {
  /// Returns nil if no command of the program has run.
  fileprivate func unwrapped<State>(by machine: CodableMachine<State>) -> AppliedCommand<
    State.Command, State.Outcome
  >?
  where Command == CodableMachine<State>.Command, Outcome == CodableMachine<State>.Outcome {
    machine.ownPart(of: command, outcome).map {
      .init(command: $0.command, outcome: $0.outcome, context: context)
    }
  }
}
