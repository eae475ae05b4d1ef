import RaftCore
import RaftStateMachine

// The seam between the driver and its ``AdmissionController``: samples, deadlines, and the completion of rejected requests.

extension DriverCore {
  var writeBufferBytes: Int { mutating get { disk.recentBytes + disk.sealedBytes } }

  /// Passes the current load to the controller.
  ///
  /// - Parameter server: The server's part of it; nil if the last sample stands.
  mutating func sampleLoad(_ server: DataMemoryPressure? = nil) {
    var load = NodeLoadSample()
    (load.writeCount, load.writeBytes) = (writes.count, writes.bytes)
    (load.isSendingLargeWrite, load.largeWriteBytes) = (largeWrites.isSending, largeWrites.bytes)
    load.isFlushBehind =
      disk.isFlushing && disk.slowFlushTicks > 0 && writeBufferBytes / 2 >= options.stateBytes
    load.delayTicks = commitDelayTicks
    load.server = server ?? admission.conditions.server
    admission.update(load, at: now.ticks)
  }

  // MARK: - One deadline

  /// The time for ``RequestClientAndStartTime/start``.
  var requestClock: Ticks { mutating get { Ticks(now.ticks.rawValue &- UInt64(machine.allPausedTicks)) } }

  private var timeoutTicks: Int { mutating get { Int(deadline(in: nil).rawValue - now.ticks.rawValue) } }

  /// The end of the request timeout, which is kept for committing: a fifth, or up to three for two slow flushes. Otherwise, each
  /// write in a long queue would be admitted just before its deadline, and end as unknown instead of being rejected.
  private var commitTicks: Int {
    mutating get {
      let fifth = timeoutTicks / 5
      return min(max(fifth, 2 * disk.slowFlushTicks), 3 * fifth)
    }
  }

  /// Returns the time at which a client's request stops waiting. A large one has a second more for each MiB.
  ///
  /// That time doesn't pause. A busy state machine is the usual cause of a queue, so its requests would never give up.
  private mutating func endOfWaiting(for bytes: Int, since start: Ticks) -> Ticks {
    start
      + (machine.allPausedTicks + timeoutTicks - commitTicks + admission.limits.ticks((bytes >> 20) * 1_000))
  }

  /// Returns the deadline of a client's write that has been admitted.
  mutating func requestDeadline(since start: Ticks) -> Deadline {
    let end = endOfWaiting(for: 0, since: start)
    return Deadline(ticks: max(end, now.ticks) + max(commitTicks, 1), pauses: true)
  }

  // MARK: - The requests of a server

  /// Returns nil if the request is admitted. Otherwise, its ticket is admitted later, or completed with an error.
  mutating func requestTurn(for request: AdmissionRequest, on terms: RequestClientAndStartTime) -> UInt64? {
    let (ticket, end) = (takeTicket(), endOfWaiting(for: request.bytes, since: terms.start))
    let deadline = Deadline(ticks: end, pauses: request.isDeadlinePausing)
    switch admission.submit(request, from: terms.source, ticket: ticket, deadline: deadline) {
    case .admit: return nil
    case .wait: break
    case .reject(let error, let reason): reject(ticket, as: error, after: reason)
    }
    return ticket
  }

  mutating func expireWaitingRequests() {
    guard admission.hasWaiters else { return }
    sampleLoad()
    for (ticket, reason) in admission.expire() { reject(ticket, as: reasonOfExpiry, after: reason) }
  }

  /// Completes the waiting requests of a connection, or of all.
  mutating func withdrawWaitingRequests(of client: UInt64?, as error: ReplicaError.Reason) {
    for ticket in admission.tickets(of: client) {
      admission.withdraw(ticket)
      reject(ticket, as: error, after: nil)
    }
  }

  /// Completes a request that the controller no longer holds.
  mutating func reject(_ ticket: UInt64, as error: ReplicaError.Reason, after wait: AdmissionWaitReason?) {
    largeWrites.drop(ticket)
    endings.append((ticket, .notExecuted(error)))
    if error == .deadline { expiredWaits[ticket] = wait }
  }

  // MARK: - Large writes

