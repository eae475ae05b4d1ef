import RaftCore
import RaftStore
import RaftSystem
import RaftTransport

// The callers of reads, and the driver's `ReadAction`s.

extension ReplicaHost {
  /// Accepts a read. Returns its ticket, or nil if it has ended already.
  @discardableResult
  func read(
    _ waiter: PendingRead, isLinearizable: Bool = true, clients: Int = 1, within milliseconds: UInt64?
  ) -> UInt64? {
    loop.preconditionOnLoop()
    // While the log is being reapplied, the state is older than what the node has already shown to clients.
    guard let running, isLinearizable ? refusal == nil : replay == nil else {
      waiter.fail(.notExecuted((isLinearizable ? refusal : nil) ?? reasonNotRunning))
      return nil
    }
    beginInput(running)
    let ticket = running.driver.submitRead(
      within: milliseconds, isLinearizable: isLinearizable, isShared: clients > 1)
    waiter.begin = latestTime
    if isLinearizable { waiter.clients = clients }
    waiter.mayAwaitTick = isLinearizable
    readers.add(waiter, under: ticket)
    return ticket
  }

  /// Reads what this node has applied, no matter how old it is, before it returns. If the machine is busy and the answer
  /// isn't in its summary, the whole loop waits.
  func readStale<Machine>(_ query: Machine.Query, of machine: TypedMachineAdapter<Machine>) -> Result<
    Machine.Answer, ReplicaError
  > {
    loop.preconditionOnLoop()
    guard let running, replay == nil else { return .failure(.notExecuted(reasonNotRunning)) }
    // The summary has the users, so an operator can log in while the level is too low for data.
    guard !running.driver.isWithdrawn, running.driver.isLevelServed || machine.shortcuts?.recall(query) != nil
    else { return .failure(.notExecuted(.notReady)) }
    let isLent = running.driver.isMachineBusy
    if isLent {
      if let answer = machine.shortcuts?.recall(query) { return .success(answer) }
      loop.awaitWorkAside()
    }
    var result = Result<Machine.Answer, ReplicaError>.failure(.notExecuted(.stopping))
    let moment = running.driver.readMoment()
    func ask(_ applier: inout any AnyApplier) -> StoreError? {
      if let shortcuts = machine.shortcuts {
        applier.lendMachine(as: Machine.self) { state in
          result = .success(shortcuts.read(state, query, at: moment))
        }
      } else {
        applier.lendMachine(as: Machine.self) { result = .success($0.read(query)) }
      }
      return applier.failure
    }
    let failure = isLent ? ask(&running.job.applier) : ask(&running.driver.ownApplier)
    return failure == nil && !running.driver.hasUnreadableEntry ? result : .failure(.notExecuted(.stopping))
  }

  /// The maximum time by which the state machine may be out of date, in milliseconds; nil if unknown.
  ///
  /// The leader's last message proves nothing. It may have been delayed on the network, or this node may have
  /// been suspended before reading it. Only a query that the leader answered does, and it counts from the
  /// time when this node sent it.
  var ageMilliseconds: UInt64? {
    loop.preconditionOnLoop()
    guard let asked = running?.driver.currentAsOf else { return nil }
    let instant = asked.rawValue * UInt64(options.tickMilliseconds)
    return loop.milliseconds - min(instant, loop.milliseconds)
  }

  /// Carries out the driver's actions for this turn. The replica may stop in the meantime.
  func carryOutReads(_ running: DriverBox, usesMachine: Bool) {
    let begin = latestTime
    var now = begin
    while let action = running.driver.takeReadAction(after: usesMachine ? (now - begin) / 1_000_000 : .max) {
      switch action {
      case .answer(let ticket): answer(ticket, in: running, at: now)
      case .answerOnView(let ticket): answerOnView(ticket, in: running)
      case .fail(let ticket, let error): fail(read: ticket, error)
      }
      guard self.running === running else { return }
      readClock()
      now = latestTime
    }
    admission.busyNanoseconds &+= now - begin
    if running.driver.needsTick { proposeTick(running) }
    if now - begin >= 1_000_000 { prefetcher.noticeDiskSpeed(running) }
    // During a slow query, the stand-in may have received entries that it couldn't apply.
    if usesMachine, running.driver.hasReadActions || now - begin >= 1_000_000 { scheduleFlush() }
  }

  /// Ends a read, and stops its query if that runs on a view.
  @inline(never)
  func fail(read ticket: UInt64, _ error: ReplicaError) {
    longReads.abandon(ticket)
    admission.startOfWork = latestTime
    readers.remove(ticket)?.fail(error)
  }

