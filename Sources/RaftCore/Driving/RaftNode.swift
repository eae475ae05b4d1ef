/// One Raft node, as a value: the protocol engine together with the payloads of its retained log.
///
/// It does no I/O and has no clock. A driver passes inputs to it and carries out the resulting outputs:
/// 1. Before every input, call ``advance(to:into:)`` with the current time.
/// 2. Pass in the input: ``step(_:entries:configuration:from:into:)``, ``propose(_:bytes:into:)``, or
///    ``append(_:bytes:)`` for a batch followed by ``replicate(into:)``, ``readIndex(_:into:)``,
///    ``changeConfiguration(_:into:)``, ``transferLeadership(to:into:)``, ``stepDown(into:)``, or
///    ``connectionLost(to:into:)``. Messages and read results appear in `outputs` and can be sent
///    immediately.
/// 3. Store each of ``Outputs/chunks`` with the bytes that came with the message, then call
///    ``didStoreChunk(fingerprint:through:into:)`` or ``didFailToStore(fingerprint:into:)``.
/// 4. While ``takeWrite()`` returns a write, pass it to the log store with ``entries(after:through:)``, and
///    return the proof with ``didPersist(_:into:)``. Several writes can be in flight; they complete in order.
/// 5. While ``takeCommitted(bytesMax:aheadOfDisk:)`` returns a range, apply it and call ``didApply(through:)``.
/// 6. Periodically, and whenever ``wantsSnapshot`` is true, take a snapshot, report it with
///    ``didTakeSnapshot(_:into:)``, and then call ``compact(through:)``.
///
/// The recovered state must be durable before the first input, because no write contains it. The node itself
/// enforces "persist before you answer": it holds back each message until the writes it needs are durable.
public struct RaftNode<Payload: Sendable>: Sendable {
  @usableFromInline var engine: Consensus
  @usableFromInline var tail: LogTail<Payload>

  /// Creates a node from recovered state.
  ///
  /// - Parameters:
  ///   - id: This incarnation of the node. It doesn't have to be in the configuration yet.
  ///   - state: The state to start from.
  ///   - options: The options, which must have passed ``RaftOptions/validated()``; they aren't checked here.
  ///     With invalid options a node may trap, never elect a leader, never send an entry, or serve reads
  ///     under an expired lease.
  ///   - seed: The seed for all random choices. Each node in a cluster needs a different one.
  ///   - now: The start time, on the same clock as ``advance(to:into:)``.
  /// - Throws: ``RecoveryError`` listing every inconsistency in `state`.
  @specialized(where Payload == Bytes)
  public init(
    id: NodeID, recovered state: RecoveredState<Payload>, options: RaftOptions = RaftOptions(), seed: UInt64,
    now: Ticks = .zero
  ) throws(RecoveryError) {
    let faults = state.faults()
    guard faults.isEmpty, let configurations = state.configurationLog() else {
      throw RecoveryError(faults: faults)
    }
    var log = LogTermsAndSizes(base: state.base)
    tail = LogTail(base: state.base.index)
    for entry in state.entries {
      log.append(term: entry.id.term, bytes: entry.bytes)
      tail.append(entry)
    }
    tail.trim(through: state.unloadedIndex)
    engine = Consensus(
      id: id, hardState: state.hardState, log: log, configurations: configurations,
      commitIndex: state.committedIndex, appliedIndex: state.appliedIndex, snapshot: state.snapshot,
      options: options, seed: seed, now: now)
    engine.regaining = state.mayLackEntries ? Consensus.LostEntryRecovery() : nil
  }

  // MARK: - Inputs

  /// Advances the clock by one tick.
  public mutating func tick(into outputs: inout Outputs) { advance(to: engine.now + 1, into: &outputs) }

  /// Advances the clock to `instant`, which must include time spent suspended. Call this before every other
  /// input, so that a process that was paused learns how late it is before it acts.
  @specialized(where Payload == Bytes)
  public mutating func advance(to instant: Ticks, into outputs: inout Outputs) {
    guarded { engine in engine.advance(to: instant, into: &outputs) }
  }

