import RaftCore
import RaftStore
import RaftTransport

// The inputs and queries that only a real replica needs. The getters are mutating, so that Swift accesses the driver in
// place instead of copying it.

// MARK: - Requests

extension Driver {
  /// Accepts a write, and returns its ticket. It is inlined, so that no request pays for a second call.
  ///
  /// - Parameters:
  ///   - milliseconds: The timeout; nil for the default one.
  ///   - terms: The sender and the beginning of a client's write that has asked for its turn.
  @inline(__always)
  mutating func submit(
    _ kind: OperationKind, session: SessionStamp, level: UInt8, version: Int, within milliseconds: UInt64?,
    on terms: RequestClientAndStartTime?, encoded: Bytes?, isSurelyReadable: Bool,
    command: (inout ByteWriter) -> Void
  ) -> UInt64 {
    let deadline = deadline(in: milliseconds, on: terms)
    return core.submit(
      kind, session: session, level: level, version: version, deadline: deadline, on: terms,
      encoded: encoded,
      isSurelyReadable: isSurelyReadable, command: command)
  }

  /// Accepts a write that is larger than an entry, and returns its ticket.
  mutating func submit(
    _ pieces: CommandChunks, session: SessionStamp, level: UInt8, version: Int, within milliseconds: UInt64?,
    on terms: RequestClientAndStartTime?
  ) -> UInt64 {
    let deadline = deadline(in: milliseconds, on: terms)
    return core.submit(
      pieces, session: session, level: level, version: version, deadline: deadline, on: terms)
  }

  @inline(__always)
  private mutating func deadline(in milliseconds: UInt64?, on terms: RequestClientAndStartTime?) -> Deadline {
    guard let terms else { return core.requestDeadline(in: milliseconds) }
    var deadline = core.requestDeadline(since: terms.start)
    deadline.sparesSent = terms.awaitsOutcome
    return deadline
  }

  /// Accepts a read, and returns its ticket. It is inlined for the same reason as a write.
  @inline(__always)
  mutating func submitRead(within milliseconds: UInt64?, isLinearizable: Bool, isShared: Bool) -> UInt64 {
    let deadline = core.requestDeadline(in: milliseconds)
    return core.submitRead(deadline: deadline, isLinearizable: isLinearizable, isShared: isShared)
  }

  /// Completes the requests whose callers no longer wait.
  mutating func cancel(_ tickets: Set<UInt64>) { core.cancel(where: tickets.contains) }

  /// Rejects those large writes whose commands meet a condition, unless their last part exists. A session's writes are exempt,
  /// because an earlier copy may have run.
  mutating func rejectLargeWrites(with reason: ReplicaError.Reason, where isDue: ((any Sendable)?) -> Bool) {
    core.endLarge(with: reason) { $0.stamp == .none && !$0.pieces.isKeyed && isDue($0.pieces.command) }
  }

  /// Whether a short batch waits for the next writes of callers that have just got their replies.
  var awaitsCallers: Bool {
    mutating get { core.writes.awaitsCallers }
    set { core.writes.awaitsCallers = newValue }
  }

  var hasLargeWrites: Bool { mutating get { !core.largeWrites.isEmpty } }

  /// Returns the inputs of a query that starts now.
  mutating func readMoment() -> ReadContext { core.readMoment() }

  /// Whether reads wait for a tick that hasn't been proposed yet.
  var needsTick: Bool { mutating get { core.reads.needsTick } }

  /// Makes the read whose query has just run wait for a tick. Call this before ``takeBack(_:hasAnswer:)``.
  mutating func postponeQueryUntilTick() { core.postponeQueryUntilTick() }

  /// Proposes the tick that reads wait for. Returns its ticket, or nil if none is due.
  mutating func submitTick(_ command: Bytes) -> UInt64? { core.submitTick(command) }

  mutating func didEndTick(failure: ReplicaError.Reason?) { core.didEndTick(failure: failure) }

  /// The number of reads that run on a frozen view.
  var viewCount: Int { mutating get { core.readQueue.views } }

  /// Returns those of some reads that keep another read from getting a view.
  mutating func readsBlockingViews(among tickets: Set<UInt64>) -> [UInt64] {
    core.readQueue.obstacles(among: tickets)
  }
}

// MARK: - The state machine and the store

extension Driver {
  /// The last applied entry.
  var lastApplied: EntryID { mutating get { core.lastApplied } }
  /// Whether some committed entries have been released for applying, but aren't applied yet.
  var isApplying: Bool { mutating get { core.applyingThrough != nil } }
  /// Whether a committed entry can't be read, so that no more entries can be applied.
  var hasUnreadableEntry: Bool { mutating get { core.obstacle != nil } }
  /// Whether the store is writing entries in the background.
  var isWriting: Bool { mutating get { core.disk.writingSince != nil } }
  var estimatedDataBytes: Int { mutating get { core.estimatedDataBytes } }
  /// The size of the state's changes that aren't flushed yet.
  var writeBufferBytes: Int { mutating get { core.writeBufferBytes } }
  /// The size of the commands that this node holds for its pending writes.
  var pendingWriteBytes: Int { mutating get { core.writes.bytes + core.machine.chains.bytes } }

  /// Returns whether the state machine is free, and has changed since this last returned true.
  mutating func takeMachineChange() -> Bool {
    guard core.machine.hasChanged, !core.machine.isBusy else { return false }
    core.machine.hasChanged = false
    return true
  }

