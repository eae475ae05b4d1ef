import RaftCore
import RaftReplica

/// The transactions of a reference machine in its own files, which note each command.
///
/// It is `@unchecked Sendable` because a simulation runs on one thread.
final class CommandJournal<Machine: StateMachine>: @unchecked Sendable {
  private(set) var inputs: [Invariant<Machine>.Input] = []
  private(set) var outcomes: [Machine.Outcome] = []
  private var files: any HostedMachine

  /// Returns nil for a machine without files of its own.
  init?(of machine: Machine) {
    guard Machine.traits.hasOwnFiles else { return nil }
    files = machine.hosted
  }

  /// Applies a command in a transaction of its own.
  func apply(_ command: Machine.Command, at context: ApplyContext) throws(MalformedBytes) -> Machine.Outcome {
    let outcome = try files.apply(decoded: BoxedCommand(command), at: context).value(as: Machine.Outcome.self)
    files.commit()
    inputs.append((command, context))
    outcomes.append(outcome)
    return outcome
  }
}