  /// Processes a message from another node. It handles any message, or ignores and traces it.
  ///
  /// - Parameters:
  ///   - message: A message addressed to this node. A message to another node traps.
  ///   - entries: The entries that an ``AppendEntries`` names. If they don't match, the message is ignored.
  ///   - configuration: The configuration of the snapshot that an ``InstallSnapshot`` chunk belongs to.
  ///   - process: A random number that the sending process drew at startup. It lets a leader notice that a
  ///     peer restarted, and ask what the peer still holds. Without it, a peer that lost acknowledged entries
  ///     never catches up.
  ///   - outputs: The sink for the resulting effects.
  @specialized(where Payload == Bytes)
  public mutating func step(
    _ message: Message, entries: ArraySlice<Entry<Payload>> = [], configuration: IndexedConfiguration? = nil,
    from process: UInt64 = 0, into outputs: inout Outputs
  ) {
    var configurations: [IndexedConfiguration] = []
    if let configuration { configurations.append(configuration) }
    if case .appendEntries(let request) = message.body,
      !request.names(entries, configurations: &configurations)
    {
      return outputs.trace(.ignored(from: message.from, reason: .impossible))
    }
    let start = entries.startIndex
    guarded { engine in
      engine.step(
        message, from: process, entryBytes: { entries[start + $0].bytes }, configurations: configurations,
        into: &outputs)
    } reconcile: { first, tail in
      guard let first, case .appendEntries(let request) = message.body else { return }
      tail.truncate(after: first.previous)
      tail.append(contentsOf: entries[(start + request.previous.index.distance(to: first) - 1)...])
    }
  }

  /// Processes a message whose entries are in an array.
  @specialized(where Payload == Bytes)
  public mutating func step(_ message: Message, entries: [Entry<Payload>], into outputs: inout Outputs) {
    step(message, entries: entries[...], into: &outputs)
  }

  /// Appends a proposal to the log and replicates it, if this node is the leader.
  ///
  /// - Parameters:
  ///   - payload: The payload to replicate.
  ///   - bytes: The payload's size, which counts towards the limits.
  ///   - outputs: The sink for the resulting effects.
  /// - Returns: The entry's position. The proposal is committed once ``takeCommitted(bytesMax:aheadOfDisk:)`` returns
  ///   *this* entry. If an entry of another term is committed at its index, the proposal never will be.
  /// - Throws: ``ProposeError`` if the proposal was not appended.
  @specialized(where Payload == Bytes)
  @discardableResult
  public mutating func propose(
    _ payload: Payload, bytes: UInt32, into outputs: inout Outputs
  ) throws(ProposeError) -> EntryID {
    let entry = try append(payload, bytes: bytes)
    replicate(into: &outputs)
    return entry
  }

  /// Appends a proposal without sending it, so that a driver can batch many before one ``replicate(into:)``.
  ///
  /// - Throws: ``ProposeError`` if the proposal was not appended.
  @specialized(where Payload == Bytes)
  public mutating func append(_ payload: Payload, bytes: UInt32) throws(ProposeError) -> EntryID {
    try engine.admit(bytes: Int(bytes))
    appendAdmitted(payload, bytes: bytes)
    return engine.log.last
  }

  /// Appends a short proposal that a blocked state machine waits for, whatever the limits on the backlog say. Returns false if
  /// this node doesn't lead, or is about to stop leading.
  package mutating func appendDespiteBacklog(_ payload: Payload, bytes: UInt32) -> Bool {
    guard engine.isLeader, engine.transfer == nil, !engine.isLeaving else { return false }
    appendAdmitted(payload, bytes: bytes)
    return true
  }

  @inline(__always)
  private mutating func appendAdmitted(_ payload: Payload, bytes: UInt32) {
    guarded { engine in
      engine.appendOwn(bytes: bytes)
    } reconcile: { [id = EntryID(term: engine.hardState.term, index: engine.log.lastIndex.next)] _, tail in
      tail.append(Entry(id: id, content: .payload(payload), bytes: bytes))
    }
  }

  /// Sends appended entries to the followers. Has no effect unless this node is the leader.
  @specialized(where Payload == Bytes)
  public mutating func replicate(into outputs: inout Outputs) {
    guarded { engine in engine.replicate(into: &outputs) }
  }

  /// Notifies a peer of the commit index right away, because its clients are waiting for a committed entry.
  /// Has no effect unless this node is the leader.
  @specialized(where Payload == Bytes)
  public mutating func announceCommit(to peer: NodeID, into outputs: inout Outputs) {
    guarded { engine in engine.announceCommit(to: peer, into: &outputs) }
  }

  /// Requests an index as of which a read is linearizable (thesis §6.4). The result appears in
  /// ``Outputs/reads``, now or later. On a follower the answer can get lost; retry under a new ID.
  @specialized(where Payload == Bytes)
  public mutating func readIndex(_ read: ReadID, into outputs: inout Outputs) {
    guarded { engine in engine.readIndex(read, into: &outputs) }
  }

