import RaftCore
import RaftStore

/// The few steps of a replica's shell that depend on the type of its state machine.
protocol AnyMachineAdapter: AnyObject, Sendable {
  var hasShortcuts: Bool { get }
  /// Whether the machine keeps the backup state itself.
  var hasOwnBackups: Bool { get }
  /// Whether anyone follows the applied commands.
  var isObserved: Bool { get }
  /// The encoded command that only advances the machine's time; nil if it has none.
  var tick: Bytes? { get }

  /// Says whether the summary may be used.
  func setAvailable(_ isAvailable: Bool)
  /// Brings the summary up to date, and returns its new notable changes.
  func summarize(_ applier: inout any AnyApplier) -> [AuditEvent]
  func summarizeRarely(_ applier: inout any AnyApplier)
  /// Moves the work of the latest commands into an empty list. Returns false, and no list, unless tenants compete.
  func takeCharges(into list: inout [TenantCharge]) -> Bool

  /// Passes the commands that an applier has recorded to the observers.
  func passOn(_ record: Any)
  /// Tells the observers that a snapshot has replaced commands.
  func interruptChanges()
  func endChanges()

  /// Returns the backup state that the machine or the replica keeps.
  func backups(in applier: any AnyApplier) -> BackupState?
  /// Returns whether an encoded command is one that even an idle cluster proposes.
  func isHousekeeping(_ command: ByteReader) -> Bool
  /// Returns the records that an encoded command will probably read.
  func wantedRecords(of command: ByteReader) -> [PrefetchRequest]
  /// Returns an empty store in memory, and the applier for it.
  func openAfresh(as node: NodeID, at address: String) throws(StoreError) -> (
    any LogStore & SnapshotStore, any AnyApplier
  )
}

/// The one ``AnyMachineAdapter``. It is `@unchecked Sendable` because the shortcuts are confined to the replica's loop.
final class TypedMachineAdapter<Machine: StateMachine>: AnyMachineAdapter, @unchecked Sendable {
  let shortcuts = Machine.makeKnownShortcuts()
  let changes = ObserverBroadcaster<AppliedCommand<Machine.Command, Machine.Outcome>>()
  let ownBackups = Machine.knownBackups
  /// An applier in its initial state.
  let blank: Applier<Machine>
  /// Its machine.
  let initial: Machine

  init(blank: Applier<Machine>) { (self.blank, initial) = (blank, blank.machine) }

  var hasShortcuts: Bool { shortcuts != nil }
  var hasOwnBackups: Bool { ownBackups != nil }
  var isObserved: Bool { changes.isObserved }
  private(set) lazy var tick: Bytes? = shortcuts?.tick?.encoded()

  /// A module above this one declares the conformance, so only a cast can find it.
  func makeFrameHook(_ links: PeerFrameLinks) -> (any PeerFrameHook)? {
    (Machine.self as? any PeerFrameHookProvider.Type)?.makeFrameHook(links)
  }

  func setAvailable(_ isAvailable: Bool) { shortcuts?.isAvailable = isAvailable }

  func summarize(_ applier: inout any AnyApplier) -> [AuditEvent] {
    guard let shortcuts else { return [] }
    applier.lendMachine(as: Machine.self) { machine in shortcuts.summarize(machine) }
    return shortcuts.takeNotableChanges()
  }

  func summarizeRarely(_ applier: inout any AnyApplier) {
    applier.lendMachine(as: Machine.self) { machine in shortcuts?.summarizeRarely(machine) }
  }

  func takeCharges(into list: inout [TenantCharge]) -> Bool { shortcuts?.takeCharges(into: &list) ?? false }

  func passOn(_ record: Any) {
    for change in record as? [AppliedCommand<Machine.Command, Machine.Outcome>] ?? [] { changes.send(change) }
  }

  func interruptChanges() { changes.interrupt(with: ChangesMissed.snapshot) }

  func endChanges() { changes.end() }

  func backups(in applier: any AnyApplier) -> BackupState? {
    ownBackups.map { $0.state(applier.typed(as: Machine.self).read($0.query)) } ?? applier.backupState
  }

  func isHousekeeping(_ command: ByteReader) -> Bool { ownBackups?.isHousekeeping(command) == true }

  func wantedRecords(of command: ByteReader) -> [PrefetchRequest] {
    var reader = command
    guard let shortcuts, let command = try? Machine.Command(from: &reader) else { return [] }
    return shortcuts.wantedRecords(of: command)
  }

  func openAfresh(as node: NodeID, at address: String) throws(StoreError) -> (
    any LogStore & SnapshotStore, any AnyApplier
  ) {
    let opened = try OpenedStore(MemoryLogStore(), .memory, blank: blank, address: address, newNode: node)
    return (opened.store, opened.applier)
  }
}
