import RaftCore
import RaftReplica

/// The transactions of a reference machine in its own files, which note each command.
///
/// It is `@unchecked Sendable` because a simulation runs on one thread.
final class CommandJournal<Machine: StateMachine>: MachineTransactions, @unchecked Sendable {
  private(set) var inputs: [Invariant<Machine>.Input] = []
  private(set) var outcomes: [Machine.Outcome] = []
  private let files: any MachineTransactions<Machine.Command, Machine.Outcome>

  /// Returns nil for a machine that has no open files.
  init?(of machine: Machine) {
    guard let files = machine.transactions else { return nil }
    self.files = files
  }

  func apply(_ command: Machine.Command, at context: ApplyContext) throws(MalformedBytes) -> Machine.Outcome {
    let outcome = try files.apply(command, at: context)
    inputs.append((command, context))
    outcomes.append(outcome)
    return outcome
  }

  func commit() { files.commit() }
}