  /// Frees what the node can do without: large writes that aren't in the log yet, the log for lagging members, and the state
  /// that a verification has kept for comparisons.
  mutating func shedMemory() {
    rejectLargeWrites(with: .busy) { _ in true }
    core.shedLog()
    core.checks.dropKeptState()
  }

  /// Makes each job record or compare its outcomes. Call this before any input.
  mutating func checkReplay(with check: ReplayDeterminismCheck?) { core.machine.replayCheck = check }

  /// Whether a node that stops now may store its state.
  var isStorableAtStop: Bool { mutating get { isStorable && !core.isReplayUnchecked } }

  /// Returns the task that saves the state of a stopping node, so that its next start replays nothing. Returns nil if the
  /// node doesn't start from snapshots, or needs no new one. Call this if ``isStorableAtStop``.
  mutating func makeLastSnapshot() -> DiskTask? {
    let last = core.lastApplied.index
    let isWanted =
      core.options.isLogStore
      ? core.snapshotPacing.isDueAtStop || core.disk.isSaving || core.disk.owesSnapshot
      : core.options.isCustomMachine && core.time.hasAppliedBatch
    guard isWanted, core.disk.startsFromSnapshots,
      !core.isWithdrawn, last > core.disk.newest?.last.index ?? .zero,
      let configuration = core.node.configuration(at: last), let (frozen, view) = freeApplier.frozenCopy()
    else { return nil }
    return .save(frozen, view, configuration)
  }

  /// Records the space on the node's disk; nil if it is unknown.
  mutating func setVolumeSpace(_ space: VolumeSpace?) { core.space = space }

  /// Keeps the entries after an index from being compacted, within limits.
  mutating func retainEntries(after index: LogIndex?) { core.compactor.backedUp = index }

  /// Returns the state of the check at `index` if this node still has it, and keeps it for longer.
  mutating func useCheckedState(at index: LogIndex) -> FrozenStateMachineView? {
    core.checks.useKeptState(at: index, in: core.situation)
  }
}

// MARK: - Leadership and time

extension Driver {
  var leader: NodeID? { mutating get { core.node.leader } }

  /// The term in which this node leads, once its state reflects all earlier terms; nil otherwise.
  var leadingTerm: Term? {
    mutating get {
      core.node.isLeader && !core.isWithdrawn && core.lastApplied.term == core.node.term
        ? core.node.term : nil
    }
  }

  /// The timeouts that follow from the measured delays.
  var pace: MeasuredDelays {
    mutating get { core.node.pace }
    set { core.node.pace = newValue }
  }

  /// Aligns heartbeats to round times, and allows for slow first replies. Call this before any input.
  mutating func adaptToRealLinks() {
    core.node.alignHeartbeats()
    core.node.allowForSlowFirstReplies()
  }

  var timeOffset: LogToWallClockOffset { mutating get { core.time.offset } }

  var ageOfState: UInt64 { mutating get { core.time.ageOfLastApplied } }

  /// Returns whether a member is this node, or is connected and was heard from lately.
  mutating func reaches(_ member: NodeID) -> Bool { core.reaches(member) }

  /// The milliseconds by which the cluster's time is ahead of its members' clocks; nil if unknown.
  var timeError: Int64? { mutating get { core.time.error } }

  /// Whether the readings of those clocks have settled. This sorts them, so ask only if the error matters.
  var areClocksSettled: Bool { mutating get { core.time.clocks.isSettled } }
}

// MARK: - Peers

extension Driver {
  /// Returns whether a peer is connected and was heard from recently.
  mutating func isReachable(_ peer: NodeID, now: Ticks) -> Bool { core.links.isReachable(peer, now: now) }

  mutating func setAddress(_ address: String, of peer: NodeID) { core.links.setAddress(address, of: peer) }

  /// Handles the loss of a bulk connection that doesn't make a peer unreachable. Frames on it may be lost.
  mutating func didLoseBulkLink() { core.didLoseFrames(isFull: false) }

  /// Handles a frame that is still arriving.
  mutating func note(_ arrival: PartialFrameArrivalEvent) { core.note(arrival) }
}

// MARK: - Histories

extension Driver {
  /// The nodes that have another history than this one.
  var rivals: [NodeID] { mutating get { core.history.rivals.map(\.node) } }

  /// Whether the state may not be what the node's log leads to. That of a node with another history is intact.
  var isStateInDoubt: Bool {
    mutating get {
      core.isWithdrawn && !core.history.isStopped && (core.checks.isOutvoted || core.repair.isRunning)
    }
  }

  /// The histories of nodes that weren't known to belong to the cluster when they sent them.
  var earlyHistories: [(node: NodeID, boot: UInt64, note: LogHistoryHandshake)] {
    mutating get { core.history.early }
  }

  /// Continues from the record of an earlier process. Call this before any input.
  mutating func resumeHistory(from record: StoredLogHistory, on shelf: (any ConsistencyCheckResultStorage)?) {
    core.resumeHistory(from: record, on: shelf)
  }

  /// Returns whether a process must not influence this node.
  mutating func shuns(_ peer: NodeID, boot: UInt64) -> Bool { core.history.shuns(peer, boot: boot) }

  /// Adds a history to ``earlyHistories``.
  mutating func holdHistory(_ frame: Frame, from peer: NodeID) { core.holdHistory(frame, from: peer) }

  mutating func compareHistory(with note: LogHistoryHandshake, of peer: NodeID, boot: UInt64) {
    core.compareHistory(with: note, of: peer, boot: boot)
  }
}
