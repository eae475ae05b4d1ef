import RaftCore
import RaftStore
import RaftTransport

// The store's work for a replica, and its recovery after a restart.

/// A store and the data recovered from it.
struct OpenedStore<Machine: StateMachine>: Sendable {
  let store: any LogStore & SnapshotStore
  let kind: StoreKind
  /// The node's identity from now on.
  let identity: NodeIdentity
  /// The state that the node starts from; nil if it isn't in a cluster yet.
  let recovered: RecoveredState<Bytes>?
  /// The applier as of `recovered.appliedIndex`.
  var applier: Applier<Machine>
  let keepsLogBehindSnapshot: Bool
  /// The directory of the store; nil if it has none.
  let folder: String?
  var history = HistoryRecord()

  /// Reads everything that a store holds. If the node has no identity yet, saves the new one immediately.
  ///
  /// - Throws: `StoreError` if the data can't be read, is inconsistent, or belongs to another node.
  init(
    _ store: consuming any LogStore & SnapshotStore, _ kind: StoreKind, blank: Applier<Machine>,
    address: String, newNode: NodeID, folder: String? = nil
  ) throws(StoreError) {
    var store = store
    (self.kind, self.folder) = (kind, folder)
    var recovered: RecoveredState<Bytes>?
    if var sparing = store as? any SparingStore {
      recovered = try sparing.recover(isSparing: Machine.self is any StoredStateMachine.Type)
      store = sparing
    } else {
      recovered = try store.recover()
    }
    if let known = try store.identity() {
      if recovered != nil {
        guard known.cluster != nil else {
          throw .corrupt("the data directory has a Raft log, but no cluster id")
        }
      }
      // A founder is a member even if it stopped before it learned of its cluster.
      identity = NodeIdentity(
        node: known.node, cluster: known.cluster, address: address, isJoining: known.isJoining)
      if known.address != address { try store.setIdentity(identity) }
    } else {
      guard recovered == nil else {
        throw .corrupt("the data directory has a Raft log, but the node's identity record is missing")
      }
      identity = NodeIdentity(node: newNode, cluster: nil, address: address)
      try store.setIdentity(identity)
    }
    applier = try Self.applier(from: blank, &recovered, in: &store)
    applier.state?.reclaimSpace(keeping: applier.machine.dataBytes)
    self.recovered = recovered
    keepsLogBehindSnapshot = store.keepsLogBehindSnapshot
    self.store = store
    guard let recovered else { return }
    let stored = CheckFolder(forHistoryIn: folder, of: identity.node, identity.cluster)?.record()
    history = HistoryRecord(stored, continuedBy: recovered, in: store)
  }

  private static func applier(
    from blank: Applier<Machine>, _ recovered: inout RecoveredState<Bytes>?,
    in store: inout some LogStore & SnapshotStore
  ) throws(StoreError) -> Applier<Machine> {
    try Applier.starting(from: blank, &recovered, in: &store)
  }
}

/// The progress of reapplying the log entries beyond the recovered state.
struct Replay {
  /// The last entry that was known to be committed.
  let through: LogIndex
  /// The number of entries to reapply.
  let entries: Int
  /// The start time in milliseconds.
  let beganAt: UInt64
  var reportedAt: UInt64
}

extension ReplicaHost {
  /// Starts a driver, with the files of its checks. Returns false if the replica had to stop instead. A node that is
  /// entering a cluster doesn't have it in its identity yet.
  func beginDriver(
    _ applier: (any DrivenApplier)?, _ recovered: RecoveredState<Bytes>, in cluster: ClusterID?,
    keepsLog: Bool, history: HistoryRecord = HistoryRecord()
  ) -> Bool {
    do {
      running = Running(
        try Driver(
          id: identity.node, boot: identity.boot, address: address, blank: blank, applier: applier,
          recovered: recovered, keepsLogBehindSnapshot: keepsLog, options: options, seed: random.next(),
          now: moment))
    } catch {
      fail(.corrupt("\(error)"))
      return false
    }
    first = nil
    running?.driver.adaptToRealLinks()
    running?.driver.setVolumeSpace(space.volume)
    let shelf = CheckFolder(forHistoryIn: self.folder, of: identity.node, cluster)
    running?.driver.resumeHistory(from: history, on: shelf)
    guard let path = options.checks?.folder, let cluster else { return true }
    let folder = CheckFolder(
      path: path, node: identity.node, cluster: cluster, isDurable: identity.store == .durable)
    running?.driver.resumeChecks(from: folder.record(), on: folder)
    return true
  }

