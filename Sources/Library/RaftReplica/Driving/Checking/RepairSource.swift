import RaftCore

/// The other side of a repair: the node whose state is copied. It may be outvoted itself, because the operator
/// decides which state is right.
struct RepairSource: Sendable {
  /// A copy of this node's state for the repair of another. There is one at a time.
  struct OutgoingRepairSnapshot: Sendable {
    let borrower: NodeID
    /// The number of the repair.
    let id: UInt64
    /// The copy; nil while it is being written.
    var snapshot: Snapshot?
    /// The time at which the copy is released unless the borrower asks again.
    var deadline: Ticks
  }

  static var lackOfRoom: String { "the source's disk has no room for a copy of its data" }

  private(set) var loan: OutgoingRepairSnapshot?
  let chunkBytes: UInt64

  /// Answers a request for a chunk. The borrower repeats requests that get no answer.
  mutating func lend(
    to peer: NodeID, _ number: UInt64, lowest: LogIndex, offset: UInt64, isRepairing: Bool,
    in node: ConsistencyCheckInputs
  ) -> [ConsistencyCheckEffect] {
    let deadline = node.deadline(in: StateRepair.timeoutMilliseconds)
    guard let loan else {
      guard offset == 0 else {
        return answer(peer, number, .refusal("the source no longer has the snapshot"))
      }
      guard !isRepairing else { return answer(peer, number, .refusal("the source is being repaired itself")) }
      guard node.applied.index >= lowest else { return [] }
      self.loan = OutgoingRepairSnapshot(borrower: peer, id: number, deadline: deadline)
      return [.store(.lend)]
    }
    guard loan.borrower == peer, loan.id == number else { return answer(peer, number, .wait) }
    self.loan?.deadline = deadline
    return loan.snapshot.map { read($0, at: offset) } ?? answer(peer, number, .wait)
  }

  private func read(_ snapshot: Snapshot, at offset: UInt64) -> [ConsistencyCheckEffect] {
    guard offset < snapshot.bytes else { return [] }
    return [
      .store(.check(.read(snapshot, offset: offset, count: Int(min(snapshot.bytes - offset, chunkBytes)))))
    ]
  }

  private func answer(_ peer: NodeID, _ number: UInt64, _ body: RepairMessage.Body)
    -> [ConsistencyCheckEffect]
  {
    [.send(RepairMessage(id: number, body: body), to: peer)]
  }

  mutating func didCopy(_ snapshot: Snapshot) -> [ConsistencyCheckEffect] {
    loan?.snapshot = snapshot
    return read(snapshot, at: 0)
  }

  mutating func didRead(_ snapshot: Snapshot, at offset: UInt64, _ bytes: Bytes?) -> [ConsistencyCheckEffect]
  {
    guard let loan, loan.snapshot == snapshot else { return [] }
    guard let bytes else { return refuse("the source no longer has the snapshot") }
    return answer(loan.borrower, loan.id, .piece(snapshot, offset: offset, bytes))
  }

  /// Ends the loan, and tells the borrower why.
  mutating func refuse(_ reason: String) -> [ConsistencyCheckEffect] {
    guard let loan else { return [] }
    return answer(loan.borrower, loan.id, .refusal(reason)) + release()
  }

  /// Records that a borrower no longer needs its copy.
  mutating func endLoan(to peer: NodeID, _ number: UInt64) {
    if loan?.borrower == peer, loan?.id == number { loan?.deadline = .zero }
  }

  /// Releases a copy that isn't asked for. One that is still being written must be finished first.
  mutating func advance(to now: Ticks) -> [ConsistencyCheckEffect] {
    guard let loan, loan.snapshot != nil, now >= loan.deadline else { return [] }
    return release()
  }

  private mutating func release() -> [ConsistencyCheckEffect] {
    loan.take()?.snapshot.map { [.store(.check(.release($0)))] } ?? []
  }
}
