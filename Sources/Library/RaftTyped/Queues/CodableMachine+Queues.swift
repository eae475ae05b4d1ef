import RaftCore

/// The steps of a ``CodableMachine`` with timers or outboxes that need to know that its commands are typed.
struct QueueRules<State: CodableStateMachine>: Sendable {
  typealias Machine = CodableMachine<State>

  let apply: @Sendable (inout Machine, Machine.Command, ApplyContext) -> Machine.Outcome
  let refusal: @Sendable (OutboxFullError) -> Machine.Outcome
  let fullOutbox: @Sendable (State.Outcome) -> OutboxFullError?
  let didSkip: @Sendable (inout Machine, Machine.Command, _ time: UInt64) -> Void
  let agenda: @Sendable (Machine, _ time: UInt64, _ timersMax: Int) -> QueueAgenda
  let effect: @Sendable (State.Command, State.Outcome) -> QueueEffect<State.Command, State.Outcome>
  let timerCommand: @Sendable () -> State.Command
  let outboxCommand: @Sendable (_ outbox: String, _ countMax: UInt16) -> State.Command
}

extension TypedStateMachine {
  /// Returns the queues of this machine, and its ``QueueRules``.
  func queues(among tables: [TableSlot]) -> (MachineQueues, rules: Any) {
    let rules = QueueRules<Self>(
      apply: { $0.applyWithQueues($1, at: $2) },
      refusal: { CodableMachine<Self>.outcome(.failure($0)) }, fullOutbox: { $0.fullOutbox },
      didSkip: { if $1.value.value is TimerCommand<Self> { _ = $0.takeTimer(at: $2) } },
      agenda: { $0.findAgenda(at: $1, timersMax: $2) }, effect: { Self.effect(of: $0, $1) },
      timerCommand: { AnyTypedCommand(TimerCommand<Self>()) },
      outboxCommand: { AnyTypedCommand(OutboxCommand<Self>(outbox: $0, through: .highest, countMax: $1)) })
    return (MachineQueues(of: self, tables: tables), rules)
  }

  private static func effect(of command: Command, _ reply: Outcome) -> QueueEffect<Command, Outcome> {
    if case .success(let run)? = reply.result(of: TimerCommand<Self>.self) {
      return run.map { .timer(field: $0.field, id: $0.id, $0.command, $0.reply) } ?? .nothing
    }
    guard let result = reply.result(of: OutboxCommand<Self>.self) else { return .ordinary }
    guard case .success(let ids) = result, let removal = command.value as? OutboxCommand<Self> else {
      return .nothing
    }
    return .delivered(outbox: removal.outbox, ids)
  }
}

extension CodableMachine where State: TypedStateMachine {
  fileprivate mutating func applyWithQueues(_ command: Command, at context: ApplyContext) -> Outcome {
    let kind = type(of: command.value.value)
    if kind == TimerCommand<State>.self {
      let run = takeTimer(at: context.time).map { timer in
        TimerCommand.Run(
          field: timer.field, id: timer.id, command: timer.command,
          reply: applyOwn(Command(timer.command), at: context).value)
      }
      return Outcome(AnyTypedReply(CodableCommandResult<TimerCommand<State>>(.success(run))))
    }
    guard kind == OutboxCommand<State>.self, let removal = command.value.value as? OutboxCommand<State> else {
      return applyOwn(command, at: context)
    }
    let outbox = queues.outboxes.first { $0.name == removal.outbox }
    let ids = changeTables {
      outbox?.remove(through: removal.through, countMax: Int(removal.countMax), in: $0)
    }
    return Self.outcome(.success(ids ?? []))
  }

  fileprivate static func outcome(_ result: Result<[EventID], OutboxFullError>) -> Outcome {
    Outcome(AnyTypedReply(CodableCommandResult<OutboxCommand<State>>(result)))
  }

  /// Removes the timer that runs next, if it may run at a time.
  fileprivate mutating func takeTimer(at time: UInt64) -> (
    field: String, id: TimerID, command: State.Command
  )? {
    changeTables { [queues] state in
      guard !queues.hasFullOutbox(in: state) else { return nil }
      func timers(_ offset: Int) -> UnsafeMutablePointer<Timers<State>> {
        (state + offset).assumingMemoryBound(to: Timers<State>.self)
      }
      let firsts = queues.timers.compactMap { field in
        timers(field.table.offset).pointee.due(at: time).first.map { (field: field, row: $0) }
      }
      guard let (field, row) = firsts.min(by: { $0.row.key.time < $1.row.key.time }) else { return nil }
      timers(field.table.offset).pointee.cancel(row.key)
      return (field.name, row.key, row.value)
    }
  }

  /// Changes tables outside a command of the program, so that nothing rolls it back.
  private mutating func changeTables<Value>(_ change: (UnsafeMutableRawPointer) -> Value) -> Value {
    database?.access.setInUse(true)
    defer { database?.access.setInUse(false) }
    return withUnsafeMutablePointer(to: &state) { state in
      let value = change(state)
      tables.settle(in: state)
      database?.measureChanges(in: state)
      return value
    }
  }

