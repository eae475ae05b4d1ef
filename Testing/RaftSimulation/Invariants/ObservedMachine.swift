import RaftCore
import RaftReplica

/// The reference machine of a run. It behaves like `Machine`, and checks the invariants at every command.
struct ObservedMachine<Machine: StateMachine>: HostedStateMachine {
  private(set) var machine: Machine
  /// The first invariant that was broken.
  private(set) var broken: BrokenInvariant?
  private let initial: Machine
  private let invariants: [Invariant<Machine>]
  /// The way to a machine that lives in its own files; nil for any other.
  private let journal: CommandJournal<Machine>?
  private let seed: UInt64
  private var inputs: [Invariant<Machine>.Input] = []

  init(_ machine: Machine, invariants: [Invariant<Machine>], journal: CommandJournal<Machine>?, seed: UInt64)
  {
    self.machine = machine
    initial = machine
    self.invariants = invariants
    self.journal = journal
    self.seed = seed
  }

  static var version: Int { Machine.version }
  static var declaredTraits: MachineTraits { MachineTraits(.snapshots) }

  mutating func run(_ command: Machine.Command, at context: ApplyContext) throws(MalformedBytes)
    -> Machine.Outcome
  {
    guard let journal else { return apply(command, at: context) }
    return try journal.apply(command, at: context)
  }

  mutating func apply(_ command: Machine.Command, at context: ApplyContext) -> Machine.Outcome {
    // Keeping the previous state may copy all of it.
    guard !invariants.isEmpty, broken == nil else { return machine.apply(command, at: context) }
    inputs.append((command, context))
    let step = machine.step(command, at: context)
    for invariant in invariants where broken == nil {
      let verdict = invariant.check(step)
      guard verdict.mismatch != nil else { continue }
      broken = invariant.explain(inputs, endingIn: step, verdict, seed: seed) { [initial] in
        var machine = initial
        return { machine.step($0.command, at: $0.context) }
      }
    }
    return step.outcome
  }

  func read(_ query: Machine.Query) -> Machine.Answer { machine.read(query) }

  func snapshot(into writer: inout SnapshotWriter) { machine.snapshot(into: &writer) }

  mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    try machine.restore(from: &reader)
  }
}
