import RaftCore

// The machine as its replica sees it. Storage, timers and outboxes have their own files.

extension CodableMachine: HostedStateMachine {
  package static var declaredTraits: MachineTraits {
    var traits = MachineTraits(.tables)
    traits.commandType = State.Command.self
    return traits
  }

  // MARK: - Commands

  package mutating func apply(_ run: inout CommandRun, next: CommandRun.Next) throws(MalformedBytes) {
    while true {
      let start = run.range.lowerBound
      if let runner = runners.runner(of: run.command), !runner.isOfLibrary {
        let hasMore =
          tables.slots.isEmpty
          ? withUnsafeMutablePointer(to: &state) { runner.apply(runner.coder, &run, $0, next) }
          : applyOnTables(&run, by: runner, next: next)
        guard hasMore else { return }
        guard run.range.lowerBound == start else { continue }
      }
      guard next(&run, try applyDecoded(run.command, at: run.context)) else { return }
    }
  }

  /// Does what a runner does, but lets tables and outboxes keep or undo the changes of each command.
  private mutating func applyOnTables(
    _ run: inout CommandRun, by runner: CommandRunner, next: CommandRun.Next
  )
    -> Bool
  {
    while true {
      var (outcome, isUnread) = (AnyOutcome?.none, false)
      let refusal = runCommand(at: run.context) { state in
        isUnread = runner.apply(runner.coder, &run, state) { _, own in
          outcome = own
          return false
        }
        return isUnread ? nil : run.hasThrown
      }
      guard !isUnread else { return true }
      if let refusal { outcome = boxedOutcome(for: refusal) }
      guard next(&run, outcome) else { return false }
      guard runner.coder.isNamed(in: run.entry, run.range) else { return true }
    }
  }

  // Rare steps aren't inlined. Otherwise, every command would ask the runtime for the types that they use.

  @inline(never)
  private mutating func boxedOutcome(for refusal: OutboxFullError) -> AnyOutcome {
    BoxedOutcome(outcome(for: refusal))
  }

  @inline(never)
  private mutating func applyDecoded(_ command: ByteReader, at context: ApplyContext) throws(MalformedBytes)
    -> AnyOutcome
  {
    try apply(decoded: decode(command), at: context)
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
