import RaftCore
import RaftStore
import RaftSystem

/// The durable slots in which a node keeps its ``TrapRecord``s.
protocol TrapSlots: Sendable {
  /// Returns the contents of all slots that were ever written. Those of a free or damaged slot are empty.
  func readTraps() -> [Bytes]
  /// Replaces the contents of a slot, and returns whether that is durable.
  func writeTrap(_ bytes: Bytes, in slot: Int) -> Bool
}

/// The command that an applier is running. It is plain memory, so that a command pays only a few stores for it.
///
/// It is `@unchecked Sendable` because only the thread of the current job uses it.
struct RunningCommandSlot: @unchecked Sendable {
  fileprivate struct Contents {
    var position = OperationPosition(endOf: .zero)
    var revision: UInt64 = 0
    var isRunning = false
  }

  fileprivate let contents: UnsafeMutablePointer<Contents>

  @inline(__always)
  func begin(_ position: OperationPosition, as revision: UInt64) {
    contents.pointee = Contents(position: position, revision: revision, isRunning: true)
  }

  @inline(__always) func end() { contents.pointee.isRunning = false }
}

/// The commands that have crashed a node, and for which it has seen no decision yet. The trapping thread writes its own record, so
/// nothing is written while commands succeed.
///
/// A record is a promise: as long as it exists, the node doesn't run that command or any later one. Counter-example: a node
/// reports a trap, restarts with a fixed build, and acknowledges the command, while the leader skips it.
///
/// It is `@unchecked Sendable` because the driver uses it only while no job runs.
package final class TrapJournal: @unchecked Sendable {
  private let running: RunningCommandSlot
  /// The node whose records count.
  private(set) var node = NodeID(0)
  /// Whether the node has its ID from this process, so that no other one has applied anything.
  let isFirstProcess: Bool
  /// An entry that an earlier process is known to have applied.
  let appliedBefore: LogIndex
  /// The last operation that an earlier process may have finished; nil while that is unknown.
  /// The driver sets it for each job.
  var horizon: OperationPosition?

  /// The records in the order of the log. One that is only in memory has no slot.
  private var kept: [(record: TrapRecord, slot: Int?)] = []
  private let slots: any TrapSlots
  private let freeSlot: Int
  private let id: UInt64
  private let findBuild: @Sendable () -> UInt32
  private var observer: TrapObserver?
  /// The build of this process, if there was a record at its start.
  private var build: UInt32?

  /// Reads the records.
  ///
  /// - Parameters:
  ///   - id: A random number for this process.
  ///   - build: Returns the build of this process. It may be slow, because only a crash needs it.
  init(
    in slots: any TrapSlots, id: UInt64, isFirstProcess: Bool, appliedBefore: LogIndex = .zero,
    build: @escaping @Sendable () -> UInt32
  ) {
    let stored = slots.readTraps().map { try? TrapRecord(decoding: $0) }
    (self.slots, self.id, findBuild) = (slots, id, build)
    (self.isFirstProcess, self.appliedBefore) = (isFirstProcess, appliedBefore)
    freeSlot = stored.firstIndex(of: nil) ?? stored.count
    running = RunningCommandSlot(contents: .allocate(capacity: 1))
    running.contents.initialize(to: .init())
    for case (let slot, let record?) in stored.enumerated() { kept.append((record, slot)) }
    kept.sort { $0.record.position < $1.record.position }
    if !kept.isEmpty { self.build = build() }
  }

  deinit { running.contents.deallocate() }

  var records: [TrapRecord] { kept.map(\.record) }

  /// Forgets the records of the directory's former nodes.
  func adopt(by node: NodeID) {
    self.node = node
    kept.removeAll { $0.record.node != node }
  }

  /// Returns whether this process has another build than the one that crashed.
  func hasOtherBuild(than record: TrapRecord) -> Bool { record.cause != .killed && record.build != build }

  /// Adds a command during which two processes ended without a trap. It proves nothing, so it needn't be durable, and a restart
  /// with more memory tries the command again.
  func noteKills(at position: OperationPosition, revision: UInt64) {
    guard !kept.contains(where: { $0.record.position == position }) else { return }
    let record = TrapRecord(
      node: node, id: ~id, position: position, revision: revision, cause: .killed, build: 0)
    kept.append((record, nil))
    kept.sort { $0.record.position < $1.record.position }
  }

  /// Ends a promise. Returns false if that isn't durable, so that the node must not go on.
  func remove(_ record: TrapRecord) -> Bool {
    guard let place = kept.firstIndex(where: { $0.record == record }) else { return true }
    if let slot = kept[place].slot, !slots.writeTrap([], in: slot) { return false }
    kept.remove(at: place)
    return true
  }

  // MARK: - On the thread of a job

  func beginJob() -> RunningCommandSlot {
    observer?.begin()
    return running
  }

  func endJob() {
    running.end()
    observer?.end()
  }

  /// Records that the running command has trapped, if there is one. The process must end right afterwards.
  func recordTrap() {
    let command = running.contents.pointee
    guard command.isRunning else { return }
    let isFirst = horizon.map { $0 < command.position } ?? false
    let record = TrapRecord(
      node: node, id: id, position: command.position, revision: command.revision,
      cause: isFirst ? .firstAttempt : .laterAttempt, build: findBuild())
    _ = slots.writeTrap(record.encoded(), in: freeSlot)
  }
}

extension TrapJournal {
  /// Opens the journal in a node's directory, and records the traps of jobs from now on. Call this before the
  /// ``CrashingCommandRecorder`` replaces its marks.
  ///
  /// - Parameter applied: The last entry in the state that the node starts from.
  /// - Returns: Nil if the file can't be created, as on a full disk.
  /// - Throws: `StoreError` if the file may have a record, and can't be read or synced.
  static func open(
    in folder: String, of node: NodeID, isFirstProcess: Bool, applied: LogIndex, machine: Any.Type
  ) throws(StoreError) -> TrapJournal? {
    guard let file = try ApplyCrashMarkerFile.openForTraps(in: folder) else { return nil }
    let journal = TrapJournal(
      in: file, id: .random(in: 0 ... .max), isFirstProcess: isFirstProcess,
      appliedBefore: file[.applied]?.entry.index ?? .zero
    ) { MachineBuildFingerprint.of(machine, in: MachineBuildFingerprint.ofProcessIfKnown) }
    journal.observer = TrapObserver { [unowned journal] in journal.recordTrap() }
    journal.adopt(by: node)
    if let mark = file.repeated, mark.entry.index > applied, !file.wasApplied(mark) {
      journal.noteKills(
        at: OperationPosition(entry: mark.entry, offset: UInt32(clamping: mark.position)),
        revision: mark.revision)
    }
    // The mark lets `raftnode recover --before` cut there, for a cluster that has no majority to decide.
    if let record = journal.records.first(where: { $0.position.index > applied }) {
      let mark = ApplyingOperationMarker(
        entry: record.position.entry, position: Int(record.position.offset), revision: record.revision)
      // Only the mark of a replay has the command's name.
      file[.fatal] = [file[.current], file[.fatal]].compactMap { $0 }.first { $0.isSame(as: mark) } ?? mark
    }
    return journal
  }
}
