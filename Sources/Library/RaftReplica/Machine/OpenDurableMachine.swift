import RaftCore
import RaftStore

/// A ``DurableStateMachine`` that is open in the directory of a state. An error becomes the failure of that state.
///
/// It is `@unchecked Sendable` because, like the state, it is used by one thread at a time.
final class OpenDurableMachine<Machine: DurableStateMachine>: @unchecked Sendable {
  let machine: Machine
  private let state: MachineState
  private let folder: DurableMachineMetadataDevice
  private var isInTransaction = false
  /// Whether the files had a state when they were opened.
  private let hadState: Bool
  private var hasNamedCluster = false
  private(set) var dataBytes: Int

  init(in state: MachineState, _ open: (String) throws -> Machine) throws(StoreError) {
    guard let folder = state.folder else { throw .failed("this store has no directory for \(Machine.self)") }
    (self.state, self.folder) = (state, folder)
    let path = folder.place.path
    var opened: Machine? = try Self.calling("open its files", in: path) { try open(path) }
    if folder.clusters != nil {
      try Self.calling("run", in: path) {
        try MachineFileIdentityCheck.expectOwnFiles(of: &opened, in: path, open)
      }
    }
    guard let machine = opened else { preconditionFailure("a check that passes leaves the machine open") }
    (self.machine, dataBytes) = (machine, machine.dataBytes)
    let records = try Self.calling("read its records", in: path, machine.records)
    hadState = records.contains { $0.key != MachineFileIdentityCheck.key }
    if let clusters = folder.clusters {
      try MachineFileIdentityCheck.expect(
        records.first { $0.key == MachineFileIdentityCheck.key }?.value, among: clusters, in: path)
    }
    folder.attach(records.filter { $0.key != MachineFileIdentityCheck.key }) { () throws(StoreError) in
      try Self.calling("sync", in: path, machine.sync)
    }
    // Counter-example to trusting what was found: a killed process has left commits in the page cache. The log is
    // compacted up to them, and then the power fails.
    try folder.flush()
  }

  /// Applies a command, and begins a transaction if none is open.
  func apply(_ command: Machine.Command, at context: ApplyContext) throws(MalformedBytes) -> Machine.Outcome {
    try change("apply a command (revision \(context.revision))", cause: .machine) {
      try machine.apply(command, at: context)
    }
  }

  func restore(from next: () throws -> Bytes?) throws(MalformedBytes) {
    // Counter-example to going on: the snapshot's 180 rows are added to the 30 that the machine has.
    if hadState {
      let reason = "\(Machine.self) finds data in the new directory \(folder.place.path)"
      state.fail(
        .failed(FatalFailureCause.machine.label("\(reason); \(MachineFileIdentityCheck.adviceOnPaths)")))
    }
    try change("restore a snapshot", cause: .machine) { try machine.restore(from: next) }
  }

  /// Commits the commands together with the state's records.
  func commit() {
    state.spill()
    var changes = folder.takeChanges()
    if !hasNamedCluster, let cluster = folder.clusters?.current {
      changes.append((MachineFileIdentityCheck.key, Bytes(cluster.utf8)))
      hasNamedCluster = true
    }
    for (key, value) in changes {
      try? change("store a record") { try machine.setRecord(value, for: key) }
    }
    try? change("commit") {
      try machine.commit()
      (isInTransaction, dataBytes) = (false, machine.dataBytes)
    }
  }

  /// Returns a function that writes the present data into a snapshot, or makes that snapshot fail.
  func freeze() -> @Sendable (inout SnapshotWriter) -> Void {
    let frozen = Result { try machine.freeze() }
    // It holds the directory, which is removed as soon as a snapshot has replaced it and nothing uses it.
    return { [folder] writer in
      do throws(StoreError) {
        try Self.calling("write a snapshot", in: folder.place.path) {
          let writeChunks = try frozen.get()
          try writeChunks { chunk in
            writer.write(Bytes?.some(chunk))
            if writer.isAbandoned { throw StoreError.failed("the snapshot was cancelled") }
          }
        }
        writer.write(Bytes?.none)
      } catch {
        writer.fail("\(error)")
      }
    }
  }

  /// Runs a step of a transaction. After a failure, nothing runs any more, so that no half entry is committed.
  private func change<Value>(
    _ action: @autoclosure () -> String, cause: FatalFailureCause = .store, _ body: () throws -> Value
  )
    throws(MalformedBytes) -> Value
  {
    do throws(StoreError) {
      if let failure = state.failure { throw failure }
      try folder.place.willChange()
      return try Self.calling(action(), in: folder.place.path, cause: cause) {
        if !isInTransaction { try machine.begin() }
        isInTransaction = true
        return try body()
      }
    } catch {
      state.fail(error)
      // This only ends the applier's work. The replica reports the failure of the state.
      throw MalformedBytes("\(error)", offset: 0)
    }
  }

  private static func calling<Value>(
    _ action: @autoclosure () -> String, in path: String, cause: FatalFailureCause = .store,
    _ body: () throws -> Value
  ) throws(StoreError) -> Value {
    do { return try body() } catch {
      throw .failed(cause.label("\(Machine.self) cannot \(action()) in \(path): \(error)"))
    }
  }
}
