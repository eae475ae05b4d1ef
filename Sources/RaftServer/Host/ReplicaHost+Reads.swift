import RaftCore
import RaftStore
import RaftTransport

// Reads, from their arrival to their answer.

/// The caller waiting for the end of a read. It is an object for the same reason as a ``WriteWaiter``.
final class ReadWaiter<Machine: StateMachine> {
  let query: Machine.Query
  let handler: ReplicaHost<Machine>.ReadHandler
  /// The time of its arrival, in nanoseconds.
  let begin: UInt64
  /// The caller's own timeout in milliseconds; nil for the default, which pauses while the node is the cause.
  var limit: UInt64?
  var isLinearizable = true
  /// Whether the handler needs the machine to be still in the state that answered.
  var followsChanges = false

  init(_ query: Machine.Query, begunAt begin: UInt64, _ handler: @escaping ReplicaHost<Machine>.ReadHandler) {
    (self.query, self.begin, self.handler) = (query, begin, handler)
  }
}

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
    loop.preconditionOnLoop()
    // While the log is being reapplied, the state is older than what the node has already shown to clients.
    guard let running, isLinearizable ? refusal == nil : replay == nil else {
      handler(.failure(.notExecuted((isLinearizable ? refusal : nil) ?? reasonNotRunning)))
      return nil
    }
    beginInput(running)
    let ticket =
      isLinearizable
      ? running.driver.submitRead(
        deadline: running.driver.deadline(in: milliseconds), pauses: milliseconds == nil)
      : running.driver.submitStaleRead()
    let waiter = ReadWaiter<Machine>(query, begunAt: loop.nanoseconds, handler)
    // The driver doesn't enforce shorter deadlines either.
    if let milliseconds { waiter.limit = max(milliseconds, deadlineCheckMilliseconds) }
    (waiter.isLinearizable, waiter.followsChanges) = (isLinearizable, followsChanges)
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

  /// Passes a result to the caller of a read, unless the read has ended already.
  func endRead(_ ticket: UInt64, with result: Result<Machine.Answer, ReplicaError>) {
    guard let waiter = readers.remove(ticket) else { return }
    unsafeDowncast(waiter, to: ReadWaiter<Machine>.self).handler(result)
  }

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
    guard let object = readers[ticket] else { return true }
    let waiter = unsafeDowncast(object, to: ReadWaiter<Machine>.self)
    let waited = now &- min(now, waiter.begin)
    if waiter.isLinearizable { measurements.metrics.readDurations.record(waited) }
    // The driver no longer watches the deadline of a read that only waits for other reads.
    guard waited / 1_000_000 <= waiter.limit ?? .max, !running.driver.isWithdrawn else {
      endRead(ticket, with: .failure(.notExecuted(running.driver.isWithdrawn ? .notReady : .deadline)))
      return self.running === running
    }
    var answer: Machine.Answer?
    running.driver.beginQuery()
    useMachine(from: now / 1_000_000) {
      if let shortcuts, !waiter.followsChanges {
        answer = shortcuts.readBriefly(applier.machine, waiter.query)
      } else {
        answer = applier.read(waiter.query)
      }
    }
    let isCurrent = running.driver.endUse()
    guard self.running === running else { return false }
    if applier.failure != nil || running.driver.core.obstacle != nil {
      endRead(ticket, with: .failure(.notExecuted(.stopping)))
    } else if let answer {
      endRead(ticket, with: .success(answer))
    } else {
      beginLongRead(ticket, waiter, in: running)
    }
    return isCurrent && self.running === running
  }

  /// Ends the reads that have waited too long for a busy machine, or for a frozen view.
  func expireReads() {
    let now = loop.milliseconds
    guard now >= nextReadCheck else { return }
    nextReadCheck = now + deadlineCheckMilliseconds
    let stalled = now - min(now, (machineBusySince ?? now) + UInt64(MachineUse.stallMilliseconds))
    let overdue = readers.tickets { object in
      let waiter = unsafeDowncast(object, to: ReadWaiter<Machine>.self)
      let waited = now - min(now, waiter.begin / 1_000_000)
      return waiter.limit.map { waited > $0 } ?? (min(waited, stalled) > options.requestMilliseconds)
    }
    for ticket in overdue { endRead(ticket, with: .failure(.notExecuted(.deadline))) }
  }

  private var deadlineCheckMilliseconds: UInt64 {
    UInt64(DriverCore.deadlineCheckTicks * options.tickMilliseconds)
  }

  // MARK: - Long reads

  /// Starts a read again on a frozen view of the current state, or lets it wait for a thread.
  private func beginLongRead(_ ticket: UInt64, _ waiter: ReadWaiter<Machine>, in running: Running<Machine>) {
    guard let shortcuts, longReads.count < LongReads.countMax else {
      let isFull = longReads.waiting.count >= LongReads.waitingMax
      return isFull ? endRead(ticket, with: .failure(.notExecuted(.busy))) : longReads.waiting.append(ticket)
    }
    // The replica is about to stop if there is no view.
    let state = running.driver.applier.state
    let view = state?.view()
    guard state == nil || view != nil else { return endRead(ticket, with: .failure(.notExecuted(.stopping))) }
    // The view is released before the loop learns of the end, because the store may then be closed.
    let frozen = Parcel((shortcuts.detach(running.driver.applier.machine, view), view))
    let thread = longReads.idle.popLast() ?? EventLoop.inBackground(label: "raftnode.read", isAwaited: true)
    longReads.count += 1
    thread.async { [self, query = waiter.query] in
      let result = frozen.open().map { (answer: $0.0.read(query), failure: $0.1?.failure) }
      loop.async { [self] in
        longReads.idle.append(thread)
        longReads.count -= 1
        if let failure = result?.failure, !isStopped { fail(failure) }
        if let result { endRead(ticket, with: .success(result.answer)) }
        if isStopped { noticeMachine() } else { scheduleFlush() }
      }
    }
  }

  /// Starts the reads that have waited for a thread. Call this while the machine isn't busy.
  private func resumeLongReads(_ running: Running<Machine>) {
    while !longReads.waiting.isEmpty, longReads.count < LongReads.countMax {
      let ticket = longReads.waiting.removeFirst()
      if running.driver.isWithdrawn { endRead(ticket, with: .failure(.notExecuted(.notReady))) }
      guard let waiter = readers[ticket] else { continue }
      beginLongRead(ticket, unsafeDowncast(waiter, to: ReadWaiter<Machine>.self), in: running)
    }
  }
}
