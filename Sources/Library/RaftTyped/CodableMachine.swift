import RaftCore

/// The ``StateMachine`` that runs a ``CodableStateMachine``. A replica of one takes and returns your own types, so
/// you only meet this type inside ``CodableReplica``.
public struct CodableMachine<State: CodableStateMachine>: StateMachine {
  /// Your machine.
  public internal(set) var state: State
  let emptiedFields = DefaultedMissingFields()
  package let runners = CommandRunners(of: State.self)
  var tables: MachineTables
  var queues = MachineQueues()
  /// It is nil without timers and outboxes.
  private(set) var queueRules: QueueRules<State>?
  /// The place of the tables; nil if they are in memory.
  var database: TableDatabase?
  /// Returns whether a command has thrown; nil if no command can, or there is no table to roll back.
  private let isRefusal: (@Sendable (State.Outcome) -> Bool)?

  /// Wraps a machine in its initial state.
  public init(_ state: State) {
    var state = state
    tables = MachineTables(of: &state)
    self.state = state
    let typed = tables.slots.isEmpty ? nil : State.self as? any TypedStateMachine.Type
    isRefusal = typed?.refusalTest as? @Sendable (State.Outcome) -> Bool
    guard typed != nil, let found = (state as? any TypedStateMachine)?.queues(among: tables.slots) else {
      return
    }
    queues = found.0
    if !queues.isEmpty { queueRules = found.rules as? QueueRules<State> }
  }

  /// One of your commands, with its encoding.
  public struct Command: ByteCodable, CustomStringConvertible, NamedCommand {
    /// The command.
    public let value: State.Command
    /// The fields that its bytes have lacked.
    @usableFromInline var emptied: [String] = []

    /// Wraps a command.
    @inlinable @inline(__always)
    public init(_ value: State.Command) { self.value = value }

    public var description: String { "\(value)" }

    package var nameForOperators: String { nameOfCommand(value) }

    public func encode(into writer: inout ByteWriter) { CodableValueCodec.write(value, into: &writer) }

    // Inlined into the conformance, it gets its own type from the caller instead of looking it up.
    @inline(__always)
    public init(from reader: inout ByteReader) throws(MalformedBytes) {
      var attempt: SharedDecodingState?
      value = try CodableValueCodec.read(
        State.Command.self, from: &reader, depth: CodableValueCodec.callDepthMax, in: &attempt)
      if let attempt { emptied = attempt.emptiedNames }
    }
  }

  /// One of your outcomes, with its encoding.
  public struct Outcome: ByteCodable, CustomStringConvertible {
    /// The outcome.
    public let value: State.Outcome

    @inlinable package init(_ value: State.Outcome) { self.value = value }

    public var description: String { String(describing: value) }

    public func encode(into writer: inout ByteWriter) {
      guard State.Outcome.self != Void.self else { return }
      let start = writer.count
      do { try CodableOutcomeWrapper.write(value, into: &writer) } catch {
        writer.bytes.removeSubrange(start...)
        writer.writeRaw(CodableValueTree.unreadable)
      }
    }

    public init(from reader: inout ByteReader) throws(MalformedBytes) {
      if State.Outcome.self == Void.self, let nothing = () as? State.Outcome {
        value = nothing
      } else {
        var attempt: SharedDecodingState?
        value = try CodableValueCodec.read(
          CodableOutcomeWrapper<State.Outcome>.self, from: &reader, in: &attempt
        ).value
      }
    }
  }

  public static var version: Int { State.version }

  @inlinable public static func version(of command: Command) -> Int { State.version(of: command.value) }

  @inlinable public static func validate(_ command: Command) throws { try State.validate(command.value) }

  public mutating func apply(_ command: Command, at context: ApplyContext) -> Outcome {
    emptiedFields.add(command.emptied)
    guard let apply = queueRules?.apply else { return applyOwn(command, at: context) }
    return apply(&self, command, context)
  }