  fileprivate func findAgenda(at time: UInt64, timersMax: Int) -> QueueAgenda {
    database?.access.setInUse(true)
    defer { database?.access.setInUse(false) }
    return withUnsafePointer(to: state) { state in
      var agenda = QueueAgenda(hasEvents: queues.outboxes.contains { $0.count(in: state) > 0 })
      guard !queues.hasFullOutbox(in: state) else { return agenda }
      for field in queues.timers where agenda.dueTimers < timersMax {
        let timers = UnsafeRawPointer(state).load(fromByteOffset: field.table.offset, as: Timers<State>.self)
        for (id, _) in timers.due(at: time + QueueAgenda.horizon) {
          guard id.time <= time else {
            agenda.nextTimer = min(agenda.nextTimer ?? .max, id.time)
            break
          }
          agenda.dueTimers += 1
          if agenda.dueTimers == timersMax { break }
        }
      }
      return agenda
    }
  }
}

extension CodableMachine {
  /// Runs a command of the program, as ``runCommand(at:_:)`` does, in a machine with timers or outboxes.
  @inline(never)
  mutating func runWithQueues(at context: ApplyContext, _ command: (UnsafeMutableRawPointer) -> Bool?)
    -> OutboxFullError?
  {
    let isFull = withUnsafeMutablePointer(to: &state) { state in
      queues.beginCommand(in: state)
      return queues.hasFullOutbox(in: state)
    }
    // The command can't know that it will be refused, so the fields that aren't tables must roll back too. The copy makes
    // it copy any array that it changes, which is why only an outbox that is full beforehand refuses.
    let before = isFull ? state : nil
    guard let hasThrown = runOnTables(at: context, command) else { return nil }
    if let before, !hasThrown, let error = withUnsafeMutablePointer(to: &state, { queues.refusal(in: $0) }) {
      state = before
      return error
    }
    withUnsafeMutablePointer(to: &state) { state in
      if queues.endCommand(in: state, at: context, hasThrown: hasThrown) {
        database?.measureChanges(in: state)
      }
    }
    return nil
  }

  /// Returns the outcome of a command that a full outbox has refused.
  func outcome(for refusal: OutboxFullError) -> Outcome {
    guard let queueRules else { preconditionFailure("only a machine with an outbox has a full one") }
    return queueRules.refusal(refusal)
  }

  /// Returns the refusal by a full outbox that an outcome stands for; nil if it is any other.
  package func fullOutbox(in outcome: Outcome) -> OutboxFullError? { queueRules?.fullOutbox(outcome.value) }

  package func invitesRetry(_ outcome: AnyOutcome) -> Bool {
    hasQueues && fullOutbox(in: outcome.value(as: Outcome.self)) != nil
  }

  package var hasQueues: Bool { queueRules != nil }

  package var backlog: QueueBacklog {
    withUnsafePointer(to: state) { state in
      let counts = queues.timers.map { $0.table.table(in: state.pointee).count }
      return QueueBacklog(
        timers: counts.isEmpty ? nil : counts.reduce(0, +),
        outboxes: queues.outboxes.map {
          OutboxBacklog(name: $0.name, count: $0.count(in: state), limit: $0.head(in: state).limit)
        })
    }
  }

  package var timerCommand: Bytes { queueRules.map { Command($0.timerCommand()).encoded() } ?? [] }

  package func agenda(at time: UInt64, timersMax: Int) -> QueueAgenda {
    queueRules?.agenda(self, time, timersMax) ?? QueueAgenda(hasEvents: false)
  }

  /// Removes the timer that a skipped command would have run. If it stayed, the leader would run it again.
  package mutating func didSkip(_ command: ByteReader, at time: UInt64) {
    // Any other command needs no decoding, which may be what has crashed the nodes.
    guard runners.runner(of: command)?.isOfLibrary == true else { return }
    var reader = command
    if let queueRules, let command = try? Command(from: &reader) { queueRules.didSkip(&self, command, time) }
  }
}

extension CodableMachine {
  /// Returns what an applied command has done for timers and outboxes.
  package func effect(of command: Command, _ outcome: Outcome) -> QueueEffect<State.Command, State.Outcome> {
    queueRules?.effect(command.value, outcome.value) ?? .ordinary
  }

  /// Returns the program's command that has run in an applied command, with its outcome; nil if none has.
  package func ownPart(of command: Command, _ outcome: Outcome) -> (
    command: State.Command, outcome: State.Outcome
  )? {
    switch effect(of: command, outcome) {
    case .ordinary: (command.value, outcome.value)
    case .timer(_, _, let command, let outcome): (command, outcome)
    case .delivered, .nothing: nil
    }
  }

  /// Returns what an applied command has done with a timer or an outbox; nil if nothing.
  package func activity(of command: Command, _ outcome: Outcome, at context: ApplyContext) -> QueueActivity? {
    switch effect(of: command, outcome) {
    case .timer(let field, let id, _, _): .ran(field: field, id, context)
    case .delivered(let outbox, let ids): .removed(outbox: outbox, ids)
    case .ordinary, .nothing: nil
    }
  }

  /// Returns the stored name of the outbox at an offset of the state; nil if there is none.
  package func nameOfOutbox(at offset: Int?) -> String? {
    queues.outboxes.first { $0.table.offset == offset }?.name
  }

  /// Returns whether a timer waits in the field with a stored name.
  package func hasTimer(_ id: TimerID, in field: String) -> Bool {
    queues.timers.contains { name, table in
      name == field
        && table.table(in: state).find(withUnsafePointer(to: id) { table.type.key(at: $0, size: .max) })
          != nil
    }
  }

  /// The commands with which a simulated leader runs a timer, or takes some events of an outbox for delivered.
  package var leaderCommands: [Command] {
    guard let queueRules else { return [] }
    return
      (queues.timers.map { _ in queueRules.timerCommand() }
      + queues.outboxes.map { queueRules.outboxCommand($0.name, 4) }).map { Command($0) }
  }
}
