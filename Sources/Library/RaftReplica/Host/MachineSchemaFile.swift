import RaftCore
import RaftStore
import RaftSystem
import RaftTransport

/// The file `MACHINE` in a replica's directory, with the outline of the machine that has last used the directory.
///
/// Counter-example to checking only snapshots: two machines take strings as commands. One opens the other's directory
/// before its first snapshot, applies the log, and later replaces it with a snapshot of its own.
struct MachineSchemaFile {
  private let path: String
  private let own: MachineSchema
  private let stored: MachineSchema?

  /// Reads the file. Returns nil if the store has no directory, or the machine no outline.
  ///
  /// - Throws: `StoreError` if the directory is that of another machine.
  init?(in store: ReplicaStore, for outline: MachineSchema?, keepsState: Bool) throws(StoreError) {
    guard case .durable(let volume) = store else { return nil }
    let path = "\(volume.path)/MACHINE"
    let text = FileSystemCalls.text(of: path, upTo: MachineSchema.bytesMax + 1)
    guard text != nil || errno == ENOENT || errno == ENOTDIR else { throw .file(path, cannotBe: "read") }
    let stored = text.flatMap { MachineSchema($0) }
    if let stored, outline.map({ !stored.fits($0) }) ?? keepsState {
      let takeover = outline.map {
        "; or, if this state machine is meant to read that data, make this the line in \(path): \($0.text)"
      }
      throw .failed(
        "the directory \(volume.path) belongs to the state machine \(stored), and this "
          + "program runs \(outline?.description ?? "another"). Choose another directory\(takeover ?? "")")
    }
    guard let outline else { return nil }
    if let conflict = stored.flatMap({ outline.tableConflict(with: $0) }) { throw .failed(conflict) }
    (self.path, own, self.stored) = (path, outline, stored)
  }

  /// Throws if a table may be new only to this build, and would undo changes that the log's commands have kept.
  private func expectDeclaredTables(in recovered: RecoveredState<Bytes>?) throws(StoreError) {
    guard let stored, let recovered else { return }
    let reached = recovered.configuration(at: LogIndex(.max))?.configuration.machineVersion ?? 1
    for (name, version) in own.tables where stored.mayHaveDictionary(named: name) {
      if version > 1, version <= reached {
        throw .failed(
          "convertedTables has version \(version) for '\(name)', but the cluster has run version \(reached) with a "
            + "Dictionary there. Raise the state machine's version, and use the new number")
      }
      // A snapshot or a stored state shows what a nested field was.
      guard version == 1, recovered.appliedIndex == .zero else { continue }
      throw .failed(
        "the table '\(name)' may have been a Dictionary. If so, declare it in convertedTables. If it is new, start the "
          + "previous build, and stop it cleanly")
    }
  }

  /// Records this machine, once the store is open.
  ///
  /// Counter-example to claiming any directory without the file: the wrong program opens a log of version 0.4, and stops
  /// at its first command. The right one would then be refused.
  func claim(holding recovered: RecoveredState<Bytes>?) throws(StoreError) {
    try expectDeclaredTables(in: recovered)
    let hasReadState = recovered.map { $0.snapshot != nil || $0.appliedIndex > .zero } ?? true
    guard stored != own, stored != nil || hasReadState else { return }
    try PrivateFile.replace(path, with: own.text + "\n")
  }
}
