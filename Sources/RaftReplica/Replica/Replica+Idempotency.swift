import RaftCore
import RaftTransport

extension Replica {
  /// Runs a command once, however often it is proposed with the same key, and through whichever replicas. Every call
  /// returns the outcome of that one run. See <doc:CommandsAndRetries>.
  ///
  /// - Parameters:
  ///   - command: The command to run.
  ///   - idempotencyKey: The caller's name for this request, of any length. The cluster remembers it for
  ///     ``ReplicaOptions/idempotencyKeyRetention``. With nil, each call runs the command.
  ///   - timeout: The timeout; defaults to the one in the options.
  /// - Throws: ``IdempotencyKeyError``, or ``ReplicaError``, after which it is safe to call again with the same key.
  @_disfavoredOverload
  public func propose(_ command: Machine.Command, idempotencyKey: String?, timeout: Duration? = nil)
    async throws
    -> Machine.Outcome
  {
    let milliseconds = timeout?.wholeMilliseconds
    guard let idempotencyKey else { return try await propose(command, stamp: .none, within: milliseconds) }
    guard rejection(of: command) == nil else { throw ReplicaError.notExecuted(.notSupportedYet) }
    let operation = try stamp(command.encoded(), with: idempotencyKey)
    return try await write(
      keyed: operation, level: Machine.level(of: command), version: Machine.version(of: command),
      within: milliseconds)
  }

  private func write(
    keyed operation: Bytes, level: UInt8, version: Int, within milliseconds: UInt64?, isRetry: Bool = false
  )
    async throws -> Machine.Outcome
  {
    let result: WriteResult<AnyOutcome>
    do throws(WriteFailure) {
      result = try await LoopCall.run(
        on: loop, ifCancelled: WriteFailure.notExecuted(.deadline), orElse: .unknown(.deadline)
      ) { [host] done in
        let ticket = host.write(
          .keyedCommand, session: .none, level: level, version: version, within: milliseconds,
          encoded: operation,
          command: { $0.writeRaw(operation) }, then: done)
        return { host.cancel(ticket) }
      }
    } catch {
      var rest = milliseconds
      if !isRetry, try await awaitRise(to: version, after: error, within: &rest) {
        return try await write(keyed: operation, level: level, version: version, within: rest, isRetry: true)
      }
      switch error {
      case .replica(let error): throw error
      case .idempotencyKey(let rejection): throw rejection
      }
    }
    return try Self.outcome(in: .success(result)).get()
  }

  /// Runs a command of a ``CodableStateMachine`` once, however often it is proposed with the same key, and returns the
  /// outcome of that run. See <doc:CommandsAndRetries>.
  ///
  /// - Throws: ``IdempotencyKeyError``, or ``ReplicaError``, after which it is safe to call again with the same key.
  @discardableResult
  public func propose<State>(_ command: State.Command, idempotencyKey: String?, timeout: Duration? = nil)
    async throws -> State.Outcome where Machine == CodableMachine<State>
  {
    try await propose(Machine.Command(command), idempotencyKey: idempotencyKey, timeout: timeout).value
  }

  /// Returns the body of the operation for an encoded command.
  private func stamp(_ command: Bytes, with key: String) throws -> Bytes {
    guard !key.isEmpty else { throw IdempotencyKeyError.empty }
    // A committed command that can't be decoded would stop every replica.
    guard access.blank.commandCheck(ByteReader(command)) else { throw ReplicaError.notExecuted(.unreadable) }
    let retention = host.options.idempotencyKeyRetention
    let stamp = IdempotentCommandPrefix(
      key: key, command: command,
      retention: retention.lowerBound.wholeMilliseconds...retention.upperBound.wholeMilliseconds,
      bytesMax: host.options.idempotencyKeyBytesMax)
    return stamp.encoded() + command
  }
}
