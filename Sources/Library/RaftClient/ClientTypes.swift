import RaftCore

/// A client's knowledge of its own commands and queries, by which it avoids sending a field that a replica would drop.
struct ClientTypes: Sendable {
  private let commands: CommandSchema
  private let queries: CommandSchema
  private let commandType: any ByteCodable.Type
  private let queryType: any ByteCodable.Type

  init<State: TypedStateMachine>(of state: State.Type) {
    (commands, queries) = (
      CommandSchema(of: State.Command.self), CommandSchema(of: AnyTypedQuery<State>.self)
    )
    (commandType, queryType) = (CodableMachine<State>.Command.self, AnyTypedQuery<State>.self)
  }

  /// Returns the schemas of a replica; each is nil unless it is known, and differs from the client's.
  func differingSchemas(in greeting: CallGreeting) -> (commands: CommandSchema?, queries: CommandSchema?) {
    func schema(_ bytes: Bytes, unlike own: CommandSchema) -> CommandSchema? {
      CommandSchema(bytes).flatMap { $0 == own ? nil : $0 }
    }
    return (schema(greeting.commands, unlike: commands), schema(greeting.queries, unlike: queries))
  }

  /// Returns the path of a field or case that a call sets, and that a replica's schema lacks; nil if there is none.
  func field(setIn call: RemoteCall, unknownTo other: CommandSchema) -> String? {
    let (own, type) = call.kind == .command ? (commands, commandType) : (queries, queryType)
    guard !call.request.payload.isEmpty, let value = try? type.init(decoding: call.request.payload) else {
      return nil
    }
    return own.field(setIn: value, unknownTo: other)
  }
}
