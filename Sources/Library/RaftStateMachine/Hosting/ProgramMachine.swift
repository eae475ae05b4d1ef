import RaftCore
import RaftStore

extension StateMachine {
  package static var traits: MachineTraits {
    (self as? any HostedMachine.Type)?.declaredTraits ?? ProgramMachine<Self>.declaredTraits
  }

  /// The machine as its replica sees it.
  package var hosted: any HostedMachine { self as? any HostedMachine ?? ProgramMachine(machine: self) }
}

/// The adapter for a program's ``StateMachine`` or ``StoredStateMachine``.
private struct ProgramMachine<Machine: StateMachine>: HostedStateMachine {
  var machine: Machine

  static var declaredTraits: MachineTraits {
    MachineTraits(Machine.self is any StoredStateMachine.Type ? .store : .snapshots)
  }

  var dataBytes: Int { machine.dataBytes }
  var original: any StateMachine { machine }

  mutating func apply(_ command: Machine.Command, at context: ApplyContext) -> Machine.Outcome {
    machine.apply(command, at: context)
  }

  func read(_ query: Machine.Query) -> Machine.Answer { machine.read(query) }

  mutating func lend(to body: (UnsafeMutableRawPointer) -> Void) {
    withUnsafeMutablePointer(to: &machine) { body($0) }
  }

  mutating func resume(after revision: UInt64) { machine.resume(after: revision) }
  func snapshot(into writer: inout SnapshotWriter) { machine.snapshot(into: &writer) }

  mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    try machine.restore(from: &reader)
  }

  mutating func attach(to state: MachineState) {
    guard var stored = machine as? any StoredStateMachine else { return }
    stored.keep(in: state)
    machine = stored as? Machine ?? machine
  }

  func freeze(in view: MachineStateView?) -> Self {
    guard let view, let stored = machine as? any StoredStateMachine else { return self }
    return Self(machine: stored.frozen(in: view) as? Machine ?? machine)
  }
}
