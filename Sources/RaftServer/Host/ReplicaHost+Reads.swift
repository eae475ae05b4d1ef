import RaftCore
import RaftStore
import RaftSystem
import RaftTransport

// Reads, from their arrival to their answer.

/// The reads that exceeded the budget of ``MachineShortcuts``, and run on frozen views beside the writes.
struct LongReads {
  /// The maximum number at a time. Each view keeps old data from being freed.
  static let countMax = 2
  /// The maximum number that wait. Clients that give up and try again leave theirs behind.
  static let waitingMax = 1_024

  /// The threads that have nothing to do.
  var idle: [EventLoop] = []
  var count = 0
  /// The tickets of those that wait for a thread, in order.
  var waiting: [UInt64] = []
}

extension ReplicaHost {
  /// Accepts a read. Returns its ticket, or nil if it has ended already.
  @discardableResult
  func read(
    _ query: Machine.Query, isLinearizable: Bool = true, followsChanges: Bool = false,
    within milliseconds: UInt64?,
    then handler: @escaping ReadHandler
  ) -> UInt64? {
    let waiter = ReadWaiter<Machine>(query, followsChanges: followsChanges, handler)
    waiter.isLinearizable = isLinearizable
    return add(waiter, within: milliseconds)
  }

  /// Accepts a read of any kind. Returns its ticket, or nil if it has ended already.
  @discardableResult
  func add(_ waiter: PendingRead, within milliseconds: UInt64?) -> UInt64? {
    loop.preconditionOnLoop()
    let isLinearizable = waiter.isLinearizable
    // While the log is being reapplied, the state is older than what the node has already shown to clients.
    guard let running, isLinearizable ? refusal == nil : replay == nil else {
      waiter.fail(.notExecuted((isLinearizable ? refusal : nil) ?? reasonNotRunning))
      return nil
    }
    beginInput(running)
    let ticket =
      isLinearizable
      ? running.driver.submitRead(
        deadline: running.driver.deadline(in: milliseconds), pauses: milliseconds == nil)
      : running.driver.submitStaleRead()
    waiter.begin = loop.nanoseconds
    // The driver doesn't enforce shorter deadlines either.
    if let milliseconds { waiter.limit = max(milliseconds, deadlineCheckMilliseconds) }
    readers.add(waiter, under: ticket)
    return ticket
  }

  /// Reads what this node has applied, no matter how old it is, before it returns.
  func readStale(_ query: Machine.Query) -> Result<Machine.Answer, ReplicaError> {
    loop.preconditionOnLoop()
    guard let running, replay == nil else { return .failure(.notExecuted(reasonNotRunning)) }
    guard !running.driver.isWithdrawn else { return .failure(.notExecuted(.notReady)) }
    return readAtOnce(query, in: running)
  }

  /// Passes an answer to the caller of a query, unless the read has ended already.
  private func endRead(_ ticket: UInt64, with answer: Machine.Answer) {
    guard let waiter = readers.remove(ticket) else { return }
    unsafeDowncast(waiter, to: ReadWaiter<Machine>.self).handler(.success(answer))
  }

  /// Passes an error to the caller of a read, unless the read has ended already.
  func failRead(_ ticket: UInt64, _ error: ReplicaError) { readers.remove(ticket)?.fail(error) }

  /// Answers reads until others need their turn. Counter-example to answering all at once: 24 clients each ask
  /// for 30 MB. For seconds, the node acknowledges no write. The replica may stop in the meantime.
  func answerReads(_ running: Running<Machine>) {
    resumeLongReads(running)
    var tickets = running.driver.takeAnswerable()[...]
    guard !tickets.isEmpty else { return }
    summarize(running)
    // The queries use a copy, because the stand-in may change the driver while one runs.
    let applier = running.driver.applier
    var now = loop.nanoseconds
    let end = now + Self.applyMilliseconds * 1_000_000
    var isCurrent = true
    repeat {
      isCurrent = answer(tickets.removeFirst(), from: applier, in: running, at: now)
      now = loop.nanoseconds
    } while !tickets.isEmpty && now < end && isCurrent
    guard self.running === running, !tickets.isEmpty || !isCurrent else { return }
    running.driver.postpone(answerable: tickets)
    scheduleFlush()
  }

  /// Answers one read. Returns whether the applier is still the replica's.
  private func answer(
    _ ticket: UInt64, from applier: Applier<Machine>, in running: Running<Machine>, at now: UInt64
  ) -> Bool {
    guard let waiter = readers[ticket] else { return true }
    let waited = now &- min(now, waiter.begin)
    if waiter.isLinearizable {
      measurements.metrics.readDurations.record(waited, times: UInt64(waiter.clients))
    }
    // The driver no longer watches the deadline of a read that only waits for other reads.
    guard waited / 1_000_000 <= waiter.limit ?? .max, !running.driver.isWithdrawn else {
      failRead(ticket, .notExecuted(running.driver.isWithdrawn ? .notReady : .deadline))
      return self.running === running
    }
    guard waiter.isVisit else {
      let waiter = unsafeDowncast(waiter, to: ReadWaiter<Machine>.self)
      return answer(ticket, waiter, from: applier, in: running, at: now)
    }
    let visitor = unsafeDowncast(waiter, to: VisitWaiter<Machine>.self)
    let (isCurrent, isSound) = query(ticket, applier, in: running, at: now) { visitor.visit(applier.machine) }
    if isSound, case .some = readers.remove(ticket) { visitor.handler(nil) }
    return isCurrent && self.running === running
  }