  /// Reports a new connection to `peer`. Call this before sending anything on it.
  @specialized(where Payload == Bytes)
  public mutating func connected(to peer: NodeID) { guarded { engine in engine.connected(to: peer) } }

  /// Reports that the connection to `peer` broke, so that a leader's followers can skip the election timeout.
  @specialized(where Payload == Bytes)
  public mutating func connectionLost(to peer: NodeID, into outputs: inout Outputs) {
    guarded { engine in engine.connectionLost(to: peer, into: &outputs) }
  }

  /// Transfers leadership to `target` as soon as it holds the whole log. The transfer is aborted after a
  /// minimum election timeout. Until then, the leader rejects proposals (thesis §3.10).
  ///
  /// - Throws: ``TransferError`` if the transfer did not start.
  @specialized(where Payload == Bytes)
  public mutating func transferLeadership(to target: NodeID, into outputs: inout Outputs)
    throws(TransferError)
  {
    try engine.transferLeadership(to: target, into: &outputs)
  }

  /// Transfers leadership to the best placed voter, or just steps down if there is none or the transfer
  /// fails. Has no effect unless this node is the leader.
  @specialized(where Payload == Bytes)
  public mutating func stepDown(into outputs: inout Outputs) {
    guarded { engine in engine.stepDown(into: &outputs) }
  }

  /// Starts a membership change. All of `changes` take effect together: in one step if at most one voter is
  /// added or removed, otherwise through a joint phase that ends by itself (thesis §4.3). The new
  /// configuration is in force immediately. The change is complete when ``RaftStatus/configuration`` is not
  /// joint and its entry is committed.
  ///
  /// - Returns: The position of the configuration entry. As with a proposal, if another term's entry is
  ///   committed at its index, the change was not made and must be requested from the new leader. Once this
  ///   entry is committed, the change is certain to complete, even if a joint phase has yet to end.
  /// - Throws: ``ConfigurationChangeError`` if the change did not start.
  @specialized(where Payload == Bytes)
  @discardableResult
  public mutating func changeConfiguration(
    _ changes: [ConfigurationChange], into outputs: inout Outputs
  ) throws(ConfigurationChangeError) -> EntryID {
    try changeConfiguration(changes, machineVersion: 1, into: &outputs)
  }

  /// Starts a change that also raises ``Configuration/machineVersion``, or replaces the policy of the sites.
  package mutating func changeConfiguration(
    _ changes: [ConfigurationChange], machineVersion: UInt32, sites: SitePolicy? = nil,
    into outputs: inout Outputs
  ) throws(ConfigurationChangeError) -> EntryID {
    let before = landmarks
    let entry = try engine.changeConfiguration(
      changes, machineVersion: machineVersion, sites: sites, into: &outputs)
    completeTail()
    check(since: before)
    return entry
  }

  /// Appends an entry without content if this node leads, which shows who can store entries right now.
  package mutating func appendEmptyEntry(into outputs: inout Outputs) {
    guarded { engine in
      guard engine.isLeader, engine.transfer == nil, !engine.isLeaving else { return }
      engine.appendOwn(bytes: 0)
      engine.replicate(into: &outputs)
    }
  }

  /// Stops following the leader, or leading, because this node has entered a fork's child or is fenced.
  package mutating func leaveCluster(into outputs: inout Outputs) {
    guarded { engine in engine.leaveCluster(into: &outputs) }
  }

  /// Campaigns to lead a fork's child, in a term after `term`.
  package mutating func takeOver(_ fork: Fork, after term: Term, into outputs: inout Outputs) {
    guarded { engine in engine.takeOver(fork, after: term, into: &outputs) }
  }

  // MARK: - Snapshots

  /// Whether a live peer is waiting for a snapshot, and there is none that the log continues. The driver
  /// should take one and report it with ``didTakeSnapshot(_:into:)``.
  @inlinable public var wantsSnapshot: Bool { engine.wantsSnapshot }

  /// The peers that need compacted entries, while no snapshot is available for them.
  package var peersLeftBehind: [NodeID] {
    engine.progress.peers.filter { $0.state == .needsSnapshot }.map(\.id)
  }

  /// The snapshots being sent. The driver must keep their bytes, and those of the newest snapshot.
  public var snapshotsInUse: [Snapshot] { engine.snapshotsUnderWay.map(\.snapshot) }

  /// The snapshot that a ``PendingWrite`` with ``PendingWrite/installs`` refers to; nil before the first one.
  public var installingSnapshot: Snapshot? { engine.writes.installing }

