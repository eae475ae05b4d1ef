import RaftCore
import RaftStore

/// An ``Applier`` as the driver and its shell see it, whatever its state machine is. It is still a value, but moves as one
/// reference.
///
/// Counter-example to a driver that names the machine's type: its code can't be specialized for a machine of another
/// module, so each turn asks the runtime for dozens of types.
package protocol AnyApplier: AnySnapshottableApplier {
  var last: EntryID { get }
  var time: UInt64 { get }
  var timeOffset: LogToWallClockOffset { get }
  var version: UInt32 { get set }
  var state: MachineState? { get }
  var failure: StoreError? { get }
  var isBetweenEntries: Bool { get }
  var dataBytes: Int { mutating get }
  var traits: MachineTraits { get }
  /// The backup state that the replica keeps for the machine.
  var backupState: BackupState? { get }
  var skips: SkippedCommands { get }
  var snapshotLabel: SnapshotMachineHeader { get }
  /// The sizes of the timers and outboxes; nil if the machine has none.
  var queueBacklog: QueueBacklog? { get }
  /// A function that returns whether a command can be decoded.
  var commandCheck: @Sendable (ByteReader) -> Bool { get }

  mutating func perform(_ work: inout ApplyBatch, until isOverdue: () -> Bool)
  /// Applies the rest of the current entry, if it can be read.
  mutating func finishEntry()
  /// Call this right before the state is sealed or closed.
  mutating func prepareFlush()
  /// Returns the memory of the idempotency keys at a time of the log.
  func idempotencyKeyUsage(at time: UInt64, millisecondsMin: UInt64, bytesMax: Int) -> IdempotencyKeyUsage
  /// Returns the name of the command at an offset of an entry; nil if it is a large one.
  func commandName(at offset: UInt32, in entry: Entry<Bytes>) -> String?
  /// Returns whether the machine has deleted all that belongs to the other cluster of a split.
  func hasPruned(afterSplit id: UInt64) -> Bool
  /// Decodes an outcome that a session has stored.
  func outcome(from bytes: Bytes) -> AnyOutcome?
  /// Returns the current state, which must be between two entries; nil if it can't be read.
  func frozenState(in configuration: IndexedConfiguration) -> FrozenStateMachineView?
  /// Returns the same for a snapshot.
  func frozenCopy() -> (applier: any AnySnapshottableApplier, view: MachineStateView?)?

  /// Starts to record the applied commands.
  mutating func beginRecord()
  /// Stops recording, and returns the array of ``AppliedCommand``s.
  mutating func takeRecord() -> Any?
  /// Lends the machine to a caller that knows its type.
  mutating func lendMachine<Known>(as type: Known.Type, to body: (inout Known) -> Void)
}

extension AnyApplier {
  /// Returns a copy for a caller that knows the machine's type.
  package func typed<Known>(as type: Known.Type) -> Applier<Known> {
    guard let applier = self as? Applier<Known> else {
      preconditionFailure("a replica has one type of machine")
    }
    return applier
  }
}

extension Applier: AnyApplier {
  package var backupState: BackupState? { backups.current }
  package var queueBacklog: QueueBacklog? { hasQueues ? hosted.backlog : nil }
  package var snapshotLabel: SnapshotMachineHeader { SnapshotMachineHeader(of: self) }

  package var commandCheck: @Sendable (ByteReader) -> Bool { { [hosted] in hosted.canDecode($0) } }

  package mutating func finishEntry() {
    guard !isBetweenEntries else { return }
    while (try? next()) != nil {}
    if isBetweenEntries { commit() }
  }

  package func idempotencyKeyUsage(at time: UInt64, millisecondsMin: UInt64, bytesMax: Int)
    -> IdempotencyKeyUsage
  {
    idempotency.usage(at: time, level: level, millisecondsMin: millisecondsMin, bytesMax: bytesMax)
  }

  package func hasPruned(afterSplit id: UInt64) -> Bool { hosted.hasPruned(afterSplit: id) }

  package func outcome(from bytes: Bytes) -> AnyOutcome? {
    try? BoxedOutcome<Machine.Outcome>(Machine.Outcome(decoding: bytes))
  }

  package func frozenState(in configuration: IndexedConfiguration) -> FrozenStateMachineView? {
    FrozenStateMachineView(self, configuration)
  }

  package func frozenCopy() -> (applier: any AnySnapshottableApplier, view: MachineStateView?)? {
    frozen().map { ($0.applier, $0.view) }
  }

  package mutating func beginRecord() { record = [] }

  package mutating func takeRecord() -> Any? { record.take() }

  package mutating func lendMachine<Known>(as type: Known.Type, to body: (inout Known) -> Void) {
    precondition(Known.self == Machine.self, "a replica has one type of machine")
    // The two types are the same, but a cast would copy the machine.
    hosted.lend { body(&$0.assumingMemoryBound(to: Known.self).pointee) }
  }
}