  private func answer(
    _ ticket: UInt64, _ waiter: ReadWaiter<Machine>, from applier: Applier<Machine>,
    in running: Running<Machine>, at now: UInt64
  ) -> Bool {
    var answer: Machine.Answer?
    let (isCurrent, isSound) = query(ticket, applier, in: running, at: now) {
      if let shortcuts, !waiter.followsChanges {
        answer = shortcuts.readBriefly(applier.machine, waiter.query)
      } else {
        answer = applier.read(waiter.query)
      }
    }
    if isSound {
      if let answer { endRead(ticket, with: answer) } else { beginLongRead(ticket, waiter, in: running) }
    }
    return isCurrent && self.running === running
  }

  /// Runs the work of a read. Returns whether the applier is still the replica's, and whether the result can be
  /// trusted. If it can't, the read has ended.
  @inline(__always)
  private func query(
    _ ticket: UInt64, _ applier: Applier<Machine>, in running: Running<Machine>, at now: UInt64,
    _ work: () -> Void
  ) -> (isCurrent: Bool, isSound: Bool) {
    running.driver.beginQuery()
    useMachine(from: now / 1_000_000, work)
    let isCurrent = running.driver.endUse()
    guard self.running === running else { return (false, false) }
    let isSound = applier.failure == nil && running.driver.core.obstacle == nil
    if !isSound { failRead(ticket, .notExecuted(.stopping)) }
    return (isCurrent, isSound)
  }

  /// Ends the reads that have waited too long for a busy machine, or for a frozen view.
  func expireReads() {
    let now = loop.milliseconds
    guard now >= nextReadCheck else { return }
    nextReadCheck = now + deadlineCheckMilliseconds
    let stalled = now - min(now, (machineBusySince ?? now) + UInt64(MachineUse.stallMilliseconds))
    let overdue = readers.tickets { waiter in
      let waited = now - min(now, waiter.begin / 1_000_000)
      return waiter.limit.map { waited > $0 } ?? (min(waited, stalled) > options.requestMilliseconds)
    }
    for ticket in overdue { failRead(ticket, .notExecuted(.deadline)) }
  }

  private var deadlineCheckMilliseconds: UInt64 {
    UInt64(DriverCore.deadlineCheckTicks * options.tickMilliseconds)
  }

  // MARK: - Long reads

  /// Starts a read again on a frozen view of the current state, or lets it wait for a thread.
  private func beginLongRead(_ ticket: UInt64, _ waiter: ReadWaiter<Machine>, in running: Running<Machine>) {
    guard let shortcuts, longReads.count < LongReads.countMax else {
      let isFull = longReads.waiting.count >= LongReads.waitingMax
      return isFull ? failRead(ticket, .notExecuted(.busy)) : longReads.waiting.append(ticket)
    }
    // The replica is about to stop if there is no view.
    let state = running.driver.applier.state
    let view = state?.view()
    guard state == nil || view != nil else { return failRead(ticket, .notExecuted(.stopping)) }
    let pause: MachineShortcuts<Machine>.Pause = { [courtesy = Courtesy()] in courtesy.giveWay() }
    // The view is released before the loop learns of the end, because the store may then be closed.
    let frozen = Parcel((shortcuts.detach(running.driver.applier.machine, view, pause), view))
    let thread = longReads.idle.popLast() ?? EventLoop.inBackground(label: "raftnode.read", isAwaited: true)
    longReads.count += 1
    thread.async { [self, query = waiter.query] in
      let result = frozen.open().map { (answer: $0.0.read(query), failure: $0.1?.failure) }
      loop.async { [self] in
        longReads.idle.append(thread)
        longReads.count -= 1
        if let failure = result?.failure, !isStopped { fail(failure) }
        if let result { endRead(ticket, with: result.answer) }
        if isStopped { noticeMachine() } else { scheduleFlush() }
      }
    }
  }

  /// Starts the reads that have waited for a thread. Call this while the machine isn't busy.
  private func resumeLongReads(_ running: Running<Machine>) {
    while !longReads.waiting.isEmpty, longReads.count < LongReads.countMax {
      let ticket = longReads.waiting.removeFirst()
      if running.driver.isWithdrawn { failRead(ticket, .notExecuted(.notReady)) }
      guard let waiter = readers[ticket] else { continue }
      beginLongRead(ticket, unsafeDowncast(waiter, to: ReadWaiter<Machine>.self), in: running)
    }
  }
}
