import RaftCore

// The machine as its replica sees it. Storage, timers and outboxes have their own files.

extension CodableMachine: HostedStateMachine {
  package static var declaredTraits: MachineTraits {
    var traits = MachineTraits(.tables)
    traits.commandType = State.Command.self
    return traits
  }

  // MARK: - Commands

  package mutating func apply(_ command: ByteReader, at context: ApplyContext, keepsOutcome: Bool)
    throws(MalformedBytes) -> AnyOutcome?
  {
    if let runner = runners.runner(of: command), !runner.isOfLibrary {
      var (ending, fault): (CommandRunner.Ending?, MalformedBytes?)
      let refusal = runCommand(at: context) { state in
        do throws(MalformedBytes) {
          ending = try runner.apply(runner.coder, command, state, context, keepsOutcome)
        } catch {
          fault = error
        }
        return ending?.hasThrown ?? true
      }
      if let fault { throw fault }
      if let refusal { return boxedOutcome(for: refusal) }
      if let ending { return ending.outcome }
    }
    return try apply(decoded: decode(command), at: context)
  }

  // Rare steps aren't inlined. Otherwise, every command would ask the runtime for the types that they use.

  @inline(never)
  private func boxedOutcome(for refusal: OutboxFullError) -> AnyOutcome {
    BoxedOutcome(outcome(for: refusal))
  }

  @inline(never)
  package func decode(_ command: ByteReader) throws(MalformedBytes) -> AnyCommand {
    if let runner = runners.runner(of: command), let decoded = try runner.decode(runner.coder, command) {
      return decoded
    }
    return BoxedCommand(try Command(whole: command))
  }

  package func canDecode(_ command: ByteReader) -> Bool {
    runners.runner(of: command)?.coder.canDecode(command) == true || Self.canDecodeEarlier(command)
  }

  @inline(never)
  private static func canDecodeEarlier(_ command: ByteReader) -> Bool {
    (try? Command(whole: command)) != nil
  }

  // MARK: - The start

  package var fault: String? {
    guard State.self is AnyClass else {
      let typed = State.self as? any TypedStateMachine.Type
      return typed?.faultOfCommands ?? typed?.faultOfQueries ?? runners.fault ?? tables.fault ?? queues.fault
    }
    return
      "\(State.self) is a class, so commands would change it while other threads read it; make it a struct"
  }

  package var names: MachineNames? {
    let state = tables.withoutRows(state)
    guard case .open(let draft)? = try? CodableTreeEncoder.part(state, at: .root, isDeferring: true),
      draft.whole == nil, draft.elements == nil
    else { return nil }
    // The encoding omits a field that is nil, and the mirror lacks the names in `CodingKeys`.
    let fields = draft.fields.map(\.name) + Mirror(reflecting: state).children.compactMap(\.label)
    let versions = tables.slots.map { (name: $0.name, version: $0.firstVersion) }
    return fields.isEmpty ? nil : ("\(State.self)", fields, versions)
  }

  package func warn(through receiver: @escaping @Sendable (String) -> Void) {
    emptiedFields.warn(through: receiver)
  }

  package func checkShortcuts() { runners.checkLayouts() }
}
