import RaftStore
import RaftTestSupport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport
@testable import RaftTyped

/// The place of a machine's tables in a test, which outlasts the machine.
final class TablePlace {
  enum Kind: CaseIterable { case memory, device, rocksDB }

  private let kind: Kind
  private let directory: TemporaryDirectory?
  private let device = MemoryDevice()
  /// The last snapshot of a machine in memory.
  private var snapshot: Bytes?

  init(_ kind: Kind) throws {
    (self.kind, directory) = (kind, kind == .rocksDB ? try TemporaryDirectory() : nil)
  }
  deinit { directory?.remove() }

  /// Starts a machine from what was stored last.
  func start<State>(_ initial: State) throws -> CodableMachine<State> {
    var machine = CodableMachine(initial)
    guard kind != .memory else {
      if let snapshot { try machine.restore(from: snapshot) }
      return machine
    }
    var state = MachineState(device, generation: 1)
    if let directory {
      var store = try Volume.open(VolumeOptions(path: directory.path), keepsState: true)
      state = try #require(try store.openState())
    }
    machine.attach(to: state)
    if let failure = state.failure { throw failure }
    return machine
  }

  /// Begins to store a machine as it is now, and returns the step that completes that.
  func beginSave<State>(_ machine: inout CodableMachine<State>) -> () throws -> Void {
    guard let state = machine.database?.state else {
      return { [self, machine] in snapshot = machine.snapshotBytes() }
    }
    machine.prepareFlush()
    let sealed = state.seal()
    return {
      try state.flush(sealed)
      state.didFlush()
    }
  }

  /// Stores a new machine.
  func store(_ initial: some CodableStateMachine) throws {
    var machine = try start(initial)
    try beginSave(&machine)()
  }
}

extension CodableMachine where State: TypedStateMachine {
  mutating func run<Typed: TypedCommand<State>>(_ command: Typed, version: Int = 1)
    -> Result<Typed.Reply, Typed.Failure>?
  {
    var context = ApplyContext(revision: 1, time: 0)
    context.machineVersion = version
    return apply(Command(AnyTypedCommand(command)), at: context).value.result(of: Typed.self)
  }
}
