import RaftCore

/// Any command of a ``TypedStateMachine``. You meet it in a replica's changes, and in simulations.
///
/// It is stored like the case of an enum: as one field, which has the command's ``TypedCommand/name``.
public struct AnyTypedCommand<State: TypedStateMachine>: Codable, Sendable, CustomStringConvertible,
  NamedCommand
{
  /// The command.
  public let value: any TypedCommand<State>

  /// Wraps a command.
  @inlinable public init(_ value: some TypedCommand<State>) { self.value = value }

  public var description: String { "\(value)" }

  package var nameForOperators: String { type(of: value).name }

  // Inlined into the conformances, these two get their own type from the caller instead of looking it up.

  @inline(__always)
  public func encode(to encoder: any Encoder) throws {
    let type = type(of: value)
    try type.checkListing()
    if let root = CodableByteEncoder.root(encoder, of: Self.self) {
      return try root.encode(value, asOnlyField: type.name)
    }
    var fields = encoder.container(keyedBy: IndexCodingKey.self)
    try fields.encode(value, forKey: IndexCodingKey(stringValue: type.name))
  }

  @inline(__always)
  public init(from decoder: any Decoder) throws {
    if let root = CodableByteDecoder.root(decoder, of: Self.self), let field = root.onlyField(),
      let type = State.commandType(named: field.name)
    {
      root.enter(field)
      self = try type.command(from: root)
      return
    }
    let fields = try decoder.container(keyedBy: IndexCodingKey.self)
    self = try State.command(namedIn: fields).command(in: fields)
  }
}

extension AnyTypedCommand: CompositeCommandType {
  static var commandTypes: [(name: String, type: Any.Type)] { State.commands.map { ($0.name, $0) } }
}

/// The reply or the refusal of any command of a ``TypedStateMachine``.
public struct AnyTypedReply<State: TypedStateMachine>: Codable, Sendable, CustomStringConvertible {
  @usableFromInline let stored: any StoredCommandResult
  /// Whether the command has thrown.
  @usableFromInline let isRefusal: Bool
  /// Whether it has passed through the default `apply` of its machine, which shows that the program has none of its own.
  @usableFromInline var isUnwrapped = false
  /// The type of its command. Asking the runtime for that of `stored` takes longer.
  @usableFromInline let commandType: any (Codable & Sendable).Type

  @inlinable init<Command: TypedCommand>(_ stored: CodableCommandResult<Command>) {
    isRefusal = stored.isRefusal
    (self.stored, commandType) = (stored, Command.self)
  }

  /// Returns the reply or the refusal; nil if it belongs to another type of command.
  @inlinable
  public func result<Command: TypedCommand<State>>(of type: Command.Type) -> Result<
    Command.Reply, Command.Failure
  >? {
    guard commandType == Command.self else { return nil }
    return _identityCast(stored, to: CodableCommandResult<Command>.self).result
  }

  /// Returns the reply to a command of a type, or throws its refusal.
  @inlinable
  package func reply<Command: TypedCommand<State>>(to type: Command.Type) throws -> Command.Reply {
    guard let result = result(of: type) else { throw fullOutbox ?? ReplicaError.unknown(.unreadable) }
    return try result.get()
  }

  public var description: String { stored.description }

  public func encode(to encoder: any Encoder) throws { try CodableOutcomeWrapper(self).encode(to: encoder) }

  public init(from decoder: any Decoder) throws {
    let fields = try decoder.container(keyedBy: IndexCodingKey.self)
    self = try State.command(namedIn: fields).reply(in: fields)
  }
}

extension AnyTypedReply: SelfWritingOutcome {
  func write(into writer: inout some OutcomeWriter) throws { try stored.write(into: &writer) }
}

@usableFromInline
protocol StoredCommandResult: Sendable, CustomStringConvertible {
  /// Writes the result under the name of its command.
  func write(into writer: inout some OutcomeWriter) throws
}

@usableFromInline
package struct CodableCommandResult<Command: TypedCommand>: StoredCommandResult, Decodable {
  @usableFromInline let result: Result<Command.Reply, Command.Failure>

  @inlinable init(_ result: Result<Command.Reply, Command.Failure>) { self.result = result }

  @usableFromInline package init(from decoder: any Decoder) throws {
    result = try CodableOutcomeWrapper(from: decoder).value
  }

  @usableFromInline func write(into writer: inout some OutcomeWriter) throws {
    writer.enter(Command.name)
    // A program may have given `Result` its own coding.
    if type(of: result) is any Encodable.Type {
      return try CodableOutcomeWrapper.write(result, into: &writer)
    }
    try result.write(into: &writer)
  }

  @inlinable var isRefusal: Bool { if case .failure = result { true } else { false } }
  @usableFromInline package var description: String { "\(result)" }
}

extension TypedStateMachine {
  fileprivate static func command(namedIn fields: KeyedDecodingContainer<IndexCodingKey>) throws
    -> any TypedCommand<Self>.Type
  {
    let names = fields.allKeys.map(\.stringValue)
    if names.count == 1, let command = commandType(named: names[0]) { return command }
    let reason =
      "\(Self.self).commands has no command with the name '\(names.prefix(3).joined(separator: ", "))'"
    throw DecodingError.dataCorrupted(.init(codingPath: fields.codingPath, debugDescription: reason))
  }
}

// The steps that need the type of the command.
extension TypedCommand {
  @_documentation(visibility: package)
  @inlinable
  public func reply(applyingTo state: inout State, at context: ApplyContext) -> AnyTypedReply<State> {
    AnyTypedReply(result(applyingTo: &state, at: context))
  }

  @inlinable @inline(__always)
  func result(applyingTo state: inout State, at context: ApplyContext) -> CodableCommandResult<Self> {
    do throws(Failure) {
      return CodableCommandResult(.success(try apply(to: &state, at: context)))
    } catch {
      return CodableCommandResult(.failure(error))
    }
  }

  fileprivate static func command(from decoder: CodableByteDecoder) throws -> AnyTypedCommand<State> {
    AnyTypedCommand(try decoder.decode(Self.self))
  }

  fileprivate static func command(in fields: KeyedDecodingContainer<IndexCodingKey>) throws
    -> AnyTypedCommand<
      State
    >
  {
    AnyTypedCommand(try fields.decode(Self.self, forKey: IndexCodingKey(stringValue: name)))
  }

  fileprivate static func reply(in fields: KeyedDecodingContainer<IndexCodingKey>) throws -> AnyTypedReply<
    State
  > {
    AnyTypedReply(
      try fields.decode(CodableCommandResult<Self>.self, forKey: IndexCodingKey(stringValue: name)))
  }
}
