import RaftCore
import RaftStore
import RaftSystem
import RaftTransport

/// Holds the callers of reads, and carries out the driver's `ReadAction`s for them.
///
/// It is given the host itself, because every read passes here. `@unchecked Sendable`: confined to the replica's loop.
final class ReadRunner: @unchecked Sendable {
  /// The callers waiting for a read, by ticket.
  private var readers = RequestTicketTable<PendingRead>()
  private let longReads: BackgroundQueryRunner
  private let loop: EventLoop
  private let machineRunner: MachineRunner

  init(loop: EventLoop, machineRunner: MachineRunner, budget: MemoryBudget?) {
    (self.loop, self.machineRunner) = (loop, machineRunner)
    longReads = BackgroundQueryRunner(loop: loop, budget: budget)
  }

  var hasCallers: Bool { !readers.isEmpty }
  /// The number of queries at work on frozen views. They may outlast their callers.
  var longQueryCount: Int { longReads.count }

  func add(_ waiter: PendingRead, under ticket: UInt64) { readers.add(waiter, under: ticket) }

  /// Records that the client of a read has disconnected, unless the read has ended.
  func noteDisconnect(of ticket: UInt64) {
    if readers[ticket] != nil { longReads.noteDisconnect(of: ticket) }
  }

  /// Carries out the driver's actions for this turn. The replica may stop in the meantime.
  func carryOut(_ running: DriverBox, usesMachine: Bool, for host: ReplicaHost) {
    let begin = host.latestTime
    var now = begin
    while let action = running.driver.takeReadAction(after: usesMachine ? (now - begin) / 1_000_000 : .max) {
      switch action {
      case .answer(let ticket): answer(ticket, in: running, at: now, for: host)
      case .answerOnView(let ticket): answerOnView(ticket, in: running, for: host)
      case .fail(let ticket, let error): fail(ticket, error, for: host)
      }
      guard host.running === running else { return }
      host.readClock()
      now = host.latestTime
    }
    host.admission.busyNanoseconds &+= now - begin
    if running.driver.needsTick { proposeTick(running, for: host) }
    if now - begin >= 1_000_000 { host.prefetcher.noticeDiskSpeed(running) }
    // During a slow query, the stand-in may have received entries that it couldn't apply.
    if usesMachine, running.driver.hasReadActions || now - begin >= 1_000_000 { host.scheduleFlush() }
  }

  /// Ends a read, and stops its query if that runs on a view.
  @inline(never)
  func fail(_ ticket: UInt64, _ error: ReplicaError, for host: ReplicaHost) {
    longReads.abandon(ticket)
    host.admission.startOfWork = host.latestTime
    readers.remove(ticket)?.fail(error)
  }

  /// Ends the long reads of clients that have disconnected, but only if others wait for a view. Otherwise, a client
  /// that has closed only its sending side would lose the reply that it still expects.
  func displaceDisconnected(for host: ReplicaHost) {
    guard longReads.hasDisconnectedClients, let running = host.running else { return }
    let disconnected = longReads.disconnectedReads { readers[$0] != nil }
    for ticket in running.driver.readsBlockingViews(among: disconnected)
    where waiter(for: ticket).begin + 1_000_000_000 <= loop.nanoseconds {
      host.cancel(ticket)
    }
  }

  private func waiter(for ticket: UInt64) -> PendingRead {
    guard let waiter = readers[ticket] else { preconditionFailure("the driver starts only pending reads") }
    return waiter
  }

  private func answer(_ ticket: UInt64, in running: DriverBox, at now: UInt64, for host: ReplicaHost) {
    let waiter = waiter(for: ticket)
    machineRunner.summarizeRarely(running, at: now / 1_000_000, for: host)
    var moment = running.driver.readMoment()
    (moment.mayAwaitTick, moment.isMemoryTight) = (waiter.mayAwaitTick, host.memory.isTight)
    var attempt = BoundedReadResult.tooLong
    running.driver.lend(forQuery: &running.job)
    machineRunner.use { attempt = waiter.run(on: &running.job.applier, at: moment) }
    if case .needsTick = attempt {
      waiter.mayAwaitTick = false
      running.driver.postponeQueryUntilTick()
    } else if waiter.clients > 0 {
      host.measurements.metrics.readDurations.record(
        now &- min(now, waiter.begin), times: UInt64(waiter.clients))
    }
    let hasAnswer = if case .answered = attempt { true } else { false }
    let isWanted = running.driver.takeBack(
      &running.job, hasAnswer: hasAnswer, tenant: hasAnswer ? 0 : waiter.tenant)
    guard host.running === running else { return }
    machineRunner.summarize(running, for: host)
    host.admission.startOfWork = now
    if isWanted { readers.remove(ticket)?.succeed() }
  }

  /// Proposes one tick for all reads that need one, unless a tick is under way.
  @inline(never)
  private func proposeTick(_ running: DriverBox, for host: ReplicaHost) {
    guard let tick = host.machine.tick, let ticket = running.driver.submitTick(tick) else { return }
    host.scheduleFlush()
    host.whenEnded(ticket) { [weak host, driver = host.driversEnded] result in
      guard let host, driver == host.driversEnded, let running = host.running else { return }
      let failure: ReplicaError.Reason? = if case .failure(let error) = result { error.reason } else { nil }
      running.driver.didEndTick(failure: failure)
      host.scheduleFlush()
      host.reads.proposeTick(running, for: host)
    }
  }

  private func answerOnView(_ ticket: UInt64, in running: DriverBox, for host: ReplicaHost) {
    let state = running.driver.freeApplier.state
    let view = state?.view()
    let start = host.latestTime
    let waited = Int((start - min(start, waiter(for: ticket).begin)) / 1_000_000)
    let long = BackgroundQueryHandle(millisecondsLeft: host.options.longReadMilliseconds - waited) {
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
    longReads.start(frozen, as: long, ticket: ticket) { [self, driver = host.driversEnded] failure in
      if let failure, !host.isStopped { host.fail(failure) }
      host.admission.busyNanoseconds &+= loop.nanoseconds - start
      if driver == host.driversEnded, host.withDriver({ $0.didReadOnView(ticket) }) == true {
        host.admission.startOfWork = start
        let waiter = readers.remove(ticket)
        long.isWanted ? waiter?.succeed() : waiter?.fail(.notExecuted(.busy))
      }
      if host.isStopped { machineRunner.noticeFree() } else { host.scheduleFlush() }
    }
  }
}
