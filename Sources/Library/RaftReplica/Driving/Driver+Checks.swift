import RaftCore

extension Driver {
  /// Continues the checks of an earlier process. Call this before any input.
  ///
  /// - Parameters:
  ///   - record: The bytes last passed to the shelf; nil if there are none. If they can't be read, the node
  ///     counts as outvoted until a check shows otherwise.
  ///   - shelf: The place for the record, and for states that are replaced.
  package mutating func resumeChecks(from record: Bytes?, on shelf: any ConsistencyCheckResultStorage) {
    let stored = record.map {
      (try? StoredConsistencyCheckState(decoding: $0)) ?? StoredConsistencyCheckState(isOutvoted: true)
    }
    core.carryOut(core.checks.resume(from: stored, on: shelf))
    // The state may have been replaced just before the process ended.
    guard let stored, stored.isOutvoted else { return }
    core.checks.askForCheck(after: max(core.lastApplied, stored.ledger.latest?.entry ?? .zero))
  }

  /// Whether the node serves no clients, because it is outvoted or being repaired.
  package var isWithdrawn: Bool { mutating get { core.isWithdrawn } }

  /// The state of the checks; nil if they are off.
  package var checkStatus: StateCheckStatus? {
    mutating get { core.checks.status(with: core.repair.status, in: core.situation) }
  }

  /// Changes the machine behind the back of the log, so that a simulation can test checks.
  package mutating func tamper<Machine>(with type: Machine.Type, _ change: (inout Machine) -> Void) {
    freeApplier.lendMachine(as: type) { machine in change(&machine) }
  }

  /// Starts a check if the entry that was just applied asks for one.
  mutating func checkState(after payload: Bytes) {
    guard core.checks.isOn, let request = ConsistencyCheckEntry(payload), let state = frozenState(),
      let configuration = core.node.configuration(at: state.last.index)?.configuration
    else { return }
    let round = ConsistencyCheckRound(at: state.last, time: freeApplier.time, among: configuration)
    core.carryOut(core.checks.begin(round, of: state, isKept: request.isKept, in: core.situation))
  }

  /// Returns the current state, which must be between two entries. Returns nil while it is being replaced, or
  /// if it can't be read.
  func frozenState() -> FrozenStateMachineView? {
    core.node.configuration(at: freeApplier.last.index).flatMap { freeApplier.frozenState(in: $0) }
  }

  /// Starts a check if this node leads, for which the members keep their states for a while.
  ///
  /// - Returns: The index of its entry; nil if it can't start now.
  package mutating func requestCheck() -> LogIndex? { core.requestCheck(isKept: true) }

  /// Starts to replace this node's state with that of another member. ``checkStatus`` shows the progress.
  ///
  /// - Throws: ``RepairError`` if the repair can't start.
  package mutating func beginRepair(from source: NodeID) throws(RepairError) {
    try core.beginRepair(from: source)
  }

  func hasRoom(forCopies count: Int) -> Bool { core.hasRoom(forCopies: count) }

  /// Returns the state that must be set aside before `snapshot` replaces it; nil if it isn't in doubt.
  mutating func stateToSetAside(before snapshot: Snapshot) -> (
    state: FrozenStateMachineView, shelf: any ConsistencyCheckResultStorage
  )? {
    guard core.isWithdrawn, let shelf = core.checks.shelf else { return nil }
    // No client waits for the rest of the entry.
    freeApplier.finishEntry()
    guard freeApplier.isBetweenEntries else { return nil }
    let place = core.checks.selfRepair?.isWithdrawn == true ? shelf.forSelfRepair : shelf
    return freeApplier.frozenState(in: snapshot.configuration).map { ($0, place) }
  }

  /// Returns the task that copies the current state for the loan, or refuses the loan.
  mutating func copyForLoan() -> DiskTask? {
    let fits = hasRoom(forCopies: 1)
    if fits, let state = frozenState() { return .work(.check(.copy(state))) }
    let reason = fits ? "the source's own state is being replaced" : RepairSource.lackOfRoom
    core.carryOut(core.lender.refuse(reason))
    return nil
  }
}
