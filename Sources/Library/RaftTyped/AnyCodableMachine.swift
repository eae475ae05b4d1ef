import RaftTransport

/// A ``CodableMachine`` as a starting replica sees it, whatever its state is.
protocol AnyCodableMachine {
  /// The names by which it recognizes its directory and its peers; nil if it has no fields.
  var outline: MachineSchema? { get }
  static var commandSchema: CommandSchema { get }
  var emptiedFields: DefaultedMissingFields { get }
  /// The reason why no replica can run it; nil if there is none.
  var fault: String? { get }

  /// Returns what an ``AppliedCommand`` has done with a timer or an outbox; nil if nothing.
  func activity(in change: Any) -> QueueActivity?
}

extension CodableMachine: AnyCodableMachine {
  var fault: String? {
    guard State.self is AnyClass else {
      let typed = State.self as? any TypedStateMachine.Type
      return typed?.faultOfCommands ?? typed?.faultOfQueries ?? tables.fault ?? queues.fault
    }
    return
      "\(State.self) is a class, so commands would change it while other threads read it; make it a struct"
  }

  static var commandSchema: CommandSchema { CommandSchema(of: State.Command.self) }

  var outline: MachineSchema? {
    let state = tables.withoutRows(state)
    guard case .open(let draft)? = try? CodableTreeEncoder.part(state, at: .root, isDeferring: true),
      draft.whole == nil, draft.elements == nil
    else { return nil }
    // The encoding omits a field that is nil, and the mirror lacks the names in `CodingKeys`.
    let fields = draft.fields.map(\.name) + Mirror(reflecting: state).children.compactMap(\.label)
    let versions = tables.slots.map { (name: $0.name, version: $0.firstVersion) }
    return fields.isEmpty ? nil : MachineSchema(type: "\(State.self)", fields: fields, tables: versions)
  }
}
