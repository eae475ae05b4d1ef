import RaftCore
import RaftStore
import RaftTransport

// The store's tasks, their order, and the handling of their results.

extension DriverCore {
  /// Returns whether there is any work for the store.
  ///
  /// All work is planned, even if there are entries to write. Counter-example: clients return faster than a
  /// sync takes, so there is always something to write. If writes came first, the state would never be
  /// flushed and the log never compacted.
  mutating func hasDiskTask() -> Bool {
    if disk.newest != nil { planWithdrawal() }
    let situation = CompactionInputs(
      base: node.baseIndex, applied: lastApplied.index, held: node.compactableIndex,
      snapshot: disk.newest?.last.index ?? .zero,
      flushed: disk.flushed, backedUp: compactor.backedUp)
    if situation != disk.plannedIn || node.wantsSnapshot || hasSpaceToReturn || disk.owesSnapshot {
      disk.plannedIn = situation
      planSnapshot()
      planFlush()
      if node.baseIndex == .zero, options.isCustomMachine, time.hasAppliedBatch {
        extendFingerprints()
        compactor.compactFirstEntry(&node)
      }
      compactor.compactMemory(&node, &disk)
      compactor.compactStore(&node, &disk)
      unloadOldEntries()
    }
    return node.hasUnsavedChanges || !disk.waiting.isEmpty
  }

  /// Drops the entries that an in-memory node keeps for lagging members, which then need a snapshot.
  mutating func shedLog() {
    guard disk.flushed == nil, !disk.keepsLogBehindSnapshot else { return }
    compactor.compactBacklog(&node)
    compactor.compactStore(&node, &disk)
  }

  /// Whether the next work item concerns the state, which must then be between two entries.
  var isStateNext: Bool {
    guard !disk.waiting.isEmpty else { return false }
    return switch disk.waiting[0] {
    case .flush, .save, .lend: true
    default: false
    }
  }

  /// Whether the state machine reflects entries that this node hasn't written yet. If so, its state must not
  /// be stored.
  ///
  /// Counter-example to storing it: the node crashes before it has written entry 9. Its state includes entry
  /// 9, but its log ends with entry 8.
  var isAheadOfDisk: Bool { lastApplied.index > node.durableIndex }

  /// Whether every member that may need a snapshot can use database files, and those have nothing that must be erased. A handshake
  /// doesn't say whether a peer keeps its tables in a database, so their files are never sent.
  var sendsFiles: Bool {
    !erasure.isActive && !options.isCodableMachine
      && node.configuration.members.allSatisfy {
        $0.store == .durable && peerStores.isLogStore($0.id) != true
      }
  }

  /// Handles a finished copy of the state's files, as of entry `last`.
  mutating func didCopy(_ files: SnapshotFolder, _ last: EntryID) {
    // In the meantime, a more recent snapshot may have replaced the log.
    guard node.term(at: last.index) == last.term, let configuration = node.configuration(at: last.index)
    else { return disk.didNotSave() }
    disk.lastOfFiles = files.fingerprint
    disk.waiting.append(
      .keep(
        Snapshot(
          last: last, configuration: configuration, bytes: files.bytes, fingerprint: files.fingerprint),
        files))
  }

  mutating func didSave(_ snapshot: Snapshot) {
    disk.didNotSave()
    // In the meantime, a more recent snapshot may have replaced the log.
    if node.term(at: snapshot.last.index) == snapshot.last.term { offer(snapshot) }
  }

  /// Records that the state is durable up to `index`.
  mutating func didFlush(through index: LogIndex) {
    disk.isFlushing = false
    let ticks = Int(clamping: max(now.ticks, disk.flushingSince).rawValue - disk.flushingSince.rawValue)
    disk.slowFlushTicks = ticks >= 2_000 / options.tickMilliseconds ? ticks : 0
    disk.sealedBytes = 0
    disk.flushed = max(disk.flushed ?? .zero, index)
  }

  mutating func didReceive(_ piece: InstallSnapshot, isSound: Bool, lacksRoom: Bool = false) {
    guard disk.endReception() else { return }
    if let actions = repair.didStore(piece, isSound: isSound, lacksRoom: lacksRoom, in: situation) {
      return carryOut(actions)
    }
    if isSound {
      node.didStoreChunk(fingerprint: piece.fingerprint, through: piece.end, into: &outputs)
    } else {
      node.didFailToStore(fingerprint: piece.fingerprint, into: &outputs)
      disk.lacksRoomToReceive = lacksRoom
      warnOfDiscardedSnapshot(at: piece)
      // A shorter part always fits into memory, so it was damaged.
      guard lacksRoom || disk.flushed == nil && piece.offset >= 1 << 20 else { return }
      disk.appliedAtDiscard = lastApplied.index
      disk.receiving.didFail(
        at: now.ticks, tickMilliseconds: options.tickMilliseconds, dataBytes: machine.dataBytes,
        fittingBytes: 0)
    }
  }

