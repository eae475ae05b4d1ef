import RaftCore

/// The steps of a replica that need to know that its machine is a ``TypedStateMachine``.
protocol TypedAdapter: Sendable {
  var runners: CommandRunners { get }

  /// Returns the receiver of the calls of ``ReplicaClient``s.
  func makeTarget(for replica: AnyObject) -> (any CallTarget)?
  /// Returns what an ``AppliedCommand`` has done with a timer or an outbox; nil if nothing.
  func activity(in change: Any) -> QueueActivity?
}

extension StateMachine {
  /// Whether it runs a ``TypedStateMachine``, and so can serve a ``ReplicaClient``.
  package static var isTyped: Bool { Self.self is any TypedAdapter.Type }

  var typed: (any TypedAdapter)? { self as? any TypedAdapter }
}

extension CodableMachine: TypedAdapter where State: TypedStateMachine {
  func makeTarget(for replica: AnyObject) -> (any CallTarget)? {
    (replica as? Replica<Self>).map { TypedCallTarget<State>($0) }
  }

  func activity(in change: Any) -> QueueActivity? {
    (change as? AppliedCommand<Command, Outcome>).flatMap {
      activity(of: $0.command, $0.outcome, at: $0.context)
    }
  }
}

/// The one ``CallTarget``. It is `@unchecked Sendable` because only the runtime changes its reference.
private final class TypedCallTarget<State: TypedStateMachine>: CallTarget, @unchecked Sendable {
  private typealias Machine = CodableMachine<State>

  private weak var replica: CodableReplica<State>?

  init(_ replica: CodableReplica<State>) { self.replica = replica }

  var querySchema: CommandSchema { CommandSchema(of: AnyTypedQuery<State>.self) }

  /// The log gets the client's own bytes. Counter-example to encoding the command again: two replicas with different code give
  /// the copies of one call different bytes, so the idempotency key of the second counts as reused.
  func prepare(_ request: CallRequest) throws(CallFailure) -> PreparedCommand {
    guard let replica else { throw .notExecuted(.stopping) }
    guard request.version <= replica.host.options.machineVersion else { throw .notExecuted(.notSupportedYet) }
    guard
      let command = try? replica.access.blank.hosted.decode(ByteReader(request.payload)).value(
        as: Machine.Command.self),
      !command.value.isOfLibrary
    else {
      throw .notExecuted(.unreadable)
    }
    do { try Machine.validate(command) } catch { throw .invalid("\(error)") }
    if let rejection = replica.rejection(of: command) { throw .unsupported(rejection) }
    var prepared = PreparedCommand(
      kind: .command, operation: request.payload, level: Machine.level(of: command),
      version: max(Machine.version(of: command), Int(request.version)),
      name: replica.tracer == nil ? nil : command.nameForOperators)
    guard let key = request.idempotencyKey else { return prepared }
    do { prepared.operation = try replica.stamp(request.payload, with: key, isReadable: true) } catch {
      throw CallFailure(error)
    }
    prepared.kind = .keyedCommand
    return prepared
  }

  func encode(_ outcome: AnyOutcome, into writer: inout ByteWriter) {
    outcome.encode(into: &writer)
  }

  func prepareRead(_ payload: Bytes, for call: ServedCall)
    throws(CallFailure) -> (read: PendingRead, name: String)
  {
    guard let query = try? AnyTypedQuery<State>(decoding: payload) else { throw .notExecuted(.unreadable) }
    do { try query.value.validate() } catch { throw .invalid("\(error)") }
    let read: Machine.Query = { state in call.reportingTrap { query.value.encodedResult(in: state) } }
    let waiter = ReadWaiter<Machine>(read) { result in
      switch result.map({ $0 as? Bytes ?? [] }) {
      case .success(let bytes) where bytes.count < UInt32.max: call.succeed { $0.writeRaw(bytes) }
      case .success: call.fail(.notExecuted(.tooLarge))
      case .failure(let error): call.fail(.replica(error))
      }
    }
    return (waiter, query.name)
  }
}
