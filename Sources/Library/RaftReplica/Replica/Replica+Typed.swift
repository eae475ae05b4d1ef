import RaftCore

extension Replica {
  /// Runs a command on all replicas, and returns its reply. See <doc:CommandsAndRetries>.
  ///
  /// - Parameters:
  ///   - command: The command to run.
  ///   - idempotencyKey: The caller's name for this request. All calls with the same key run the command once, and
  ///     get the reply or the refusal of that run. With nil, each call runs the command.
  ///   - timeout: The timeout; defaults to the one in the options.
  /// - Throws: The command's own ``TypedCommand/Failure``, or the error of its ``TypedCommand/validate()``; ``ReplicaError``,
  ///   after which it is safe to call again with the same key;
  ///   ``IdempotencyKeyError``; ``UnsupportedCommandError`` during an upgrade; or ``ReplicaOptionsError`` if the
  ///   state machine doesn't list the command.
  @discardableResult
  @inlinable
  public func propose<Command: TypedCommand>(
    _ command: Command, idempotencyKey: String? = nil, timeout: Duration? = nil
  ) async throws -> Command.Reply where Machine == CodableMachine<Command.State> {
    let coder = try coder(of: Command.self, in: Command.State.self)
    let wrapped = Machine.Command(AnyTypedCommand(command))
    try Machine.validate(wrapped)
    if let rejection = rejection(of: wrapped) { throw rejection }
    guard let bytes = coder.encoded(command) else { throw ReplicaError.notExecuted(.unreadable) }
    let outcome = try await propose(
      checked: wrapped, as: bytes, isReadable: true, key: idempotencyKey, timeout: timeout)
    return try outcome.value.reply(to: Command.self)
  }
}

extension AppliedCommand {
  /// Returns this change with the types of one command; nil if it is of another command.
  public func `as`<Typed: TypedCommand>(_ type: Typed.Type) -> AppliedCommand<
    Typed, Result<Typed.Reply, Typed.Failure>
  >?
  where Command == AnyTypedCommand<Typed.State>, Outcome == AnyTypedReply<Typed.State> {
    guard let command = command.value as? Typed, let result = outcome.result(of: type) else { return nil }
    return .init(command: command, outcome: result, context: context)
  }
}
