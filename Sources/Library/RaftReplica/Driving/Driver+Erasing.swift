import RaftCore
import RaftStateMachine
import RaftStore

// A site that has split off began with all data of the old cluster. The state machine deletes the rest through the log, but
// the bytes would stay in old entries, snapshots and database files. Each node erases its own.

/// A node's progress in erasing the old cluster's data.
struct SplitErasure: Sendable {
  enum Stage: Hashable, Sendable {
    /// The state still has such data.
    case pruning
    /// The state has had none since this entry. It must be flushed or saved as a snapshot, and the old cluster's entries compacted.
    case compacting(LogIndex)
    /// The files of the state are being rewritten.
    case rewritingState(LogIndex)
    /// Those of the log and the snapshots follow, because a snapshot that was being written has ended by then.
    case rewritingStore(LogIndex)
  }

  /// Whether the state machine deletes such data.
  var isSupported = false
  /// Whether the node had no state when it started.
  var beganEmpty = false
  /// The split whose data is being erased.
  var split: Split?
  var stage = Stage.pruning
  /// The number of times that a rewrite has begun.
  var round: UInt64 = 0
  /// Whether the store has yet to answer.
  var isAsking = false
  var nextStep = Ticks.zero
  /// The index of the configuration that was examined last.
  var configurationIndex: LogIndex?
  /// The ID of the latest split that has left nothing here, and the place that keeps it across restarts.
  var finished: UInt64?
  var shelf: (any ConsistencyCheckResultStorage)?
  /// Whether there is a ``split``. Each turn asks, and would otherwise copy it.
  var isActive = false
}

extension Driver {
  /// Call this once, before any input.
  mutating func prepareErasure() {
    core.erasure.isSupported = blank.traits.isSplittable
    core.erasure.beganEmpty = core.node.lastEntry.index == .zero
  }

  /// Continues from the record of an earlier process, or moves the record to the place of another cluster.
  mutating func resumeErasure(from record: Bytes?, on shelf: (any ConsistencyCheckResultStorage)?) {
    core.erasure.shelf = shelf
    var reader = ByteReader(record ?? [])
    if let id = try? reader.readUInt64() { core.erasure.finished = id }
  }

  /// Takes the next step, if the last one has ended.
  @inline(never)
  mutating func advanceErasure() {
    guard core.now.ticks >= core.erasure.nextStep, !core.machine.isBusy, let split = core.erasure.split else {
      return
    }
    core.erasure.nextStep = core.now.ticks + DriverCore.deadlineCheckTicks
    switch core.erasure.stage {
    case .pruning:
      guard freeApplier.isBetweenEntries, !core.disk.isSaving,
        freeApplier.hasPruned(afterSplit: split.id)
      else { return }
      core.beginErasing(through: split.index)
    case .compacting(let clean): core.compactForErasure(through: split.index, cleanFrom: clean)
    case .rewritingState(let clean):
      guard freeApplier.state?.eraseRemovedData(round: core.erasure.round) ?? true else { return }
      core.erasure.stage = .rewritingStore(clean)
    case .rewritingStore(let clean):
      guard !core.erasure.isAsking else { return }
      core.erasure.isAsking = true
      // A former snapshot that was being sent would otherwise stay until the next one is taken.
      if core.disk.startsFromSnapshots {
        core.disk.waiting.append(.retain(fingerprints: core.node.snapshotsInUse.map(\.fingerprint)))
      }
      core.disk.waiting.append(.erase(round: core.erasure.round, olderThan: clean))
    }
  }
}

extension Configuration {
  /// The split by which this cluster began; nil if it began otherwise.
  fileprivate var originSplit: Split? {
    if let split = sites.split, split.phase == .taken { return split }
    // A later split has replaced the record, but the fork remains. The voters stand in for the site's nodes: any others among them
    // are past the old cluster's entries.
    guard let fork = sites.forks.last(where: \.isSplit) else { return nil }
    var split = Split(
      id: fork.split, of: fork.parent, by: fork.site, from: fork.formerSite, labels: [],
      members: members.filter { isVoter($0.id) })
    (split.phase, split.index) = (.taken, fork.base.index)
    return split
  }
}

extension DriverCore {
  /// Begins to erase if the newest configuration shows that this node's site has split off.
  @inline(never)
  mutating func noteSplit() {
    erasure.configurationIndex = node.configurationIndex
    guard erasure.isSupported, !disk.startsFromSnapshots || options.isLogStore else { return }
    guard let split = node.configuration.originSplit, split.id != erasure.finished else {
      // The entry that began the child may have been replaced.
      (erasure.split, erasure.isActive) = (nil, false)
      return
    }
    guard split.id != erasure.split?.id else { return }
    (erasure.split, erasure.isActive, erasure.stage) = (split, true, .pruning)
    // No member sends such data to a new node.
    if erasure.beganEmpty, !split.includes(id) { finishErasure() }
  }

  /// Returns whether a message may have the old cluster's data, and is for a node that never had it. Such a node gets a
  /// snapshot once the state has none. The site's own nodes are exempt, because pruning needs a majority of them.
  @inline(never)
  mutating func leaksErasedData(_ message: Message) -> Bool {
    guard let split = erasure.split, !split.includes(message.to) else { return false }
    return switch message.body {
    case .appendEntries(let request): request.count > 0 && request.previous.index < split.index
    case .installSnapshot: erasure.stage == .pruning
    default: false
    }
  }

  /// Whether the snapshot from which this node starts may have the old cluster's data, although its state has none.
  var needsSnapshotForErasure: Bool {
    mutating get {
      guard case .compacting(let clean) = erasure.stage else { return false }
      return disk.startsFromSnapshots && disk.newest?.last.index ?? .zero < clean
    }
  }

  fileprivate mutating func beginErasing(through last: LogIndex) {
    erasure.stage = .compacting(lastApplied.index)
    if needsSnapshotForErasure {
      // A restart needs the old one until then.
      node.withdrawSnapshot()
    } else if !disk.startsFromSnapshots, let newest = disk.newest {
      withdrawSnapshot(newest.fingerprint)
    }
    extendFingerprints()
    (compactor.unwantedThrough, disk.plannedIn) = (last, nil)
  }

  fileprivate mutating func compactForErasure(through last: LogIndex, cleanFrom clean: LogIndex) {
    guard disk.flushed ?? clean >= clean else { return beginFlush() }
    // What has held the compaction back, such as a snapshot, may have ended without a change of the plan's inputs.
    disk.plannedIn = nil
    guard node.baseIndex >= last, !needsSnapshotForErasure else { return }
    compactor.compactStore(&node, &disk)
    erasure.round += 1
    erasure.stage = .rewritingState(clean)
  }

  /// Handles the store's answer.
  mutating func didErase(round: UInt64, isDone: Bool) {
    erasure.isAsking = false
    if isDone, round == erasure.round, case .rewritingStore = erasure.stage { finishErasure() }
  }

  private mutating func finishErasure() {
    guard let id = erasure.split.take()?.id else { return }
    (erasure.finished, erasure.isActive) = (id, false)
    var writer = ByteWriter()
    writer.write(id)
    if let shelf = erasure.shelf { disk.waiting.append(.check(.record(writer.bytes, shelf))) }
  }
}
