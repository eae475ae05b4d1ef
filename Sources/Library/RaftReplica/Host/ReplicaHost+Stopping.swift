import RaftCore
import RaftStore
import RaftTransport

// The end of a replica.

extension ReplicaHost {
  func fail(_ error: StoreError) {
    var words = "\(error)"
    if case .tooNew(let reason) = error {
      words = FatalFailureCause.tooOld.label(reason)
      report(.tooOld(reason: reason))
    } else {
      report(.storeFailed(reason: words))
    }
    guard !isStopped else { return }
    withCluster { $0.sayLastWords(isFailure: true, words) }
    stop(isFailing: true)
  }

  /// Announces that this node will stop, and calls the handler once it may. The node serves meanwhile.
  func whenSafeToStop(_ done: @escaping @Sendable () -> Void) {
    loop.preconditionOnLoop()
    guard safeStop.canBegin else { return done() }
    membership.noteStopping()
    safeStop.begin(status: { [weak self] in self?.status }, then: done)
  }

  /// Stops accepting requests, transfers leadership if this node leads, waits a while for pending work, and
  /// closes everything. A further call can shorten the wait.
  func stopGracefully(within milliseconds: UInt64? = nil, then done: @escaping @Sendable () -> Void) {
    loop.preconditionOnLoop()
    shutdown.whenClosed(done)
    if milliseconds == nil, shutdown.prepare(then: { [self] in stopGracefully {} }) { return }
    let patience = (milliseconds ?? options.handoverMilliseconds).asTimeout
    if milliseconds != nil {
      shutdown.keeperDeadline = min(shutdown.keeperDeadline, loop.milliseconds + patience)
    }
    guard shutdown.drain(until: loop.milliseconds + patience) else { return }
    membership.noteStopping()
    noticeReadiness()
    _ = withDriver {
      $0.prepareToStop()
      return $0.handOver()
    }
    if cluster.isGone { _ = withDriver { $0.endAsNoMember() } }
    drain()
  }

  /// Stops gracefully. Unless `awaitsMachine`, also calls the handler if only the state machine keeps the store open.
  func stop(within milliseconds: UInt64, awaitsMachine: Bool, then done: @escaping @Sendable () -> Void) {
    let handler = NoncopyableBox(done)
    stopGracefully(within: milliseconds) { handler.open()?() }
    if !awaitsMachine {
      shutdown.watch(from: milliseconds.asTimeout + 1_000, on: loop) { [weak self] in
        if let self, isStopped, isMachineBusy || reads.longQueryCount > 0 { handler.open()?() }
      }
    }
  }

  /// Removes this node from its cluster, then stops it. After a timeout, stops it in any case.
  func leave(then done: @escaping @Sendable () -> Void) {
    loop.preconditionOnLoop()
    guard shutdown.whenLeft == nil, !shutdown.hasBegun else { return stopGracefully(then: done) }
    if shutdown.prepare(then: { [self] in leave(then: done) }) { return }
    shutdown.whenLeft = done
    withCluster { $0.leave() }
  }

  private func drain() {
    flush(mayUseMachine: false)
    scheduleFlush()
    guard !isStopped else { return }
    let isBusy = running.map {
      $0.driver.node.isTransferring || $0.driver.hasRequests || !$0.driver.isStorable
    }
    let now = loop.milliseconds
    guard isBusy == true && now < shutdown.deadline || shutdown.awaitsKeeper(at: now) else {
      withCluster { $0.sayLastWords(isFailure: false, "it was told to") }
      return stop(isFailing: false)
    }
    flushAlarm.stop()
    shutdown.timer = loop.schedule(after: UInt64(options.tickMilliseconds)) { [weak self] in self?.drain() }
  }

  func stop(isFailing: Bool) {
    guard !isStopped else { return }
    shutdown.stop()
    flushAlarm.stop()
    membership.stop()
    heartbeats.stop()
    space.stop()
    filesMonitor.stop()
    snapshots.stop()
    machineRunner.stop()
    noticeReadiness()
    noticeLeadership()
    // A state that failed, or whose disk did, isn't worth keeping because the log has everything. A state
    // that contains half an entry must not be kept either, since that entry would be reapplied as a whole.
    // The same goes for a state that is ahead of the log.
    let isKept = !isFailing && running?.driver.isStorableAtStop == true
    if isKept { running?.driver.freeApplier.prepareFlush() }
    let state = isKept ? running?.driver.freeApplier.state : nil
    var snapshot: DiskQueue.LastSnapshot?
    if isKept, let running, let task = running.driver.makeLastSnapshot() {
      snapshot = .init(task: NoncopyableBox(task), cleanup: running.driver.makeLastCompaction())
    }
    endDriver()
    (driverFactory.applier, driverFactory.replayCheck, driverFactory.traps) = (nil, nil, nil)
    if let left = shutdown.whenLeft.take() { shutdown.whenClosed(left) }
    // The store is closed before any caller learns that the node has stopped, because callers may then reopen
    // it.
    transport.stop { [self, snapshot] in close(writing: state, saving: snapshot) }
  }

  /// Closes the store as soon as no command, query or fetch uses it any more.
  private func close(writing state: MachineState?, saving snapshot: DiskQueue.LastSnapshot?) {
    guard !isMachineBusy, reads.longQueryCount == 0 else {
      return machineRunner.awaitNotice { [self] in close(writing: state, saving: snapshot) }
    }
    guard readAhead.pool.stop(orElse: { [self] in close(writing: state, saving: snapshot) }) else { return }
    disk.close(writing: state, saving: snapshot) { [self] in
      report(.stopped)
      shutdown.didClose()
    }
  }
}
