import RaftCore
import RaftTransport

// The repair of a node. It stops applying entries, fetches a later state from the member that the operator
// has named, and installs that in front of the rest of its own log. It keeps storing entries and voting.
//
// Counter-example to asking the leader for an ordinary snapshot: the operator has found that the one outvoted
// node is right, and that node must not lead.

/// A repair of this node that hasn't ended.
struct Repair: Sendable {
  enum Stage: Sendable {
    /// The next chunk has been asked for.
    case asking
    /// The store is writing a chunk.
    case storing
    /// The store has the whole copy.
    case copied
    /// The next write, or the current one, replaces the state.
    case installing
  }

  let id: UInt64
  let source: NodeID
  /// The last entry that this node's state may reflect. The core can't hand out entries twice.
  let lowest: LogIndex
  var stage = Stage.asking
  /// The copy; nil until its first chunk has arrived.
  var snapshot: Snapshot?
  var storedBytes: UInt64 = 0
  var askAgainAt = Ticks.zero
  /// The time at which the repair fails unless there is progress.
  var deadline: Ticks
}

/// An error that keeps a repair from starting. Nothing has changed.
public struct RepairError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The reason in words.
  public let description: String

  init(_ description: String) { self.description = description }
}

extension DriverCore {
  /// The time without progress after which either side gives up, in milliseconds.
  static var repairPatienceMilliseconds: UInt64 { 30_000 }

  /// Starts to replace this node's state with that of `source`.
  mutating func beginRepair(from source: NodeID) throws(RepairError) {
    guard options.checks != nil else { throw RepairError("checks are turned off on this node") }
    guard repair == nil else { throw RepairError("a repair of this node is already running") }
    guard source != id else { throw RepairError("a node cannot be repaired from itself") }
    guard node.configuration.member(source) != nil, note(of: source) != nil else {
      throw RepairError(
        "\(name(of: source)) is not a connected member, runs version 0.3, or has checks turned off")
    }
    guard node.status.receivedSnapshotBytes == nil, !node.isInstallDue else {
      throw RepairError("this node is receiving a snapshot from the leader; try again after that")
    }
    repair = Repair(
      id: boot &+ takeTicket(), source: source, lowest: applyingThrough ?? lastApplied.index,
      deadline: deadline(in: Self.repairPatienceMilliseconds))
    lastRepair = .init(source: name(of: source))
    effects.notify(.repairBegan, "repairing this node with the state of \(name(of: source))")
    updateWithdrawal()
    askForPiece()
  }

  /// Repeats a lost request, installs the copy when that is possible, or gives up.
  mutating func advanceRepair() {
    guard let repair, repair.stage != .installing else { return }
    if repair.stage == .asking, now.ticks >= repair.askAgainAt { askForPiece() }
    if repair.stage == .copied, installCopy() { return }
    guard repair.stage != .storing, now.ticks >= repair.deadline else { return }
    failRepair(
      repair.stage == .copied
        ? "the log of this node does not reach the copy; wait until it has caught up"
        : "\(name(of: repair.source)) does not answer, or has applied less than this node")
  }

  private mutating func askForPiece() {
    guard let repair else { return }
    let next = deadline(in: 1_000)
    self.repair?.askAgainAt = next
    let body = RepairMessage.Body.ask(lowest: repair.lowest, offset: repair.storedBytes)
    send(RepairMessage(id: repair.id, body: body), .repair, .bulk, to: repair.source)
  }

  /// Handles a message of either side.
  mutating func receive(_ message: RepairMessage, from peer: NodeID) {
    guard options.checks != nil else { return }
    let isAwaited = repair?.id == message.id && repair?.source == peer && repair?.stage == .asking
    switch message.body {
    case .ask(let lowest, let offset): lend(to: peer, message.id, lowest: lowest, offset: offset)
    case .end: endLoan(to: peer, message.id)
    case .wait: if isAwaited { noteRepairProgress() }
    case .refusal(let reason): if isAwaited { failRepair("\(name(of: peer)) refuses: \(reason)") }
    case .piece(let snapshot, let offset, let bytes):
      guard isAwaited, offset == repair?.storedBytes, repair?.snapshot ?? snapshot == snapshot else { return }
      repair?.snapshot = snapshot
      repair?.stage = .storing
      lastRepair?.bytes = snapshot.bytes
      disk.waiting.append(
        .receive(InstallSnapshot(of: snapshot, offset: offset, count: UInt32(bytes.count)), bytes))
    }
  }