  private mutating func warnOfDiscardedSnapshot(at piece: InstallSnapshot) {
    // An in-memory node rejects the first chunk of database files, and then gets another format.
    guard piece.offset > 0, now.ticks >= disk.nextDiscardWarning else { return }
    disk.nextDiscardWarning = deadline(in: 60_000)
    let cause =
      disk.lacksRoomToReceive
      ? "this node's disk has no room for it"
      : disk.flushed == nil
        ? "this node has too little free memory for it, or it is damaged" : "it is damaged"
    effects.notify(
      .warning,
      "discarded the leader's snapshot after \(piece.offset) of \(piece.bytes) bytes, and requested it again: \(cause)"
    )
  }

  mutating func didPersist(_ proof: consuming DurableWrite) {
    disk.writingSince = nil
    node.didPersist(proof, into: &outputs)
  }

  private mutating func offer(_ snapshot: Snapshot) {
    (disk.newest, disk.isNewestOutdated) = (snapshot, false)
    if exchange(&disk.lacksRoomToSave, with: false) { disk.saving = SnapshotBackoff() }
    node.didTakeSnapshot(snapshot, into: &outputs)
    disk.waiting.append(
      .retain(fingerprints: [snapshot.fingerprint] + node.snapshotsInUse.map(\.fingerprint)))
  }

  /// Handles a snapshot that has replaced the state machine.
  mutating func didInstall(_ snapshot: Snapshot, time: UInt64) {
    (lastApplied, appliedLevel) = (snapshot.last, snapshot.configuration.configuration.level)
    self.time.didApply(at: time)
    disk.didInstall(through: snapshot.last.index, dataBytes: machine.dataBytes)
    compactor.didReplaceLog()
    erasure.stage = .pruning
    (applyingThrough, isApplyingOwn) = (nil, false)
    didSkipEntries(through: snapshot.last)
    offer(snapshot)
    effects.report(.snapshotInstalled(at: snapshot.last.index))
  }

  /// Schedules reads of the chunks that may be sent to peers now.
  mutating func sendPacedChunks() {
    while let piece = pacing.next(at: now.ticks) { disk.waiting.append(.read(piece)) }
  }

  /// Sends a chunk of a snapshot to a peer.
  mutating func send(_ message: Message, with bytes: Bytes?) {
    // The transfer may be over and the snapshot gone. A store in memory may also have given it up, and must take another.
    if bytes == nil, !disk.keepsLogBehindSnapshot, case .installSnapshot(let piece) = message.body,
      piece.fingerprint == disk.newest?.fingerprint
    {
      didGiveUpSnapshot(after: machine.dataBytes / 2)
      return withdrawSnapshot(piece.fingerprint)
    }
    guard !isWithdrawn, let bytes, let configuration = node.configuration(for: message) else { return }
    if case .installSnapshot(let piece) = message.body, piece.end == piece.bytes {
      disk.saving = SnapshotBackoff()
    }
    let boot = boot
    effects.write(to: message.to, .bulk) {
      MessageCodec.writeFrame(
        message, configuration: configuration, chunk: bytes, trafficClass: .bulk, boot: boot, into: &$0)
    }
  }

  /// Collects new chunks of incoming snapshots, and snapshots that are no longer needed. Call this after
  /// every input that can produce some, because only then is it known which bytes belong to a chunk.
  mutating func collectChunks(_ bytes: Bytes = []) {
    if outputs.chunks.count > chunksSeen { carryOut(repair.giveWay()) }
    for snapshot in outputs.discardedSnapshots[discardsSeen...] { disk.discard(snapshot) }
    for piece in outputs.chunks[chunksSeen...] { disk.waiting.append(.receive(piece, bytes)) }
    discardsSeen = outputs.discardedSnapshots.count
    chunksSeen = outputs.chunks.count
  }

  // MARK: - Scheduling

  /// Deletes the newest snapshot when it is no longer useful, because it takes up space and the node doesn't
  /// start from it.
  private mutating func planWithdrawal() {
    if options.isCustomMachine, !disk.isNewestOutdated, disk.startsFromSnapshots { stopOfferingOldSnapshot() }
    guard let newest = disk.newest, disk.flushed != nil || !disk.keepsLogBehindSnapshot else { return }
    let isUnfit =
      newest.last.index < node.baseIndex || (newest.fingerprint == disk.lastOfFiles && !sendsFiles)
    let isWanted = node.wantsSnapshot || node.snapshotsInUse.contains(newest)
    if isUnfit || !isWanted { withdrawSnapshot(newest.fingerprint) }
  }

  /// Makes the next peer that needs a snapshot get a new one. Otherwise, it would replay the entries after the old one, perhaps
  /// with another build.
  private mutating func stopOfferingOldSnapshot() {
    guard let newest = disk.newest, newest.last.index < lastApplied.index, !node.wantsSnapshot,
      !node.snapshotsInUse.contains(newest)
    else { return }
    node.withdrawSnapshot()
    disk.isNewestOutdated = true
  }