  /// Whether the next write replaces the state and the log with a snapshot.
  public var isInstallDue: Bool { engine.writes.mustInstall }

  /// Returns the term at `index`, or nil if `index` is compacted away or beyond the log.
  @inlinable
  public func term(at index: LogIndex) -> Term? { engine.log.term(at: index) }

  /// Returns the configuration in force at `index` and its position, as recorded by a snapshot that ends
  /// there. Nil if `index` is compacted away or beyond the log.
  @inlinable
  public func configuration(at index: LogIndex) -> IndexedConfiguration? {
    guard index >= baseIndex, index <= engine.log.lastIndex else { return nil }
    return engine.configurations.inForce(at: index)
  }

  /// Reports that the latest snapshot is no longer available. Any peer receiving it starts again with the
  /// next one. To find out whether a peer is receiving it, check ``snapshotsInUse``.
  public mutating func withdrawSnapshot() { engine.withdrawSnapshot() }

  /// Reports a snapshot that can be sent to peers until the driver reports a newer one.
  ///
  /// A snapshot that is older than the newest one, or ends before the log's base, is accepted but never sent.
  ///
  /// - Precondition: The snapshot ends at or before the applied index. If the log still has an entry at that
  ///   index (``term(at:)``), the terms match.
  @specialized(where Payload == Bytes)
  public mutating func didTakeSnapshot(_ snapshot: Snapshot, into outputs: inout Outputs) {
    precondition(
      snapshot.last.index <= engine.appliedIndex,
      "a snapshot holds applied entries only, because it is never undone")
    precondition(
      engine.log.term(at: snapshot.last.index).map { $0 == snapshot.last.term } ?? true,
      "a snapshot ends at an entry of this log")
    guarded { engine in engine.offer(snapshot, into: &outputs) }
  }

  /// Reports that a chunk from ``Outputs/chunks`` is stored, up to `offset`. The node then requests the next
  /// one. After the last chunk, which the driver reports once it has verified the whole snapshot, the next
  /// write installs the snapshot.
  ///
  /// Report chunks in order, and none of a snapshot in ``Outputs/discardedSnapshots``. They needn't be
  /// durable, because the transfer restarts after a crash.
  @specialized(where Payload == Bytes)
  public mutating func didStoreChunk(fingerprint: UInt64, through offset: UInt64, into outputs: inout Outputs)
  {
    guarded { engine in engine.didStoreChunk(fingerprint: fingerprint, through: offset, into: &outputs) }
  }

  /// Reports that a chunk could not be stored or the received data is corrupt. The transfer starts again.
  @specialized(where Payload == Bytes)
  public mutating func didFailToStore(fingerprint: UInt64, into outputs: inout Outputs) {
    guarded { engine in engine.didFailToStore(fingerprint: fingerprint, into: &outputs) }
  }

  // MARK: - Disk

  /// Returns the next write, covering everything since the last one, or nil if nothing has changed.
  @specialized(where Payload == Bytes)
  public mutating func takeWrite() -> PendingWrite? { engine.takeWrite() }

  /// Returns the entries `(after, through]` with their payloads, or nil if the log doesn't hold all of them.
  ///
  /// - Complexity: O(1). Use the slice before the next input; keeping it longer forces a copy of the log.
  @inlinable
  public func entries(after: LogIndex, through: LogIndex) -> ArraySlice<Entry<Payload>>? {
    tail.slice(after: after, through: through)
  }

  /// Returns the entries that a message names. Nil if it isn't an AppendEntries, or if the log has changed
  /// since and the message is no longer worth sending.
  @specialized(where Payload == Bytes)
  public func entries(for message: Message) -> ArraySlice<Entry<Payload>>? {
    guard case .appendEntries(let request) = message.body,
      request.count == 0 || engine.log.term(at: request.lastIndex) == request.entriesTerm
    else { return nil }
    return tail.slice(after: request.previous.index, through: request.lastIndex)
  }

  /// Returns the configuration to send with a snapshot chunk; nil for other messages, or if the transfer has
  /// ended.
  public func configuration(for message: Message) -> IndexedConfiguration? {
    guard case .installSnapshot(let piece) = message.body else { return nil }
    return engine.snapshotsUnderWay.first { $0.snapshot.fingerprint == piece.fingerprint }?.snapshot
      .configuration
  }

  /// Redeems the proof that a write is durable, and releases everything that was waiting for it.
  ///
  /// - Precondition: Proofs are redeemed in the order the writes were taken, in the node that issued them.
  @specialized(where Payload == Bytes)
  public mutating func didPersist(_ durable: consuming DurableWrite, into outputs: inout Outputs) {
    let before = landmarks
    engine.didPersist(durable, into: &outputs)
    completeTail()
    check(since: before)
  }

