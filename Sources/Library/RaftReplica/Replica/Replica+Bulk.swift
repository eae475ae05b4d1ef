import RaftCore

extension Replica {
  /// Runs many commands in their order, and returns the outcome or the error of each. It takes less CPU time than a task for each
  /// command, but no transaction: see <doc:CommandsAndRetries#Propose-many-commands>.
  ///
  /// - Parameters:
  ///   - commands: The commands to run.
  ///   - idempotencyKey: The caller's name for this request. All calls with the same key and the same commands run each command
  ///     once. With nil, each call runs them.
  ///   - timeout: The timeout of each group of commands; defaults to the one in the options.
  /// - Returns: A result for each command. An error is a ``ReplicaError`` or an ``IdempotencyKeyError``.
  @_disfavoredOverload
  @inlinable
  public func propose(
    contentsOf commands: [Machine.Command], idempotencyKey: String? = nil, timeout: Duration? = nil
  ) async -> [Result<Machine.Outcome, any Error>] {
    await propose(commands, key: idempotencyKey, timeout: timeout, coder: nil, wrap: { $0 }, unwrap: { $0 })
  }

  /// Runs many commands of a ``CodableStateMachine`` in their order, and returns the outcome or the error of each. See
  /// <doc:CommandsAndRetries#Propose-many-commands>.
  @inlinable
  public func propose<State>(
    contentsOf commands: [State.Command], idempotencyKey: String? = nil, timeout: Duration? = nil
  ) async -> [Result<State.Outcome, any Error>] where Machine == CodableMachine<State> {
    await propose(
      commands, key: idempotencyKey, timeout: timeout, coder: nil, wrap: { .init($0) },
      unwrap: { try value(of: $0) })
  }

  /// Runs many commands in their order, and returns the reply or the error of each. It takes less CPU time than a task for each
  /// command, but no transaction: see <doc:CommandsAndRetries#Propose-many-commands>.
  ///
  /// - Parameters:
  ///   - commands: The commands to run.
  ///   - idempotencyKey: The caller's name for this request. All calls with the same key and the same commands run each command
  ///     once. With nil, each call runs them.
  ///   - timeout: The timeout of each group of commands; defaults to the one in the options.
  /// - Returns: A result for each command. An error is the command's own ``TypedCommand/Failure``, a ``ReplicaError``, an
  ///   ``IdempotencyKeyError``, an ``UnsupportedCommandError`` during an upgrade, or a ``ReplicaOptionsError`` if the state machine
  ///   doesn't list the command.
  @inlinable
  public func propose<Command: TypedCommand>(
    contentsOf commands: [Command], idempotencyKey: String? = nil, timeout: Duration? = nil
  ) async -> [Result<Command.Reply, any Error>] where Machine == CodableMachine<Command.State> {
    let coder: CommandCoder
    do { coder = try self.coder(of: Command.self, in: Command.State.self) } catch {
      return commands.map { _ in .failure(error) }
    }
    return await propose(
      commands, key: idempotencyKey, timeout: timeout, coder: coder, wrap: { .init(AnyTypedCommand($0)) },
      unwrap: { try $0.value.reply(to: Command.self) })
  }

  /// - Parameter coder: The coder of `Command`; nil to encode the wrapped commands.
  @inlinable @inline(__always)
  func propose<Command, Reply>(
    _ commands: [Command], key: String?, timeout: Duration?, coder: CommandCoder?,
    wrap: (Command) -> Machine.Command,
    unwrap: (Machine.Outcome) throws -> Reply
  ) async -> [Result<Reply, any Error>] {
    var results: [Result<Reply, any Error>] = []
    results.reserveCapacity(commands.count)
    while results.count < commands.count {
      let rest = results.count..<commands.count
      let answers = await writeGroup(from: rest, isKeyed: key != nil, timeout: timeout) { position, call in
        let command = wrap(commands[position])
        if let reason = obstacle(to: command) { return call.add(refusal: .replica(.notExecuted(reason))) }
        let (level, version) = (Machine.level(of: command), Machine.version(of: command))
        func encode(into writer: inout ByteWriter) -> Bool {
          coder?.encode(commands[position], into: &writer) ?? self.encode(command, into: &writer)
        }
        guard let key else { return call.add(level: level, version: version, encode) }
        add(at: position, key: key, level: level, version: version, to: call, encode)
      }
      for answer in answers {
        if case .failure(.replica(.notExecuted(.notSupportedYet))) = answer,
          let rejection = rejection(of: wrap(commands[results.count]))
        {
          results.append(.failure(rejection))
        } else if case .failure(.replica(.notExecuted(.unreadable))) = answer,
          case .failure(let error) = Result(catching: { try Machine.validate(wrap(commands[results.count])) })
        {
          results.append(.failure(error))
        } else {
          results.append(Result { try unwrap(Self.keyedOutcome(in: answer)) })
        }
      }
    }
    return results
  }

  /// Proposes as many of the first commands as should wait in a replica at once, and returns their answers. If the cluster hasn't
  /// served them, the rest isn't proposed, and has an answer too.
  @usableFromInline
  func writeGroup(
    from positions: Range<Int>, isKeyed: Bool, timeout: Duration?,
    add: (_ position: Int, BulkWriteCall) -> Void
  )
    async -> [Result<WriteResult<AnyOutcome>, WriteFailure>]
  {
    // A group leaves room for other requests. Otherwise, a single one would make its end fail as busy.
    let countMax = max(min(4_096, host.options.requestsMax / 4), 1)
    let bytesMax = min(1 << 20, host.options.requestBytesMax / 4)
    let call = BulkWriteCall(
      isKeyed ? .keyedCommand : .command, capacity: min(positions.count, countMax),
      within: timeout?.wholeMilliseconds)
    for position in positions.prefix(countMax) {
      add(position, call)
      if call.bytes >= bytesMax { break }
    }
    // A single write waits for a rising version after it was rejected. Here, later commands would then overtake it.
    do {
      _ = try await awaitRise(
        to: call.version, after: .notExecuted(.notSupportedYet), within: &call.milliseconds)
    } catch {
      return Array(repeating: .failure(.replica(error)), count: positions.count)
    }
    let span = tracer?.begin(.propose, named: nil, .local)
    let answers = call.answers(after: await inbox.run(call))
    span?.end(after: answers.first { if case .failure = $0 { true } else { false } } ?? answers[0])
    for case .failure(.replica(let error)) in answers
    where ![.unreadable, .tooLarge, .notSupportedYet, .skipped].contains(error.reason) {
      return answers
        + repeatElement(.failure(.notExecuted(error.reason)), count: positions.count - call.count)
    }
    return answers
  }

  /// Encodes a command. Returns false unless it can be decoded again.
  @usableFromInline
  func encode(_ command: Machine.Command, into writer: inout ByteWriter) -> Bool {
    let start = writer.count
    command.encode(into: &writer)
    return canDecode(ByteReader(writer.bytes, in: start..<writer.count))
  }

  /// Adds the command that `encode` writes to a call, with a key that is made from the call's.
  @usableFromInline
  func add(
    at position: Int, key: String, level: UInt8, version: Int, to call: BulkWriteCall,
    _ encode: (inout ByteWriter) -> Bool
  ) {
    var writer = ByteWriter(capacity: 64)
    guard encode(&writer) else { return call.add(refusal: .notExecuted(.unreadable)) }
    do {
      let operation = try stamp(
        writer.bytes, with: key.isEmpty ? key : "\(key)\0\(position)", isReadable: true)
      call.add(level: level, version: version) {
        $0.writeRaw(operation)
        return true
      }
    } catch {
      call.add(refusal: error)
    }
  }
}