  /// A program's default deadline moves while any large write makes progress. That of a client ends its wait in any case,
  /// because the client can be told to try again.
  mutating func requestTurn(for write: LargeWriteSplitter.Write, on terms: RequestClientAndStartTime?) {
    var deadline = write.deadline
    if let terms { deadline = Deadline(ticks: endOfWaiting(for: write.pieces.bytes, since: terms.start)) }
    sampleLoad()
    let request = AdmissionRequest(.largeWrite, bytes: write.pieces.bytes)
    let verdict = admission.submit(
      request, from: terms?.source ?? .program, ticket: write.ticket, deadline: deadline)
    if case .reject(let error, let reason) = verdict { return reject(write.ticket, as: error, after: reason) }
    largeWrites.add(write)
    if verdict == .admit { begin(write.ticket, waitingUntil: deadline) }
  }

  private mutating func begin(_ ticket: UInt64, waitingUntil deadline: Deadline) {
    largeWrites.begin(ticket, until: deadline.pauses ? deadline.ticks : deadline.ticks + commitTicks)
  }

  /// Begins the next large write if its turn has come, and adds the parts that may go now.
  mutating func feedLargeWrite() {
    largeWrites.tidy(&writes)
    sampleLoad()
    if let next = admission.admitNext(of: [.largeWrite]) { begin(next.ticket, waitingUntil: next.deadline) }
    guard largeWrites.needsParts else { return admission.endPause() }
    if admission.admitsParts(isMajorityLagging: isMajorityLagging()) { largeWrites.feed(&writes) }
  }

  /// Notes the progress of all nodes' large commands. Waiting for another node's doesn't count toward a deadline.
  mutating func note(_ chains: PartialLargeCommandSizes) {
    if chains.bytesAhead > exchange(&machine.chains, with: chains).bytesAhead { renewLargeDeadlines() }
    sampleLoad()
    admission.note(chains)
  }

  mutating func renewLargeDeadlines() {
    let renewed = deadline(in: nil)
    largeWrites.didProgress(until: renewed)
    admission.renewLargeDeadlines(until: renewed)
  }
}

// MARK: - For the host

extension Driver {
  var requestClock: Ticks { mutating get { core.requestClock } }
  var waitFigures: [AdmissionWaitTotals] { mutating get { core.admission.figures } }
  /// Whether no request waits for its turn, and none holds one.
  var isAdmissionIdle: Bool { mutating get { !core.admission.hasWaiters && !core.admission.hasGrants } }

  var largeWriteProgress: LargeWriteProgress? {
    mutating get { core.largeWrites.progress(partsInFlight: core.writes.partCount) }
  }

  /// Returns whether a small write may skip ``requestTurn(for:on:under:)``.
  @inline(__always)
  mutating func admitsSmallWrite(of client: UInt64) -> Bool {
    core.admission.admitsSmallWrite(of: client, besides: core.writes.count, writeBytes: core.writes.bytes)
  }

  mutating func admits(_ kind: AdmissionRequest.Kind, of client: UInt64, under server: DataMemoryPressure)
    -> Bool
  {
    core.sampleLoad(server)
    return core.admission.admits(kind, of: client)
  }

  mutating func requestTurn(
    for request: AdmissionRequest, on terms: RequestClientAndStartTime, under server: DataMemoryPressure
  )
    -> UInt64?
  {
    core.sampleLoad(server)
    return core.requestTurn(for: request, on: terms)
  }

  /// Admits the next request of a server that may go now, and returns its ticket.
  mutating func admitNext(under server: DataMemoryPressure) -> UInt64? {
    core.sampleLoad(server)
    return core.admission.admitNext(of: [.smallWrite, .mediumWrite, .retry, .trial, .largeInput])?.ticket
  }

  mutating func release(_ request: AdmissionRequest) { core.admission.release(request) }

  mutating func setCommitDelay(ticks: Int) { core.commitDelayTicks = ticks }

  /// Charges the work of the latest job. All of it counts toward the node of its last write, because a slow command ends its job.
  mutating func charge(_ charges: [TenantCharge]) {
    core.admission.charge(charges, isOwn: core.machine.hasEndedWithOwn)
  }

  /// Makes heavy writes wait for another member, or ends that. Returns whether any may go now.
  mutating func holdWork(_ isHeld: Bool) -> Bool {
    exchange(&core.admission.holdsWork, with: isHeld) && !isHeld && core.admission.hasWaiters
  }

  /// Removes a waiting request without a completion.
  mutating func withdraw(_ ticket: UInt64) { core.admission.withdraw(ticket) }

  var hasWaitingRequests: Bool { mutating get { core.admission.hasWaiters } }

  mutating func withdrawWaitingRequests(of client: UInt64) {
    core.withdrawWaitingRequests(of: client, as: .stopping)
  }
}