  /// Applies a command of the program.
  mutating func applyOwn(_ command: Command, at context: ApplyContext) -> Outcome {
    var outcome: State.Outcome?
    let refusal = runCommand(at: context) { [isRefusal] state in
      let own = state.assumingMemoryBound(to: State.self).pointee.apply(command.value, at: context)
      outcome = .some(own)
      return isRefusal?(own) ?? false
    }
    if let refusal { return self.outcome(for: refusal) }
    guard let outcome else { preconditionFailure("the command has run") }
    return Outcome(outcome)
  }

  /// Lets a command of the program change the state, and then keeps or undoes what it did to tables and outboxes.
  ///
  /// - Parameter command: Gets the address of the state, and returns whether it has thrown; nil if it hasn't run.
  /// - Returns: The error of a full outbox that has refused the command.
  @inline(__always)
  mutating func runCommand(at context: ApplyContext, _ command: (UnsafeMutableRawPointer) -> Bool?)
    -> OutboxFullError?
  {
    if tables.slots.isEmpty {
      _ = withUnsafeMutablePointer(to: &state) { command($0) }
    } else if queues.isEmpty {
      _ = runOnTables(at: context, command)
    } else {
      return runWithQueues(at: context, command)
    }
    return nil
  }

  /// Does the same without looking at outboxes, and returns what the command has returned.
  mutating func runOnTables(at context: ApplyContext, _ command: (UnsafeMutableRawPointer) -> Bool?) -> Bool?
  {
    database?.access.setInUse(true)
    defer { database?.access.setInUse(false) }
    return withUnsafeMutablePointer(to: &state) { state in
      tables.beginCommand(in: state)
      guard let hasThrown = command(state) else {
        tables.cancelCommand()
        return nil
      }
      tables.endCommand(in: state, version: context.machineVersion, hasThrown: hasThrown)
      database?.measureChanges(in: state)
      return hasThrown
    }
  }

  public func read(_ query: @Sendable (State) -> any Sendable) -> any Sendable {
    database?.access.setInUse(true)
    defer { database?.access.setInUse(false) }
    return query(state)
  }

  /// The size of the database; 0 in memory.
  public var dataBytes: Int { database?.bytes ?? 0 }
}

extension CodableMachine {
  /// Throws if no replica can run the machine.
  package static func checkTypes() throws {
    guard CodableOutcomeWrapper<State.Outcome>.isPossible else {
      throw ReplicaOptionsError(
        faults: [
          "\(State.self).apply returns \(State.Outcome.self), which must be Codable, Void, or a Result of those"
        ])
    }
  }
}

extension TypedStateMachine {
  fileprivate static var refusalTest: Any {
    { $0.isRefusal } as @Sendable (AnyTypedReply<Self>) -> Bool
  }
}

/// The bytes of `Codable` values in logs and snapshots.
enum CodableValueCodec {
  /// The most levels of lists and fields in a call or its reply. It keeps the other end from overflowing the stack.
  static var callDepthMax: Int { 100 }

  /// Writes a value. If it can't be encoded, writes bytes that can't be read, so a command never enters the log.
  static func write(_ value: some Encodable, into writer: inout ByteWriter) {
    do { try CodableByteEncoder.write(value, into: &writer) } catch {
      writer.writeRaw(CodableValueTree.unreadable)
    }
  }

  static func read<Value: Decodable>(
    _ type: Value.Type, from reader: inout ByteReader, depth: Int = .max,
    in attempt: inout SharedDecodingState?
  ) throws(MalformedBytes) -> Value {
    let start = reader.offset
    return try decode(type, from: try CodedBytes(from: &reader, depth: depth), at: start, in: &attempt)
  }

  static func decode<Value: Decodable>(
    _ type: Value.Type, from coded: CodedBytes, at start: Int, defaults: CodableValueTree? = nil,
    in attempt: inout SharedDecodingState?
  ) throws(MalformedBytes) -> Value {
    do {
      return try coded.decodeEarlier(type, defaults: defaults, in: &attempt)
    } catch {
      throw fault(error, of: type, at: start)
    }
  }

  private static func fault(_ error: any Error, of type: Any.Type, at start: Int) -> MalformedBytes {
    let reason = (error as? DecodingError)?.explanation ?? "\(error)"
    return MalformedBytes("\(type) can't be decoded: \(reason)", offset: start)
  }
}