  private mutating func noteRepairProgress() {
    let next = deadline(in: Self.repairPatienceMilliseconds)
    repair?.deadline = next
  }

  /// Handles a stored chunk. Returns false if it doesn't belong to a repair.
  mutating func didStoreForRepair(_ piece: InstallSnapshot, isSound: Bool) -> Bool {
    guard let repair, repair.stage == .storing, repair.snapshot?.fingerprint == piece.fingerprint else {
      return false
    }
    guard isSound else {
      failRepair("the copy arrived damaged")
      return true
    }
    noteRepairProgress()
    self.repair?.storedBytes = piece.end
    lastRepair?.receivedBytes = piece.end
    self.repair?.stage = piece.end < piece.bytes ? .asking : .copied
    if piece.end < piece.bytes { askForPiece() }
    return true
  }

  /// Asks the core to install the copy. Returns whether it will.
  private mutating func installCopy() -> Bool {
    // A snapshot of the old state may end at the same entry, and would then be offered to peers.
    guard let snapshot = repair?.snapshot, applyingThrough == nil, !disk.isSaving else { return false }
    // No other node has taken over so far. One that isn't serving may have to.
    if node.isLeader { node.stepDown(into: &outputs) }
    guard node.replaceState(with: snapshot, into: &outputs) else { return false }
    repair?.stage = .installing
    return true
  }

  /// Ends a repair that hasn't changed the state, if there is one.
  mutating func failRepair(_ reason: String) {
    guard let repair, repair.stage != .installing else { return }
    if let snapshot = repair.snapshot { discard(snapshot) }
    lastRepair?.failure = reason
    effects.notify(.repairFailed, "the repair failed, and changed nothing: \(reason)")
    endRepair(repair)
  }

  private mutating func endRepair(_ ended: Repair) {
    send(RepairMessage(id: ended.id, body: .end), .repair, .bulk, to: ended.source)
    repair = nil
    lastRepair?.isRunning = false
    updateWithdrawal()
  }

  /// Handles a snapshot that has replaced the state, from a repair or from the leader.
  ///
  /// - Parameter aside: The place of the former state, if it was set aside.
  mutating func didReplaceState(at last: EntryID, aside: String?) {
    guard isWithdrawn || aside != nil else { return }
    checks.wantsAfter = last
    effects.notify(
      .replaced,
      "the state of this node was replaced as of entry \(last.index)"
        + (aside.map { "; the former one is in \($0)" } ?? ""))
    guard let repair, repair.stage == .installing else { return failRepair(Self.overtakenRepair) }
    lastRepair?.index = last.index
    lastRepair?.aside = aside
    endRepair(repair)
  }

  /// The size of the data. A `Codable` machine reports none, so its newest snapshot stands for it.
  var estimatedDataBytes: Int {
    options.machineOutline == nil ? machine.dataBytes : Int(clamping: disk.newest?.bytes ?? 0)
  }

  /// The reason why a repair gives way to a leader's snapshot. A store receives only one at a time.
  static var overtakenRepair: String { "the leader sent a snapshot in the meantime" }
}

extension Driver {
  /// Starts to replace this node's state with that of another member. ``checkStatus`` shows the progress.
  ///
  /// - Throws: ``RepairError`` if the repair can't start.
  package mutating func beginRepair(from source: NodeID) throws(RepairError) {
    // The copy, the state that is made from it, and the former state as a file.
    guard hasRoom(forCopies: 3) else {
      throw RepairError("the disk of this node has no room for three copies of its data")
    }
    try core.beginRepair(from: source)
  }

  /// Returns whether the disk has room for copies of the state, which also store metadata for each value.
  func hasRoom(forCopies count: Int) -> Bool {
    let bytes = core.estimatedDataBytes
    return core.space?.hasRoom(for: count * (bytes + bytes / 4)) ?? true
  }

  /// Returns the state that must be set aside before `snapshot` replaces it; nil if it isn't in doubt.
  mutating func stateToSetAside(before snapshot: Snapshot) -> (state: FrozenState, shelf: any CheckShelf)? {
    guard core.isWithdrawn, let shelf = core.checks.shelf else { return nil }
    if !applier.isBetweenEntries {
      // No client waits for the rest of the entry.
      while (try? applier.next()) != nil {}
      guard applier.isBetweenEntries else { return nil }
      applier.commit()
    }
    return FrozenState(applier, snapshot.configuration).map { ($0, shelf) }
  }
}
