import DequeModule
import RaftCore
import RaftStore
import RaftTransport

/// Everything between a replica's sockets and the protocol, as a value. Its inputs are frames, requests,
/// results from the store, and the time. Its outputs are ``effects``, completions and ``ReadAction``s. The
/// simulator runs it unchanged.
///
/// The shell calls ``advance(to:)`` before any other input, then passes any number of inputs, and then calls
/// ``flush()``. After that, it lets the store perform the tasks from ``takeDiskTask(isDetached:)`` and
/// carries out the effects. This type contains everything that touches the state machine. The rest is in
/// ``DriverCore``.
package struct Driver: Sendable {
  var core: DriverCore
  /// The applier, or a blank one while that is lent out.
  var ownApplier: any AnyApplier
  /// The applier from a snapshot that was installed while the state machine was busy.
  var replacement: (any AnyApplier)?
  /// An applier in its initial state, into which snapshots are installed.
  let blank: any AnyApplier
  var completions: Deque<AnyWriteCompletion> = []

  /// Starts a replica from the state recovered from its store.
  ///
  /// - Parameters:
  ///   - id: The ID of this incarnation of the node.
  ///   - boot: A random number for this process.
  ///   - address: The address at which peers reach the node.
  ///   - blank: An applier in its initial state.
  ///   - applier: The applier as of `recovered.appliedIndex`; nil if that is `blank`.
  ///   - recovered: The state recovered from the store.
  ///   - keepsLogBehindSnapshot: The store's property of the same name.
  ///   - options: The validated options.
  ///   - seed: The seed for all random choices.
  ///   - now: The start time.
  ///   - isTracing: Whether the effects should include the core's decisions.
  /// - Throws: ``RecoveryError`` if the recovered state is inconsistent.
  package init(
    id: NodeID, boot: UInt64, address: String, blank: any AnyApplier, applier: (any AnyApplier)? = nil,
    recovered: RecoveredState<Bytes>, keepsLogBehindSnapshot: Bool = false, options: ReplicaOptions,
    seed: UInt64, now: MonotonicAndWallTime, isTracing: Bool = false
  ) throws(RecoveryError) {
    self.blank = blank
    ownApplier = applier ?? blank
    core = try DriverCore(
      id: id, boot: boot, address: address, recovered: recovered, applied: ownApplier.last,
      keepsLogBehindSnapshot: keepsLogBehindSnapshot, options: options, seed: seed, now: now,
      isTracing: isTracing,
      isReadable: blank.commandCheck)
    core.resumeVersion(of: &ownApplier, from: core.node.configuration(at: core.lastApplied.index))
    core.machine.dataBytes = ownApplier.dataBytes
    core.machine.mayRunAhead = !blank.traits.hasOwnFiles
    core.rescue.hasOwnFiles = blank.traits.hasOwnFiles
    core.rescue.gate.adopt(ownApplier.skips)
    core.scanUnloaded(recovered)
    core.disk.peakBytes = core.machine.dataBytes
    core.time.resume(ownApplier.timeOffset, at: ownApplier.last.index, of: recovered.entries)
    core.time.didApply(at: ownApplier.time)
    if ownApplier.state != nil { core.disk.flushed = ownApplier.last.index }
    prepareErasure()
  }

  // MARK: - State

  package var id: NodeID { core.id }
  package var boot: UInt64 { core.boot }
  /// The applier. It must not be used while ``isMachineBusy``.
  package internal(set) var freeApplier: any AnyApplier {
    _read {
      precondition(!core.machine.isBusy, "the state machine is used by one thread at a time")
      yield ownApplier
    }
    _modify {
      precondition(!core.machine.isBusy, "the state machine is used by one thread at a time")
      yield &ownApplier
    }
  }
  /// The state of the protocol.
  package var node: RaftNode<Bytes> { _read { yield core.node } }
  /// The effects for the shell to carry out.
  package var effects: DriverEffects {
    _read { yield core.effects }
    _modify { yield &core.effects }
  }
  /// Whether any requests are pending.
  var hasRequests: Bool { mutating get { core.requestCount > 0 } }
  var status: NodeStatus { core.status }
  /// The latest known time at which the current state included every acknowledged write; nil if there is none.
  var currentAsOf: Ticks? { core.reads.currentAsOf }
  /// The timestamp that a proposal would get now.
  var proposalTime: UInt64 { core.time.proposalTime }

  // The properties that the shell reads on every turn have mutating getters, although they change nothing.
  // Swift then accesses the driver in place. Otherwise it would first copy the driver with all its
  // references.

  /// The latest time at which the shell must call ``advance(to:)`` again.
  package var nextDeadline: Ticks { mutating get { core.nextDeadline } }
  /// The cluster's current configuration.
  var configuration: Configuration { mutating get { core.node.configuration } }
  var statusInPlace: NodeStatus { mutating get { core.status } }
  var isLeader: Bool { mutating get { core.node.isLeader } }
  var silenceMilliseconds: UInt64? { mutating get { core.silence(core.node.status) } }
  /// Whether the store has planned work besides writes.
  var hasDiskWork: Bool { mutating get { !core.disk.waiting.isEmpty } }
  /// Whether there is a known leader.
  var hasLeader: Bool { mutating get { core.node.leader != nil } }
  /// The index of the last entry that was applied.
  var appliedIndex: LogIndex { mutating get { core.lastApplied.index } }
  /// The size of the state machine's data.
  var dataBytes: Int { mutating get { core.machine.dataBytes } }

  // MARK: - Inputs

  /// Updates the time. Call this before every other input.
  package mutating func advance(to moment: MonotonicAndWallTime) {
    core.advance(to: moment)
    if core.erasure.isActive { advanceErasure() }
  }

  /// Returns the time that lies `milliseconds` ahead. If that is nil, uses the default request timeout.
  package func deadline(in milliseconds: UInt64?) -> Ticks { core.deadline(in: milliseconds) }

  /// Handles a frame from a peer. Reports a malformed one and otherwise ignores it.
  package mutating func receive(_ frame: Frame, from peer: NodeID) { core.receive(frame, from: peer) }

  /// Handles a new connection to a peer.
  ///
  /// The peer announces its highest ``FeatureLevel``, and the version of its state machine.
  package mutating func linkUp(
    _ peer: NodeID, _ trafficClass: TrafficClass, reading level: UInt8 = FeatureLevel.highest,
    running version: UInt32 = 1
  ) {
    core.linkUp(peer, trafficClass, reading: level, running: version)
  }

  /// Handles the loss of a connection to a peer. Frames sent on it may or may not have arrived.
  package mutating func linkDown(_ peer: NodeID, _ trafficClass: TrafficClass) {
    core.linkDown(peer, trafficClass)
  }

  /// Handles the loss of a connection *from* a peer. Responses may be lost, and it may be the first sign that
  /// the peer has crashed.
  package mutating func inboundDown(_ peer: NodeID, _ trafficClass: TrafficClass) {
    core.node.connectionLost(to: peer, into: &core.outputs)
  }

  /// Handles frames that weren't sent to a peer because its queue was full.
  package mutating func didLoseFrames() { core.didLoseFrames(isFull: true) }

  /// Accepts a write whose command is already encoded.
  ///
  /// - Parameters:
  ///   - level: The lowest ``FeatureLevel`` that supports the command.
  ///   - version: The first version of the state machine that supports it.
  ///   - pauses: Whether the deadline moves while the write only waits for this node's own work.
  /// - Returns: The write's ticket. Exactly one completion with it will follow.
  package mutating func submit(
    _ kind: OperationKind, session: SessionStamp, operation: Bytes,
    level: UInt8 = FeatureLevel.lowest, version: Int = 1, deadline: Ticks, pauses: Bool = false
  ) -> UInt64 {
    core.submit(
      kind, session: session, level: level, version: version,
      deadline: Deadline(ticks: deadline, pauses: pauses),
      encoded: operation, command: { $0.writeRaw(operation) })
  }

  /// Starts a configuration change if this node leads.
  ///
  /// - Returns: The change's ticket. Exactly one completion with it will follow, which is
  ///   ``WriteResult/configured`` once the change is committed. A change of several voters may then still be
  ///   in its joint phase, but is certain to complete.
  /// - Throws: `ConfigurationChangeError` if the change can't start. Nothing has changed then.
  package mutating func changeConfiguration(
    _ changes: [ConfigurationChange], sites: SitePolicy? = nil, deadline: Ticks
  ) throws(ConfigurationChangeError) -> UInt64 {
    _ = try core.node.changeConfiguration(changes, machineVersion: 1, sites: sites, into: &core.outputs)
    let ticket = core.takeTicket()
    core.memberChanges.add(.init(ticket: ticket, entry: core.node.lastEntry, deadline: deadline))
    return ticket
  }

  /// Appends an entry without content if this node leads, and returns the end of the log.
  mutating func appendEmptyEntry() -> LogIndex {
    core.node.appendEmptyEntry(into: &core.outputs)
    return core.node.lastEntry.index
  }

  /// Starts transferring leadership to `target`.
  ///
  /// - Throws: `TransferError` if the transfer can't start. Nothing has changed then.
  package mutating func transferLeadership(to target: NodeID) throws(TransferError) {
    try core.node.transferLeadership(to: target, into: &core.outputs)
  }

  /// Transfers leadership to the most suitable voter.
  package mutating func stepDown() { core.node.stepDown(into: &core.outputs) }

  /// Starts transferring leadership because the node is about to stop.
  ///
  /// - Returns: Whether there is another node that can take over.
  package mutating func handOver() -> Bool { core.handOver() }

  /// Lets the log catch up with the state machine, whose state is stored when the node stops.
  mutating func prepareToStop() { core.isStopping = true }

  /// Whether the current state may be stored.
  var isStorable: Bool {
    mutating get { !core.machine.isBusy && freeApplier.isBetweenEntries && !core.isAheadOfDisk }
  }

  /// Completes the requests that only a member can finish, because this node no longer is one.
  mutating func endAsNoMember() { core.endAsNoMember() }

  /// Completes all requests, because the replica is stopping.
  package mutating func endAll() { core.endAll() }

  // MARK: - Turning inputs into effects

  /// Does all the work that the inputs since the last call have made possible.
  ///
  /// - Parameter isOverdue: Whether other work has waited long enough. It is checked after each applied
  ///   operation, because one can take tens of milliseconds and an entry can hold thousands.
  /// - Returns: Whether more work is ready. If so, the shell calls again after it has handled other work.
  package mutating func flush(until isOverdue: () -> Bool = { false }) -> Bool {
    flushRequests()
    let hasMore = hasJob()
    if hasMore {
      var job = makeJob()
      lend(to: &job)
      job.run(until: isOverdue)
      takeBack(&job)
    }
    endFlush()
    return hasMore
  }

  /// Runs the first step of ``flush(until:)``, which doesn't depend on the state machine. Its effects don't
  /// have to wait for the others.
  ///
  /// Counter-example to sending everything at the end: while the leader applies a thousand writes, the
  /// followers could already write the next thousand to disk, but haven't received them yet.
  package mutating func flushRequests() { core.flushRequests() }

  /// Runs the last step of ``flush(until:)``. A shell that runs jobs itself does so before this step; see
  /// ``lend(to:)``.
  package mutating func endFlush() {
    core.endFlush()
    #if DEBUG
    checkInvariants()
    #endif
  }

  /// Removes and returns the completed requests.
  package mutating func takeCompletions<Machine>(of type: Machine.Type) -> [FinishedWriteResult<Machine>] {
    takeEndings()
    return exchange(&completions, with: []).map { FinishedWriteResult($0) }
  }

  /// The reason why the node must stop; nil if it can continue. Either the state machine's state can no
  /// longer be trusted, or a committed entry can't be read. The shell checks this after every ``flush()``,
  /// before it carries out any effects, because the latest responses may be wrong.
  package var failure: StoreError? {
    mutating get { (core.machine.isBusy ? nil : ownApplier.failure) ?? core.obstacle }
  }

  /// Revokes the responses that haven't been taken yet. Call this if there is a ``failure``.
  package mutating func disown() {
    // Everything before an unreadable entry is correct.
    guard !core.machine.isBusy, freeApplier.failure != nil else { return }
    core.effects.disown()
    takeEndings()
    for position in completions.indices {
      if case .success = completions[position].result {
        completions[position].result = .failure(.unknown(.stopping))
      }
    }
  }

  /// Adds the requests that ended without the state machine to the completions, in order.
  mutating func takeEndings() {
    guard !core.endings.isEmpty else { return }
    for (ticket, error) in core.endings {
      completions.append(
        AnyWriteCompletion(
          ticket: ticket, result: .failure(.replica(error)),
          wait: core.expiredWaits.removeValue(forKey: ticket)))
    }
    core.endings.removeAll(keepingCapacity: true)
  }

  // MARK: - The store

  /// Whether ``takeCompletions(of:)`` would return anything.
  package var hasEnded: Bool { mutating get { !completions.isEmpty || !core.endings.isEmpty } }

  /// Returns whether ``takeDiskTask(isDetached:)`` would return a task.
  package mutating func hasDiskTask() -> Bool { core.hasDiskTask() }

  /// Returns the next task for the store, or nil if there is none. Pass the result to ``didComplete(_:)``.
  ///
  /// - Parameter isDetached: Whether the driver may receive further inputs before the task is done. If so,
  ///   the entries are copied out of the log, because otherwise the whole log would be copied.
  package mutating func takeDiskTask(isDetached: Bool) -> DiskTask? {
    core.hasDiskTask() ? takePlannedTask(isDetached: isDetached) : nil
  }

  /// Does the same right after ``hasDiskTask()``.
  mutating func takePlannedTask(isDetached: Bool) -> DiskTask? {
    // A state that is in doubt is set aside before a snapshot replaces it.
    if core.machine.isBusy, core.isWithdrawn, core.node.isInstallDue { return nil }
    // A complete snapshot is installed before anything else. Counter-example: it waits behind a slow write,
    // and the first chunk of another snapshot arrives. If that chunk were stored first, it would replace the
    // snapshot to install.
    if core.disk.isWorksTurn, !core.disk.waiting.isEmpty, !core.node.isInstallDue, let task = takeWork() {
      return task
    }
    return takeWrite(isDetached: isDetached) ?? takeWork()
  }

  private mutating func takeWrite(isDetached: Bool) -> DiskTask? {
    guard let write = core.node.takeWrite() else { return nil }
    core.disk.isWorksTurn = true
    if isDetached { core.disk.writingSince = core.now.ticks }
    let entries = core.node.entries(after: write.after, through: write.through) ?? []
    var install: DiskTask.Installation?
    if write.installs != nil, let snapshot = core.node.installingSnapshot {
      install = .init(snapshot: snapshot, blank: blank, aside: stateToSetAside(before: snapshot))
    }
    return .persist(write, entries: isDetached ? Array(entries)[...] : entries, install: install)
  }

  private mutating func takeWork() -> DiskTask? {
    core.disk.isWorksTurn = false
    while !core.isStateNext || isStorable, let work = core.disk.takeWork() {
      if case .flush = work, let state = freeApplier.state {
        freeApplier.prepareFlush()
        let bytes = core.machine.dataBytes
        let hasShrunk = core.disk.didSeal(dataBytes: bytes)
        return .flush(state, state.seal(keeping: hasShrunk ? bytes : nil), through: freeApplier.last.index)
      }
      if case .lend = work {
        guard let task = copyForLoan() else { continue }
        return task
      }
      guard case .save = work else { return .work(work) }
      // The files contain only flushed state.
      let hasFiles = core.sendsFiles && freeApplier.state?.hasFiles == true
      core.disk.savingFrom = hasFiles ? core.disk.flushed : freeApplier.last.index
      if hasFiles, let state = freeApplier.state { return .copy(state) }
      // The state and the configuration are from the same moment. While a snapshot is replacing the log,
      // there is no such configuration.
      if let configuration = core.node.configuration(at: freeApplier.last.index),
        let (frozen, view) = freeApplier.frozenCopy()
      {
        if core.disk.flushed == nil { core.disk.didBeginSnapshot(dataBytes: core.machine.dataBytes) }
        return .save(frozen, view, configuration)
      }
      core.disk.didNotSave()
    }
    return nil
  }

  /// Handles the result of the oldest pending task.
  package mutating func didComplete(_ result: consuming DiskResult) {
    switch consume result {
    case .persisted(let proof, let installed):
      core.didPersist(proof)
      if let installed {
        guard var next = installed.applier as? any AnyApplier else {
          preconditionFailure("a snapshot is loaded into the driver's own blank applier")
        }
        core.resumeVersion(of: &next, from: installed.snapshot.configuration)
        core.machine.dataBytes = next.dataBytes
        if core.machine.isBusy {
          (replacement, core.machine.hasReplacement) = (next, true)
        } else {
          freeApplier = next
          core.machine.hasChanged = true
        }
        core.rescue.gate.adopt(next.skips)
        core.time.adopt(next.timeOffset, at: next.last)
        core.didInstall(installed.snapshot, time: next.time)
        core.didReplaceState(at: installed.snapshot.last, aside: installed.aside)
      }
    case .saved(let snapshot): core.didSave(snapshot)
    case .gaveUpSnapshot(let bytes):
      core.disk.didNotSave()
      core.didGiveUpSnapshot(after: bytes)
    case .droppedSnapshot: core.didDropSnapshot()
    case .droppedReception(let piece): core.didReceive(piece, isSound: false, lacksRoom: true)
    case .copied(let files, let last): core.didCopy(files, last)
    case .flushed(let state, let index):
      if core.machine.isBusy { core.machine.flushed.append(state) } else { state.didFlush() }
      core.didFlush(through: index)
    case .received(let piece, let isSound): core.didReceive(piece, isSound: isSound)
    case .read(let message, let bytes): core.send(message, with: bytes)
    case .fetched(let entries): core.didFetch(entries)
    case .checked(let outcome): core.didComplete(outcome)
    case .erased(let round, let isDone): core.didErase(round: round, isDone: isDone)
    case .done: break
    }
    core.drainOutputs()
  }
}
