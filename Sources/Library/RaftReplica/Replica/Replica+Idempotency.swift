import RaftCore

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
    try Machine.validate(command)
    guard rejection(of: command) == nil else { throw ReplicaError.notExecuted(.notSupportedYet) }
    return try await propose(
      checked: command, as: command.encoded(), isReadable: false, key: idempotencyKey, timeout: timeout)
  }

  /// Runs a command that all members can read.
  ///
  /// - Parameter isReadable: Whether its bytes need no trial decoding.
  @inlinable @inline(__always)
  nonisolated(nonsending) func propose(
    checked command: Machine.Command, as bytes: Bytes, isReadable: Bool, key: String?, timeout: Duration?
  ) async throws
    -> Machine.Outcome
  {
    let (level, version) = (Machine.level(of: command), Machine.version(of: command))
    var (kind, operation) = (OperationKind.command, bytes)
    if let key {
      do {
        (kind, operation) = (.keyedCommand, try stamp(operation, with: key, isReadable: isReadable))
      } catch {
        throw error.publicError
      }
    }
    let span = beginSpan(of: command)
    let answer = await write(
      kind, .none, operation, isReadable: isReadable, level: level, version: version,
      within: timeout?.wholeMilliseconds)
    span?.end(after: answer)
    return try Self.keyedOutcome(in: answer)
  }

  /// Returns the outcome of a command that may have had an idempotency key.
  @inlinable @inline(__always)
  static func keyedOutcome(in answer: Result<WriteResult<AnyOutcome>, WriteFailure>) throws -> Machine.Outcome
  {
    if case .failure(let failure) = answer { throw failure.publicError }
    return try outcome(in: answer).get()
  }

  /// Runs a command of a ``CodableStateMachine`` once, however often it is proposed with the same key, and returns the
  /// outcome of that run. See <doc:CommandsAndRetries>.
  ///
  /// - Throws: ``IdempotencyKeyError``, or ``ReplicaError``, after which it is safe to call again with the same key.
  @discardableResult
  public func propose<State>(_ command: State.Command, idempotencyKey: String?, timeout: Duration? = nil)
    async throws -> State.Outcome where Machine == CodableMachine<State>
  {
    let outcome: Machine.Outcome = try await propose(
      Machine.Command(command), idempotencyKey: idempotencyKey, timeout: timeout)
    return try value(of: outcome)
  }

  func canDecode(_ command: ByteReader) -> Bool { access.blank.hosted.canDecode(command) }

  /// Returns the body of the operation for an encoded command.
  @usableFromInline
  func stamp(_ command: Bytes, with key: String, isReadable: Bool) throws(WriteFailure) -> Bytes {
    guard !key.isEmpty else { throw .idempotencyKey(.empty) }
    // A committed command that can't be decoded would stop every replica.
    guard isReadable || canDecode(ByteReader(command)) else { throw .notExecuted(.unreadable) }
    let retention = host.options.idempotencyKeyRetention
    let stamp = IdempotentCommandPrefix(
      key: key, command: command,
      retention: retention.lowerBound.wholeMilliseconds...retention.upperBound.wholeMilliseconds,
      bytesMax: host.options.idempotencyKeyBytesMax)
    return stamp.encoded() + command
  }
}