  /// Ends the long reads of clients that have disconnected, but only if others wait for a view. Otherwise, a client
  /// that has closed only its sending side would lose the reply that it still expects.
  func displaceDisconnectedReads() {
    guard longReads.hasDisconnectedClients, let running else { return }
    let disconnected = longReads.disconnectedReads { readers[$0] != nil }
    for ticket in running.driver.readsBlockingViews(among: disconnected)
    where waiter(for: ticket).begin + 1_000_000_000 <= loop.nanoseconds {
      cancel(ticket)
    }
  }

  private func waiter(for ticket: UInt64) -> PendingRead {
    guard let waiter = readers[ticket] else { preconditionFailure("the driver starts only pending reads") }
    return waiter
  }

  private func answer(_ ticket: UInt64, in running: DriverBox, at now: UInt64) {
    let waiter = waiter(for: ticket)
    summarizeRarely(running, at: now / 1_000_000)
    var moment = running.driver.readMoment()
    (moment.mayAwaitTick, moment.isMemoryTight) = (waiter.mayAwaitTick, memory.isTight)
    var attempt = BoundedReadResult.tooLong
    running.driver.lend(forQuery: &running.job)
    useMachine { attempt = waiter.run(on: &running.job.applier, at: moment) }
    if case .needsTick = attempt {
      waiter.mayAwaitTick = false
      running.driver.postponeQueryUntilTick()
    } else if waiter.clients > 0 {
      measurements.metrics.readDurations.record(now &- min(now, waiter.begin), times: UInt64(waiter.clients))
    }
    let hasAnswer = if case .answered = attempt { true } else { false }
    let isWanted = running.driver.takeBack(
      &running.job, hasAnswer: hasAnswer, tenant: hasAnswer ? 0 : waiter.tenant)
    guard self.running === running else { return }
    summarize(running)
    admission.startOfWork = now
    if isWanted { readers.remove(ticket)?.succeed() }
  }

  /// Proposes one tick for all reads that need one, unless a tick is under way.
  @inline(never)
  private func proposeTick(_ running: DriverBox) {
    guard let tick = machine.tick, let ticket = running.driver.submitTick(tick) else { return }
    scheduleFlush()
    whenEnded(ticket) { [weak self, driver = driversEnded] result in
      guard let self, driver == driversEnded, let running = self.running else { return }
      let failure: ReplicaError.Reason? = if case .failure(let error) = result { error.reason } else { nil }
      running.driver.didEndTick(failure: failure)
      scheduleFlush()
      proposeTick(running)
    }
  }

  private func answerOnView(_ ticket: UInt64, in running: DriverBox) {
    let state = running.driver.freeApplier.state
    let view = state?.view()
    let start = latestTime
    let waited = Int((start - min(start, waiter(for: ticket).begin)) / 1_000_000)
    let long = BackgroundQueryHandle(millisecondsLeft: options.longReadMilliseconds - waited) {
      [budget = CPUYieldBudget()] in
      budget.yield()
    }
    let moment = running.driver.readMoment()
    // The replica is about to stop if there is no view.
    guard state == nil || view != nil,
      let query = waiter(for: ticket).detach(
        from: running.driver.freeApplier, in: view, for: long, at: moment)
    else {
      if running.driver.didReadOnView(ticket) { readers.remove(ticket)?.fail(.notExecuted(.stopping)) }
      return
    }
    // The view is released before the loop learns of the end, because the store may then be closed.
    let frozen = NoncopyableBox((consume query, view))
    longReads.start(frozen, as: long, ticket: ticket) { [self, driver = driversEnded] failure in
      if let failure, !isStopped { fail(failure) }
      admission.busyNanoseconds &+= loop.nanoseconds - start
      if driver == driversEnded, withDriver({ $0.didReadOnView(ticket) }) == true {
        admission.startOfWork = start
        let waiter = readers.remove(ticket)
        long.isWanted ? waiter?.succeed() : waiter?.fail(.notExecuted(.busy))
      }
      if isStopped { noticeMachine() } else { scheduleFlush() }
    }
  }

  // MARK: - Backups

  func appliedBackups<Machine>(of machine: TypedMachineAdapter<Machine>) -> Result<BackupState, ReplicaError>
  {
    if let own = machine.ownBackups { return readStale(own.query, of: machine).map(own.state) }
    guard let running, replay == nil, !running.driver.isWithdrawn else {
      return .failure(.notExecuted(reasonNotRunning))
    }
    if !running.driver.isMachineBusy {
      running.backups = running.driver.ownApplier.backupState ?? BackupState()
    }
    return running.backups.map { .success($0) } ?? .failure(.notExecuted(.busy))
  }

  /// Accepts a linearizable read without a query, because no query exists that every machine knows.
  func whenCurrent(within milliseconds: UInt64?, then handler: @escaping (Result<Void, ReplicaError>) -> Void)
  {
    read(ReadBarrierWaiter(result: .success(()), handler: handler), within: milliseconds)
  }
}
