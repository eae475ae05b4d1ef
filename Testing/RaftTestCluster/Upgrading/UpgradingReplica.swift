import RaftCore
import RaftReplica

/// A node of a ``TestCluster`` during an upgrade: a replica of the old or of the new state machine.
///
/// Its methods work on both, so a test needn't know which code a node runs. To start your application's own code, use
/// ``old`` or ``new``.
public struct UpgradingReplica<Old: CodableStateMachine, New: CodableStateMachine>: Sendable {
  enum Code {
    case old(CodableReplica<Old>)
    case new(CodableReplica<New>)
  }

  private let code: Code
  /// Returns the new machine in its initial state, which has the defaults of new fields.
  private let blank: @Sendable () -> CodableMachine<New>

  init(_ code: Code, blank: @escaping @Sendable () -> CodableMachine<New>) {
    (self.code, self.blank) = (code, blank)
  }

  /// The replica, if the node runs the old code.
  public var old: CodableReplica<Old>? { if case .old(let replica) = code { replica } else { nil } }

  /// The replica, if the node runs the new code.
  public var new: CodableReplica<New>? { if case .new(let replica) = code { replica } else { nil } }

  /// Waits until the replica can serve requests.
  public func ready() async throws(ReplicaError) {
    switch code {
    case .old(let replica): try await replica.ready()
    case .new(let replica): try await replica.ready()
    }
  }

  /// Runs a command of the new code, and returns its reply.
  ///
  /// - Throws: The errors of `Replica.propose`. A node with the old code proposes the command in its own types. If those
  ///   can't hold it, the reason is `notSupportedYet`.
  @discardableResult
  public func propose<Command: TypedCommand>(
    _ command: Command, idempotencyKey: String? = nil, timeout: Duration? = nil
  ) async throws -> Command.Reply where Command.State == New {
    if let new { return try await new.propose(command, idempotencyKey: idempotencyKey, timeout: timeout) }
    let outcome = try await propose(
      AnyTypedCommand(command), idempotencyKey: idempotencyKey, timeout: timeout)
    return try outcome.reply(to: Command.self)
  }

  /// Runs a command of the old code, and returns its reply. A node with the new code proposes it in its own types.
  @discardableResult
  public func propose<Command: TypedCommand>(
    _ command: Command, idempotencyKey: String? = nil, timeout: Duration? = nil
  ) async throws -> Command.Reply where Command.State == Old {
    switch code {
    case .old(let replica):
      return try await replica.propose(command, idempotencyKey: idempotencyKey, timeout: timeout)
    case .new(let replica):
      let bytes = CodableMachine<Old>.Command(AnyTypedCommand(command)).encoded()
      let own = try CodableMachine<New>.Command(decoding: bytes)
      let outcome: CodableMachine<New>.Outcome = try await replica.propose(
        own, idempotencyKey: idempotencyKey, timeout: timeout)
      return try CodableMachine<Old>.Outcome(decoding: outcome.encoded()).value.reply(to: Command.self)
    }
  }

  /// Runs a command of any `CodableStateMachine` in the same way, and returns its outcome.
  @discardableResult
  public func propose(_ command: New.Command, idempotencyKey: String? = nil, timeout: Duration? = nil)
    async throws
    -> New.Outcome
  {
    switch code {
    case .new(let replica):
      return try await replica.propose(command, idempotencyKey: idempotencyKey, timeout: timeout)
    case .old(let replica):
      let bytes = CodableMachine<New>.Command(command).encoded()
      guard let own = try? CodableMachine<Old>.Command(decoding: bytes),
        (try? CodableMachine<New>.Command(decoding: own.encoded()))?.encoded() == bytes
      else { throw ReplicaError.notExecuted(.notSupportedYet) }
      let outcome: CodableMachine<Old>.Outcome = try await replica.propose(
        own, idempotencyKey: idempotencyKey, timeout: timeout)
      return try CodableMachine<New>.Outcome(decoding: outcome.encoded()).value
    }
  }

  /// Returns what `query` finds in the state. On a node with the old code, it gets the state that the new code would
  /// restore from a snapshot.
  public func read<Answer: Sendable>(
    _ consistency: ReadConsistency = .linearizable, timeout: Duration? = nil,
    _ query: @escaping @Sendable (New) -> Answer
  ) async throws -> Answer {
    switch code {
    case .new(let replica): return try await replica.read(consistency, timeout: timeout, query)
    case .old(let replica):
      let state = try await replica.read(consistency, timeout: timeout) { $0 }
      var machine = blank()
      try machine.restore(from: CodableMachine(state).snapshotBytes())
      return query(machine.state)
    }
  }
}