  /// Resumes where the node stopped, if it was a member of a cluster.
  func resume<Machine>(_ opened: OpenedStore<Machine>, since start: UInt64) {
    loop.preconditionOnLoop()
    let recovered = opened.recovered.map {
      SuccessorTerm.raising(
        $0, of: identity.node, announcing: options.announcedLevel, at: loop.wallMilliseconds)
    }
    guard let recovered, let cluster = opened.identity.cluster,
      beginDriver(
        opened.applier, recovered, in: cluster, keepsLog: opened.keepsLogBehindSnapshot,
        history: opened.history)
    else { return }
    retainEntries(for: opened.applier)
    let applied = opened.applier.last.index
    let through = max(recovered.commitIndex, applied)
    replay = Replay(
      through: through, entries: applied.distance(to: through), beganAt: start, reportedAt: loop.milliseconds)
    let members = running?.driver.node.configuration.members.map(\.address) ?? []
    report(.resumed(cluster: cluster, members: members, applied: applied, through: through))
    withCluster { $0.resumed(from: recovered) }
    scheduleFlush()
  }

  /// Reports the progress once a second, and then the completion.
  func reportReplay() {
    guard let replay, let applied = running?.driver.appliedIndex else { return }
    let now = loop.milliseconds
    if applied >= replay.through {
      report(.recovered(entries: replay.entries, milliseconds: now - replay.beganAt))
      self.replay = nil
    } else if now >= replay.reportedAt + 1_000 {
      report(.replaying(applied: applied, through: replay.through))
      self.replay?.reportedAt = now
    }
  }

  // MARK: - Tasks

  /// Performs the next task on the loop. Returns whether there was one.
  func performDiskTask(_ running: Running) throws(StoreError) -> Bool {
    guard let task = running.driver.takePlannedTask(isDetached: false) else { return false }
    guard !task.isBulk else {
      beginBulk(task)
      return true
    }
    let result = try disk.perform(task)
    running.driver.didComplete(result)
    return true
  }

  /// Gives the store its next task if it is idle. Writes that arrive during a sync share the next one.
  func beginDiskTask() {
    while tasksUnderWay == 0, beginNextTask() {}
  }

  private func beginNextTask() -> Bool {
    guard let task = running?.driver.takeDiskTask(isDetached: true) else { return false }
    guard !task.isBulk else {
      beginBulk(task)
      return true
    }
    tasksUnderWay += 1
    disk.begin(task) { [weak self] result in
      guard let self else { return Self.abandon(result) }
      tasksUnderWay -= 1
      didPerform(result)
      checkInvariants()
    }
    return true
  }

  /// Starts a long-running task in the background.
  private func beginBulk(_ task: consuming DiskTask) {
    disk.beginBulk(task) { [weak self] result in
      guard let self else { return Self.abandon(result) }
      didPerform(result)
    }
  }

  private func didPerform(_ result: consuming Result<DiskResult, StoreError>) {
    guard running != nil else { return Self.abandon(result) }
    running?.driver.advance(to: moment)
    switch consume result {
    case .success(let result): running?.driver.didComplete(result)
    case .failure(let error): return fail(error)
    }
    flushAtKnownTime(mayUseMachine: true)
  }

  private static func abandon(_ result: consuming Result<DiskResult, StoreError>) {
    if case .success(let result) = consume result { result.abandon() }
  }
}
