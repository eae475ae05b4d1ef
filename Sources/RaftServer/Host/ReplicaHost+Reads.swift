import RaftCore
import RaftStore
import RaftSystem
import RaftTransport

// The callers of reads, and the threads for the driver's `ReadAction`s.

/// The threads that query frozen views.
struct LongReads {
  var idle: [EventLoop] = []
  /// The number at work. They may outlast the driver.
  var count = 0
}

extension ReplicaHost {
  /// Accepts a read. Returns its ticket, or nil if it has ended already.
  @discardableResult
  func read(
    _ query: Machine.Query, isLinearizable: Bool = true, followsChanges: Bool = false, clients: Int = 1,
    within milliseconds: UInt64?, then handler: @escaping ReadHandler
  ) -> UInt64? {
    loop.preconditionOnLoop()
    // While the log is being reapplied, the state is older than what the node has already shown to clients.
    guard let running, isLinearizable ? refusal == nil : replay == nil else {
      handler(.failure(.notExecuted((isLinearizable ? refusal : nil) ?? reasonNotRunning)))
      return nil
    }
    beginInput(running)
    let deadline = running.driver.core.requestDeadline(in: milliseconds)
    let ticket = running.driver.core.submitRead(
      deadline: deadline, isLinearizable: isLinearizable, isShared: clients > 1)
    let waiter: PendingRead = ReadWaiter<Machine>(query, handler)
    (waiter.begin, waiter.followsChanges) = (loop.nanoseconds, followsChanges)
    if isLinearizable { waiter.clients = clients }
    readers.add(waiter, under: ticket)
    return ticket
  }

  /// Reads what this node has applied, no matter how old it is, before it returns. If the machine is busy and the answer
  /// isn't in its summary, the whole loop waits.
  func readStale(_ query: Machine.Query) -> Result<Machine.Answer, ReplicaError> {
    loop.preconditionOnLoop()
    guard let running, replay == nil else { return .failure(.notExecuted(reasonNotRunning)) }
    guard !running.driver.isWithdrawn else { return .failure(.notExecuted(.notReady)) }
    let isLent = running.driver.isMachineBusy
    if isLent {
      if let answer = shortcuts?.recall(query) { return .success(answer) }
      loop.awaitWorkAside()
    }
    let answer = isLent ? running.job.read(query) : running.driver.ownApplier.read(query)
    let failure = isLent ? running.job.applier.failure : running.driver.ownApplier.failure
    return failure ?? running.driver.core.obstacle == nil
      ? .success(answer) : .failure(.notExecuted(.stopping))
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
  func carryOutReads(_ running: Running<Machine>, usesMachine: Bool) {
    let begin = loop.nanoseconds
    var now = begin
    while let action = running.driver.takeReadAction(after: usesMachine ? (now - begin) / 1_000_000 : .max) {
      switch action {
      case .answer(let ticket) where readers[ticket]?.whenCurrent != nil:
        endWait(ticket, in: running, at: now)
      case .answer(let ticket): answer(ticket, in: running, at: now)
      case .answerOnView(let ticket): answerOnView(ticket, in: running)
      case .fail(let ticket, let error): readers.remove(ticket)?.fail(error)
      }
      guard self.running === running else { return }
      now = loop.nanoseconds
    }
    // During a slow query, the stand-in may have received entries that it couldn't apply.
    if usesMachine, running.driver.hasReadActions || now - begin >= 1_000_000 { scheduleFlush() }
  }

  private func waiter(for ticket: UInt64) -> ReadWaiter<Machine> {
    guard let waiter = readers[ticket] else { preconditionFailure("the driver starts only pending reads") }
    return unsafeDowncast(waiter, to: ReadWaiter<Machine>.self)
  }

  private func answer(_ ticket: UInt64, in running: Running<Machine>, at now: UInt64) {
    let waiter = waiter(for: ticket)
    if waiter.clients > 0 {
      measurements.metrics.readDurations.record(now &- min(now, waiter.begin), times: UInt64(waiter.clients))
    }
    summarizeRarely(running, at: now / 1_000_000)
    let shortcuts = waiter.followsChanges ? nil : shortcuts
    var answer: Machine.Answer?
    running.driver.lend(forQuery: &running.job)
    useMachine {
      if let shortcuts {
        answer = running.job.applier.withMachine { shortcuts.readBriefly($0, waiter.query) }
      } else {
        answer = running.job.read(waiter.query)
      }
    }
    let isWanted = running.driver.takeBack(&running.job, hasAnswer: answer != nil)
    guard self.running === running else { return }
    summarize(running)
    guard isWanted, let answer else { return }
    _ = readers.remove(ticket)
    waiter.handler(.success(answer))
  }

  private func answerOnView(_ ticket: UInt64, in running: Running<Machine>) {
    let state = running.driver.applier.state
    let view = state?.view()
    // The replica is about to stop if there is no view.
    guard let shortcuts, state == nil || view != nil else {
      if running.driver.didReadOnView(ticket) { readers.remove(ticket)?.fail(.notExecuted(.stopping)) }
      return
    }
    let copy = shortcuts.detach(running.driver.applier.machine, in: view) { [budget = YieldBudget()] in
      budget.yield()
    }
    // The view is released before the loop learns of the end, because the store may then be closed.
    let frozen = Parcel((consume copy, view))
    let thread =
      longReads.idle.popLast()
      ?? EventLoop.inBackground(label: "raftnode.read", isAwaited: true, beside: loop)
    longReads.count += 1
    thread.async { [self, query = waiter(for: ticket).query, driver = driversEnded] in
      let result = frozen.open().map { (answer: $0.0.read(query), failure: $0.1?.failure) }
      loop.async { [self] in
        longReads.idle.append(thread)
        longReads.count -= 1
        if let failure = result?.failure, !isStopped { fail(failure) }
        if let result, driver == driversEnded { endReadOnView(ticket, with: result.answer) }
        if isStopped { noticeMachine() } else { scheduleFlush() }
      }
    }
  }

  private func endReadOnView(_ ticket: UInt64, with answer: Machine.Answer) {
    guard running?.driver.didReadOnView(ticket) == true, let waiter = readers.remove(ticket) else { return }
    unsafeDowncast(waiter, to: ReadWaiter<Machine>.self).handler(.success(answer))
  }
}
