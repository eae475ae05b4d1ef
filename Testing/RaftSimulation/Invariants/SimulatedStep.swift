import RaftReplica

/// One committed command and its effect, as an invariant sees them.
public struct SimulatedStep<State, Command, Outcome> {
  /// The state before the command.
  public let before: State
  /// The command.
  public let command: Command
  /// The revision and the time of the command.
  public let context: ApplyContext
  /// The result of the command.
  public let outcome: Outcome
  /// The state after the command.
  public let after: State
}

extension SimulatedStep: Sendable where State: Sendable, Command: Sendable, Outcome: Sendable {}

/// A step of a state machine.
typealias MachineStep<Machine: StateMachine> = SimulatedStep<Machine, Machine.Command, Machine.Outcome>

extension StateMachine {
  /// Applies a command, and returns everything about it.
  mutating func step(_ command: Command, at context: ApplyContext) -> MachineStep<Self> {
    let before = self
    let outcome = apply(command, at: context)
    return SimulatedStep(before: before, command: command, context: context, outcome: outcome, after: self)
  }
}
