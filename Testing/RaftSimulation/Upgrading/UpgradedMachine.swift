import RaftCore
import RaftReplica
import RaftStore

/// The machine of a host that runs either the old or the new code. A simulated world has one type of machine,
/// and the two have nothing in common but their bytes, as in a real cluster.
struct UpgradedMachine<Old: StateMachine, New: StateMachine>: StateMachine, CustomStringConvertible {
  /// The old machine; nil if the host runs the new code.
  private var old: Old?
  /// The new machine. It stays in its initial state while the host runs the old code.
  private(set) var new: New
  private var revision: UInt64 = 0

  init(old: Old?, new: New) {
    self.old = old
    self.new = new
  }

  static var version: Int { New.version }
  static func version(of command: New.Command) -> Int { New.version(of: command) }
  static func validate(_ command: New.Command) throws { try New.validate(command) }
  static func level(of command: New.Command) -> UInt8 { New.level(of: command) }

  var dataBytes: Int { old?.dataBytes ?? new.dataBytes }
  var description: String { old.map { "\($0)" } ?? "\(new)" }

  mutating func apply(_ command: New.Command, at context: ApplyContext) -> UpgradedOutcome<New.Outcome> {
    revision = context.revision
    guard old != nil else { return UpgradedOutcome(new.apply(command, at: context)) }
    guard let command = try? Old.Command(decoding: command.encoded()),
      let outcome = old?.apply(command, at: context)
    else { return UpgradedOutcome(nil) }
    return UpgradedOutcome(try? New.Outcome(decoding: outcome.encoded()))
  }

  /// Answers a query. Queries have no encoding, so the new code answers them from a snapshot of the old state.
  func read(_ query: New.Query) -> UpgradedOutcome<New.Answer> {
    guard let old else { return UpgradedOutcome(new.read(query)) }
    return UpgradedOutcome((try? new.restored(from: old, after: revision))?.read(query))
  }

  mutating func resume(after revision: UInt64) {
    self.revision = revision
    if old != nil { old?.resume(after: revision) } else { new.resume(after: revision) }
  }

  func snapshot(into writer: inout SnapshotWriter) {
    if let old { old.snapshot(into: &writer) } else { new.snapshot(into: &writer) }
  }

  mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    if old != nil { try old?.restore(from: &reader) } else { try new.restore(from: &reader) }
  }
}

extension UpgradedMachine: StoredStateMachine where Old: StoredStateMachine, New: StoredStateMachine {
  mutating func keep(in state: MachineState) {
    if old != nil { old?.keep(in: state) } else { new.keep(in: state) }
  }

  func frozen(in view: MachineStateView) -> UpgradedMachine {
    UpgradedMachine(old: old?.frozen(in: view), new: old == nil ? new.frozen(in: view) : new)
  }
}

/// An outcome or answer in the terms of the new code.
struct UpgradedOutcome<Value: Sendable>: Sendable, CustomStringConvertible {
  /// The value; nil if one version couldn't read the bytes of the other.
  let value: Value?

  init(_ value: Value?) { self.value = value }

  var description: String { value.map { "\($0)" } ?? "bytes that the other version can't read" }
}

extension UpgradedOutcome: Equatable where Value: Equatable {}

extension UpgradedOutcome: ByteCodable where Value: ByteCodable {
  func encode(into writer: inout ByteWriter) { value.encode(into: &writer) }
  init(from reader: inout ByteReader) throws(MalformedBytes) { value = try Value?(from: &reader) }
}

extension StateMachine {
  /// Returns this machine, which is in its initial state, with the snapshot of another one.
  package func restored(from other: some StateMachine, after revision: UInt64) throws(MalformedBytes) -> Self
  {
    var machine = self
    try machine.restore(from: other.snapshotBytes())
    machine.resume(after: revision)
    return machine
  }
}