  mutating func withdrawSnapshot(_ fingerprint: UInt64) {
    node.withdrawSnapshot()
    disk.newest = nil
    disk.waiting.append(.withdraw(fingerprint: fingerprint))
  }

  /// Takes a snapshot if the log has grown enough since the last one, or if a peer is waiting for one.
  private mutating func planSnapshot() {
    guard !disk.isSaving, isSnapshotDue(), !isReplayUnchecked,
      disk.saving.allowsAttempt(at: now.ticks, dataBytes: machine.dataBytes)
    else { return }
    // The files contain only flushed state. Flush first if the last snapshot already includes all of that, or if the
    // log doesn't continue it.
    if let flushed = disk.flushed, sendsFiles,
      flushed <= disk.newest?.last.index ?? .zero || flushed < node.baseIndex
    {
      return beginFlush()
    }
    disk.isSaving = true
    disk.waiting.append(.save)
  }

  private mutating func isSnapshotDue() -> Bool {
    let last = disk.newest?.last.index ?? .zero
    guard node.appliedIndex > last, lastApplied.index == node.appliedIndex else { return false }
    if node.wantsSnapshot, !isWithdrawn { return true }
    return disk.owesSnapshot || disk.startsFromSnapshots && isPeriodicSnapshotDue()
  }

  /// Flushes the state if the log has grown enough since the last flush, because that part must be reapplied
  /// after a crash. Also flushes if the unwritten changes have reached their memory limit.
  ///
  /// Age alone is no reason. Counter-example: a key expires tomorrow, so the leader proposes the time twice a second.
  /// A flush every ten seconds makes the database rewrite its files all day.
  private mutating func planFlush() {
    guard let flushed = disk.flushed else { return }
    let lead = disk.flushLead
    func overstated(_ amount: Int) -> Int { amount &+ amount / 20 &* lead }
    let (changes, logged) = (
      overstated(disk.recentBytes), overstated(disk.bytesSinceSnapshot - disk.partBytes)
    )
    guard
      overstated(flushed.distance(to: lastApplied.index)) >= options.snapshotEntries
        || logged >= options.snapshotBytes || changes >= options.stateBytes
        || options.flushes.isEnough(
          changes: changes, records: overstated(disk.recentRecords), data: machine.dataBytes, logged: logged)
        || isFlushOverdue(since: flushed) || hasSpaceToReturn || hasCostlyChanges
    else { return }
    beginFlush()
  }

  /// Whether the last flush is so old that a restart would take unnecessarily long. Until the next flush, the
  /// log can't be compacted, and a restart reads all of it.
  private func isFlushOverdue(since flushed: LogIndex) -> Bool {
    flushed.distance(to: lastApplied.index) / 4 >= max(options.retainedEntries, 1)
      && now.ticks >= disk.flushingSince + disk.timeoutMilliseconds / options.tickMilliseconds
  }

  /// Whether much data was removed since the last flush, which is a few seconds ago. Counter-example to waiting for more
  /// changes: all data is deleted, the node falls idle, and its disk stays full.
  ///
  /// The getter is `mutating` because each turn calls it, and would otherwise copy the driver.
  private var hasSpaceToReturn: Bool {
    mutating get {
      disk.hasShrunk(to: machine.dataBytes) && disk.flushed != nil && !disk.isFlushing
        && now.ticks >= disk.flushingSince + DiskTaskTracker.flushMilliseconds / 5 / options.tickMilliseconds
    }
  }

  /// Whether the unwritten changes have reached their hard limit. Short entries can create much data, so the size of the
  /// entries that the core releases at once doesn't bound them.
  var areChangesAtLimit: Bool {
    mutating get { (disk.recentBytes &+ disk.sealedBytes) / 6 >= options.stateBytes }
  }

  /// Starts a flush unless one is running, and returns whether there is one to wait for. Call this between two entries.
  mutating func awaitFlush() -> Bool {
    beginFlush()
    if disk.isFlushing { excuseApplierDuringFlush() }
    return disk.isFlushing
  }

  private var hasCostlyChanges: Bool { options.flushes.isCostly(milliseconds: disk.applyMilliseconds) }

  mutating func beginFlush() {
    guard let flushed = disk.flushed, !disk.isFlushing, lastApplied.index > flushed else { return }
    guard !isReplayUnchecked else { return }
    (disk.isFlushing, disk.isFlushUrgent) = (true, hasCostlyChanges)
    disk.flushingSince = now.ticks
    let place = node.configuration.members.firstIndex { [id] in $0.id == id }
    disk.flushLead = options.flushes.lead(ofMemberAt: place ?? 0)
    disk.bytesSinceSnapshot = 0
    disk.waiting.append(.flush)
  }
}
