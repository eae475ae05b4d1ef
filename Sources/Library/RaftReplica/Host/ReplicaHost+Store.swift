import RaftCore
import RaftStore
import RaftTransport

// The store's work for a replica, and its recovery after a restart.

extension ReplicaHost {
  /// Starts a driver, with the files of its checks. Returns false if the replica had to stop instead. A node that is
  /// entering a cluster doesn't have it in its identity yet.
  func beginDriver(
    _ recovered: RecoveredState<Bytes>, in cluster: ClusterID?, keepsLog: Bool,
    history: StoredLogHistory = StoredLogHistory()
  ) -> Bool {
    do {
      running = DriverBox(try driverFactory.makeDriver(from: recovered, keepsLog: keepsLog, now: moment))
    } catch {
      fail(.corrupt("\(error)"))
      return false
    }
    driverFactory.applier = nil
    if let running {
      driverFactory.prepare(&running.driver, in: cluster, history: history, space: space.volume)
      if cluster != nil, cluster == options.withdrawnCluster { running.driver.yieldToClaim() }
    }
    return true
  }

  /// Resumes where the node stopped, if it was a member of a cluster.
  func resume<Machine>(_ opened: OpenedStore<Machine>, since start: UInt64) {
    loop.preconditionOnLoop()
    watchFiles(of: opened.store)
    let recovered = opened.recovered.map {
      FirstTermAfterRecovery.raising($0, of: identity.node, at: loop.wallMilliseconds)
    }
    guard let recovered, let cluster = opened.identity.cluster,
      beginDriver(
        recovered, in: cluster, keepsLog: opened.keepsLogBehindSnapshot,
        history: opened.history)
    else { return }
    archivableLog.retainEntries(for: opened.applier)
    let applied = opened.applier.last.index
    let through = max(recovered.commitIndex, applied)
    replay = LogReplayProgress(
      through: through, entries: applied.distance(to: through), beganAt: start, reportedAt: loop.milliseconds,
      memory: opened.memory)
    let members = running?.driver.node.configuration.members.map(\.address) ?? []
    report(.resumed(cluster: cluster, members: members, applied: applied, through: through))
    forks.resume()
    withCluster { $0.resumed(from: recovered) }
    scheduleFlush()
  }

  /// Returns the error with which a replay must stop because its state outgrows the memory. Otherwise, the process would crash,
  /// and the next one would blame a command.
  func shortageOfReplay(_ running: DriverBox) -> StoreError? {
    guard let replay, let memory = replay.memory, running.driver.appliedIndex < replay.through else {
      return nil
    }
    let remaining = Int(clamping: running.driver.withNode { $0.unappliedBytes })
    do throws(StoreError) {
      try memory.expectRoomForReplay(remaining: remaining)
      return nil
    } catch {
      return error
    }
  }

  /// Stops the replica as soon as a restart wouldn't find its files.
  private func watchFiles(of store: any LogStore & SnapshotStore) {
    guard loop.world == nil, let files = (store as? DurableStore<RocksBackend>)?.neededFiles else { return }
    filesMonitor.watch(files) { [weak self, loop] loss in
      loop.async { [weak self] in
        if let self, !isStopped { fail(loss) }
      }
    }
  }

  /// Reports the progress once a second, and then the completion.
  func reportReplay() {
    guard let replay, let applied = running?.driver.appliedIndex else { return }
    let now = loop.milliseconds
    if applied >= replay.through {
      report(.recovered(entries: replay.entries, milliseconds: now - replay.beganAt))
      self.replay = nil
    } else if replay.isWaiting != running?.driver.isWaitingForDecision {
      self.replay?.isWaiting.toggle()
    } else if now >= replay.reportedAt + 1_000, !replay.isWaiting {
      report(.replaying(applied: applied, through: replay.through))
      self.replay?.reportedAt = now
    }
  }

  /// Starts measuring the room that the beats announce.
  func watchSpace(of path: String) {
    space.watch(path) { [weak self] directoryBytes in
      guard let self else { return }
      heartbeats.noteOwnRoom()
      running?.driver.setVolumeSpace(space.volume)
      measurements.metrics.databaseBytes = directoryBytes
    }
  }

  /// Closes a database that a snapshot has replaced, on another thread. Closing waits for compactions and deletes files.
  /// Otherwise, a node with a slow disk would answer nobody for minutes.
  func releaseReplacedState() {
    guard loop.world == nil, let running, !running.driver.isMachineBusy,
      let state = running.driver.freeApplier.state, state !== running.retainedState, state.cache != nil
    else { return }
    disk.release(NoncopyableBox(exchange(&running.retainedState, with: state)))
  }

  /// Takes the result of a task of the ``DiskTaskRunner``.
  func didPerform(_ result: consuming Result<DiskResult, StoreError>) {
    guard running != nil else { return DiskTaskRunner.abandon(result) }
    running?.driver.advance(to: moment)
    switch consume result {
    case .success(let result): running?.driver.didComplete(result)
    case .failure(let error): return fail(error)
    }
    flushAtKnownTime(mayUseMachine: true)
  }
}