  // MARK: - Applying

  /// Returns the next range of committed entries, or nil if there is none. The range has at least one entry.
  /// Each entry is returned once.
  ///
  /// - Parameters:
  ///   - bytesMax: The maximum size of a range of several entries.
  ///   - aheadOfDisk: Whether to include entries that a majority has stored but this node has not, so that
  ///     clients don't wait for a slow disk. Pass true only if the state machine stores nothing beyond
  ///     ``durableIndex``. Otherwise, it could be ahead of the log after a crash.
  @specialized(where Payload == Bytes)
  public mutating func takeCommitted(
    bytesMax: Int, aheadOfDisk: Bool = false
  ) -> (after: LogIndex, through: LogIndex)? {
    engine.takeCommitted(bytesMax: bytesMax, aheadOfDisk: aheadOfDisk)
  }

  /// The highest index through which this node's log is durable.
  @inlinable public var durableIndex: LogIndex { engine.writes.durableIndex }

  /// Reports that the state machine has applied everything through `index`.
  ///
  /// - Precondition: ``takeCommitted(bytesMax:aheadOfDisk:)`` has returned these entries.
  @specialized(where Payload == Bytes)
  public mutating func didApply(through index: LogIndex) {
    precondition(index <= engine.handedOutIndex, "only entries that takeCommitted has given can be applied")
    engine.appliedIndex = max(engine.appliedIndex, index)
  }

  /// Discards the log through `index`, except entries that continue a snapshot being sent to a live peer.
  ///
  /// A peer that needs discarded entries gets a snapshot. Up to ``compactableIndex``, no member needs them.
  ///
  /// - Precondition: `index` is at most the applied index.
  /// - Returns: The index through which the log is now compacted.
  @specialized(where Payload == Bytes)
  @discardableResult
  public mutating func compact(through index: LogIndex) -> LogIndex {
    precondition(index <= engine.appliedIndex, "only applied entries can be compacted")
    let target = min(index, engine.compactionLimit)
    engine.log.compact(through: target)
    engine.configurations.compact(through: target)
    tail.trim(through: target)
    return engine.log.base.index
  }

  // MARK: - Invariants

  /// Traps with the broken rule if the state is inconsistent. Runs after every input in debug builds.
  @specialized(where Payload == Bytes)
  public func checkInvariants() {
    engine.checkInvariants()
    precondition(tail.lastIndex == engine.log.lastIndex, "every entry in the log has its payload")
    precondition(tail.base >= engine.log.base.index, "payloads are kept no longer than positions")
    precondition(tail.base <= max(engine.log.base.index, commitIndex), "only committed entries are unloaded")
  }

  /// Traps with the broken rule if no valid step leads from `earlier` to this state of the same node.
  public func checkTransition(from earlier: RaftNode) {
    engine.checkTransition(from: earlier.engine.landmarks)
  }

  /// Runs one input, syncs the payloads with the log, and checks the result in debug builds.
  @discardableResult
  private mutating func guarded<Result>(
    _ input: (inout Consensus) -> Result, reconcile: (Result, inout LogTail<Payload>) -> Void = { _, _ in }
  ) -> Result {
    let before = landmarks
    let result = input(&engine)
    reconcile(result, &tail)
    completeTail()
    check(since: before)
    return result
  }

  /// Adds the entries that the engine itself appended, which have no payload: configurations and the empty
  /// entries that open a term. If a snapshot has replaced the log, starts over from its end.
  private mutating func completeTail() {
    if tail.base < engine.log.base.index { tail = LogTail(base: engine.log.base.index) }
    while tail.lastIndex < engine.log.lastIndex {
      let index = tail.lastIndex.next
      guard let term = engine.log.term(at: index) else { return }
      let bytes = UInt32(engine.log.bytes(after: index.previous, through: index))
      let content = engine.configurations.configuration(at: index).map(EntryContent<Payload>.configuration)
      tail.append(Entry(id: EntryID(term: term, index: index), content: content ?? .empty, bytes: bytes))
    }
  }

  private var landmarks: Consensus.InvariantBaseline? {
    #if DEBUG
    engine.landmarks
    #else
    nil
    #endif
  }

  private func check(since before: Consensus.InvariantBaseline?) {
    guard let before else { return }
    checkInvariants()
    engine.checkTransition(from: before)
  }
}
