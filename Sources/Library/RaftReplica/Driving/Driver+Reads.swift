import RaftCore
import RaftTransport

// Reads, from their arrival to their end. A linearizable one waits in `LinearizableReadBatches` until the state is recent enough.
// Every read then waits in `ReadyReadQueue` for its turn on the state machine.

extension DriverCore {
  /// Accepts a read, and returns its ticket. Either its answer or one ``ReadAction/fail(_:_:)`` will follow.
  mutating func submitRead(
    deadline: Deadline, isLinearizable: Bool = true, isShared: Bool = false
  ) -> UInt64 {
    let read = WaitingRead(ticket: takeTicket(), arrival: now.ticks, deadline: deadline, isShared: isShared)
    if !isLinearizable {
      readQueue.add(read)
    } else if isWithdrawn || isStuck || !admission.accepts(besides: requestCount) {
      readQueue.fail(read.ticket, isWithdrawn || isStuck ? .notReady : .busy)
    } else if isCurrentAlone {
      reads.currentAsOf = now.ticks
      readQueue.add(read)
    } else {
      reads.add(read)
    }
    return read.ticket
  }

  /// Whether this node is the only voter, so that no other can lead, and has applied all that is committed.
  ///
  /// Counter-example to ignoring what isn't applied yet: a learner applies a write first, and acknowledges it.
  private var isCurrentAlone: Bool {
    mutating get {
      guard node.isLeader, lastApplied.index == node.commitIndex, lastApplied.term == node.term else {
        return false
      }
      return node.configuration.hasSoleLeader(id)
    }
  }

  /// Whether there is a reachable leader that can provide a read index.
  var canAskForReads: Bool {
    guard let leader = node.leader else { return false }
    return leader == id || links.isUp(leader, .consensus)
  }

  /// Requests a read index for the gathered reads, if there is a reachable leader.
  mutating func askForReads() {
    guard reads.count > 0, canAskForReads else { return }
    while let read = reads.ask(now: now.ticks) { node.readIndex(read, into: &outputs) }
  }

  /// Fails the reads that have waited too long for the machine or for a view. The default timeout runs only while the
  /// machine has stalled, because the node is at work for its clients until then. But no read waits over a minute
  /// longer for a view. Otherwise, the last of thirty long reads from a slow disk would wait for many minutes.
  mutating func expireQueuedReads() {
    let now = now.ticks
    let stall = machine.busySince.map {
      $0 + StateMachineActivity.stallMilliseconds / options.tickMilliseconds
    }
    let timeout = options.timeoutMilliseconds / options.tickMilliseconds
    let queuedMax = options.longReadMilliseconds / options.tickMilliseconds
    readQueue.fail(with: .deadline) { read in
      guard read.deadline.pauses, let stall else { return read.isLate(at: now) }
      return now > max(stall, read.arrival) + timeout
    }
    readQueue.failAwaitingView { $0.deadline.pauses && now > $0.arrival + queuedMax }
  }

  /// Returns the inputs of a query that starts now.
  mutating func readMoment() -> ReadContext {
    ReadContext(time: time.proposalTime, seed: reads.nextSeed())
  }

  /// Makes the read whose query has just run wait for a tick. Call this before ``Driver/takeBack(_:hasAnswer:)``.
  mutating func postponeQueryUntilTick() {
    if let read = readQueue.takeQuerying() { reads.awaitTick(read) }
  }

  /// Proposes a tick for the reads that need one, and returns its ticket; nil if none is needed, or one is under way.
  ///
  /// The limits on pending writes don't apply. Otherwise, a backlog of writes would make reads fail.
  mutating func submitTick(_ command: Bytes) -> UInt64? {
    guard reads.beginTick() else { return nil }
    let ticket = takeTicket()
    let deadline = requestDeadline(in: nil)
    _ = writes.add(
      .command, .none, ticket: ticket, deadline: deadline,
      bytesMax: max(options.commandBytesMax, command.count),
      isReadable: { _ in true }, { $0.writeRaw(command) })
    return ticket
  }

  /// Handles the end of that tick.
  mutating func didEndTick(failure: ReplicaError.Reason?) {
    for read in reads.endTick() {
      switch failure {
      case nil: readQueue.add(read)
      // The read has a deadline of its own, and the next tick may succeed.
      case .deadline?, .noLeader?, .snapshot?: reads.awaitTick(read)
      case let reason?: readQueue.fail(read.ticket, reason)
      }
    }
  }

  var hasReadActions: Bool {
    mutating get { readQueue.hasFailures || readQueue.canStart && !machine.isBusy && isLevelServed }
  }

  /// Counter-example to starting reads until none is left: 24 clients each ask for 30 MB. For seconds, the node
  /// acknowledges no write.
  mutating func takeReadAction(after milliseconds: UInt64) -> ReadAction? {
    if let failure = readQueue.takeFailure() { return failure }
    guard !machine.isBusy, isLevelServed, milliseconds < StateMachineActivity.sliceMilliseconds else {
      return nil
    }
    return readQueue.start(at: now.ticks, isWithdrawn: isWithdrawn)
  }
}

extension Driver {
  /// Accepts a linearizable read, and returns its ticket.
  ///
  /// - Parameter isShared: Whether several clients wait for it. It then fails instead of moving to a view.
  package mutating func submitRead(deadline: Ticks, isShared: Bool = false) -> UInt64 {
    core.submitRead(deadline: Deadline(ticks: deadline), isShared: isShared)
  }

  /// Whether a turn with time for reads would get an action.
  package var hasReadActions: Bool { mutating get { core.hasReadActions } }

  /// Returns the next action, which the shell carries out before it asks again.
  ///
  /// - Parameter milliseconds: The time that reads have taken in this turn. With `.max`, only failures are returned.
  package mutating func takeReadAction(after milliseconds: UInt64 = 0) -> ReadAction? {
    core.takeReadAction(after: milliseconds)
  }

  /// Moves the applier into a job for a ``ReadAction/answer(_:)``, so that the driver can go on while the query runs.
  package mutating func lend(forQuery job: inout ApplyJob) {
    swap(&freeApplier, &job.applier)
    core.machine.busySince = core.now.ticks
  }

  /// Takes the applier back after a query. Returns whether the caller gets the answer. If not, the read has ended
  /// already, or a further action follows.
  ///
  /// - Parameter hasAnswer: False if the query exceeded the small budget.
  /// - Parameter tenant: The tenant whose turn the read then takes.
  package mutating func takeBack(_ job: inout ApplyJob, hasAnswer: Bool, tenant: UInt64 = 0) -> Bool {
    swap(&ownApplier, &job.applier)
    let isSound = ownApplier.failure == nil && core.obstacle == nil
    endUse()
    return core.readQueue.endQuery(hasAnswer: hasAnswer, isSound: isSound, tenant: tenant)
  }

  /// Handles the end of a ``ReadAction/answerOnView(_:)``. Returns whether the caller still waits for the answer.
  package mutating func didReadOnView(_ ticket: UInt64) -> Bool {
    core.readQueue.endView(of: ticket, at: core.now.ticks)
  }
}
