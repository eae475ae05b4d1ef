import RaftCore

/// An error that keeps a repair from starting. Nothing has changed.
public struct RepairError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The reason in words.
  public let description: String

  init(_ description: String) { self.description = description }
}

extension RepairError: PassingError {}

/// The repair of a node. It stops applying entries, fetches a later state from the member that the operator
/// has named, and installs that in front of the rest of its own log. It keeps storing entries and voting.
///
/// Counter-example to asking the leader for an ordinary snapshot: the operator has found that the one outvoted
/// node is right, and that node must not lead.
struct StateRepair: Sendable {
  private enum Stage: Sendable {
    /// The next chunk has been asked for.
    case asking
    /// The store is writing a chunk.
    case storing
    /// The store has the whole copy.
    case copied
    /// The next write, or the current one, replaces the state.
    case installing
  }

  /// A repair that hasn't ended.
  private struct Attempt: Sendable {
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

  /// The time without progress after which either side gives up, in milliseconds.
  static var timeoutMilliseconds: Int { 30_000 }

  private var attempt: Attempt?
  /// The progress or the result of the latest repair.
  private(set) var status: StateCheckStatus.Repair?

  var isRunning: Bool { attempt != nil }
  /// The copy, while it is complete and waits to be installed.
  var completeCopy: Snapshot? { attempt?.stage == .copied ? attempt?.snapshot : nil }

  mutating func begin(_ id: UInt64, from source: NodeID, lowest: LogIndex, in node: ConsistencyCheckInputs)
    -> [ConsistencyCheckEffect]
  {
    let (name, deadline) = (node.configuration.name(of: source), node.deadline(in: Self.timeoutMilliseconds))
    attempt = Attempt(id: id, source: source, lowest: lowest, deadline: deadline)
    status = .init(source: name)
    return [.notify(.repairBegan, "repairing this node with the state of \(name)"), .updateWithdrawal]
      + ask(in: node)
  }

  /// Repeats a lost request, or gives up.
  mutating func advance(in node: ConsistencyCheckInputs) -> [ConsistencyCheckEffect] {
    guard let attempt, attempt.stage == .asking || attempt.stage == .copied else { return [] }
    let actions = attempt.stage == .asking && node.now >= attempt.askAgainAt ? ask(in: node) : []
    guard node.now >= attempt.deadline else { return actions }
    let reason =
      attempt.stage == .copied
      ? "this node's log is behind the received snapshot; wait until it has caught up"
      : "\(node.configuration.name(of: attempt.source)) does not answer, or has applied less than this node"
    return actions + fail(reason)
  }

  private mutating func ask(in node: ConsistencyCheckInputs) -> [ConsistencyCheckEffect] {
    guard let attempt else { return [] }
    self.attempt?.askAgainAt = node.deadline(in: 1_000)
    let body = RepairMessage.Body.ask(lowest: attempt.lowest, offset: attempt.storedBytes)
    return [.send(RepairMessage(id: attempt.id, body: body), to: attempt.source)]
  }

  /// Handles an answer of the source.
  mutating func receive(_ message: RepairMessage, from peer: NodeID, in node: ConsistencyCheckInputs)
    -> [ConsistencyCheckEffect]
  {
    guard attempt?.id == message.id, attempt?.source == peer, attempt?.stage == .asking else { return [] }
    switch message.body {
    case .ask, .end: break
    case .wait: attempt?.deadline = node.deadline(in: Self.timeoutMilliseconds)
    case .refusal(let reason): return fail("\(node.configuration.name(of: peer)) refuses: \(reason)")
    case .piece(let snapshot, let offset, let bytes):
      guard offset == attempt?.storedBytes, attempt?.snapshot ?? snapshot == snapshot else { break }
      attempt?.snapshot = snapshot
      attempt?.stage = .storing
      status?.bytes = snapshot.bytes
      return [
        .store(.receive(InstallSnapshot(of: snapshot, offset: offset, count: UInt32(bytes.count)), bytes))
      ]
    }
    return []
  }

  /// Handles a stored chunk. Returns nil if it doesn't belong to a repair.
  mutating func didStore(
    _ piece: InstallSnapshot, isSound: Bool, lacksRoom: Bool, in node: ConsistencyCheckInputs
  ) -> [ConsistencyCheckEffect]? {
    guard attempt?.stage == .storing, attempt?.snapshot?.fingerprint == piece.fingerprint else { return nil }
    guard !lacksRoom else { return fail("the disk of this node has no room for the snapshot") }
    guard isSound else { return fail("the snapshot arrived damaged") }
    attempt?.deadline = node.deadline(in: Self.timeoutMilliseconds)
    attempt?.storedBytes = piece.end
    status?.receivedBytes = piece.end
    attempt?.stage = piece.end < piece.bytes ? .asking : .copied
    return piece.end < piece.bytes ? ask(in: node) : []
  }

  mutating func willInstall() { attempt?.stage = .installing }

  /// Handles a snapshot that has replaced the state, from this repair or from the leader.
  mutating func didReplaceState(at index: LogIndex, aside: String?) -> [ConsistencyCheckEffect] {
    guard attempt?.stage == .installing else { return giveWay() }
    status?.index = index
    status?.aside = aside
    return end()
  }

  /// Gives way to a leader's snapshot, because a store receives only one at a time.
  mutating func giveWay() -> [ConsistencyCheckEffect] { fail("the leader sent a snapshot in the meantime") }

  /// Ends a repair that hasn't changed the state, if there is one.
  private mutating func fail(_ reason: String) -> [ConsistencyCheckEffect] {
    guard let attempt, attempt.stage != .installing else { return [] }
    status?.failure = reason
    let discard = attempt.snapshot.map { [ConsistencyCheckEffect.discard($0)] } ?? []
    return discard + [.notify(.repairFailed, "the repair failed, and changed nothing: \(reason)")] + end()
  }

  private mutating func end() -> [ConsistencyCheckEffect] {
    guard let ended = attempt.take() else { return [] }
    status?.isRunning = false
    return [.send(RepairMessage(id: ended.id, body: .end), to: ended.source), .updateWithdrawal]
  }
}
