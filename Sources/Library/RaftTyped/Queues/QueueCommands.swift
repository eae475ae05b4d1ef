// The commands that a leader proposes by itself. Every typed machine can decode them, and their names and fields are in users'
// logs. A machine that has timers or an outbox applies them in CodableMachine+Queues.swift, and any other ignores them.

/// Runs the first timer that is due. It names none, so any number of copies, from any leaders, keep all promises.
struct TimerCommand<State: TypedStateMachine>: TypedCommand {
  static var name: String { "raftnode.timer" }

  /// A timer that has run.
  struct Run: Codable, Sendable {
    /// The stored name of its ``Timers``.
    let field: String
    let id: TimerID
    let command: AnyTypedCommand<State>
    let reply: AnyTypedReply<State>
  }

  func apply(to state: inout State, at context: ApplyContext) -> Run? { nil }
}

/// Removes delivered events from an outbox, and returns their IDs. Its refusal stands for that of any command which meets
/// a full outbox.
package struct OutboxCommand<State: TypedStateMachine>: TypedCommand {
  package static var name: String { "raftnode.outbox" }

  /// The stored name of the outbox.
  let outbox: String
  let through: EventID
  /// It bounds the work. As a constant of the build, it could never change.
  let countMax: UInt16

  package init(outbox: String, through: EventID, countMax: UInt16) {
    (self.outbox, self.through, self.countMax) = (outbox, through, countMax)
  }

  package func apply(to state: inout State, at context: ApplyContext) throws(OutboxFullError) -> [EventID] {
    []
  }
}

extension TypedStateMachine {
  /// The library's own commands.
  static var libraryCommands: [any TypedCommand<Self>.Type] {
    [TimerCommand<Self>.self, OutboxCommand<Self>.self]
  }

  /// Returns the library's own command with a name.
  @usableFromInline
  static func libraryCommand(named name: String) -> (any TypedCommand<Self>.Type)? {
    libraryCommands.first { $0.name == name }
  }
}

extension TypedCommand {
  /// Whether the stored name leads back to this type.
  static var isListed: Bool { State.commandType(named: name).map { $0 == Self.self } ?? false }
}

extension AnyTypedCommand {
  /// Whether only a leader may propose it.
  package var isOfLibrary: Bool { State.libraryCommand(named: type(of: value).name) != nil }
}

extension AnyTypedReply {
  /// The refusal by a full outbox that it stands for; nil if it is any other reply.
  @usableFromInline package var fullOutbox: OutboxFullError? {
    if case .failure(let error)? = result(of: OutboxCommand<State>.self) { error } else { nil }
  }
}

/// What a command has done for the timers and outboxes of its machine.
package enum QueueEffect<Command, Outcome> {
  /// It was the program's own command.
  case ordinary
  /// It has run the command of a timer.
  case timer(field: String, id: TimerID, Command, Outcome)
  /// It has removed events as delivered.
  case delivered(outbox: String, [EventID])
  /// It has found no timer to run, or a full outbox has refused it.
  case nothing
}

/// A step of a replica that the promises of timers and outboxes are about.
package enum QueueActivity: Sendable {
  case ran(field: String, TimerID, ApplyContext)
  /// A receiver has accepted events.
  case sent(outbox: String, [EventID])
  case removed(outbox: String, [EventID])
}
