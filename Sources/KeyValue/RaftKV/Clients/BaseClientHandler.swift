import RaftCore
import RaftServer
import RaftTransport

/// The part of serving a client that all protocols share. It counts the client's memory, pauses reading,
/// limits the time for a request to arrive, proposes writes, and ends the connection.
///
/// `@unchecked Sendable`: confined to the node's loop, like the connection that it serves.
class BaseClientHandler: TimeoutExemptStreamHandler, TenantStreamHandler, ClientMemoryHolder,
  @unchecked Sendable
{
  let replica: KeyValueReplica
  let connection: StreamConnection
  let context: SharedClientState
  // Each request uses these parts. Reaching one through the context would count a reference each time.
  let statistics: ClientStatistics
  let limiter: MaxmemoryEnforcer
  let outage: LeaderOutageMonitor
  let access: ClientAuthenticator
  let admission: AdmissionGate
  /// The client's number at that gate.
  let admissionNumber: UInt64
  /// The maximum time for a request to arrive, in milliseconds.
  let timeout: UInt64
  let language: ClientProtocol
  let turn: RequestCoalescer
  private let readAhead: PrefetchState
  /// The reads that wait for the disk; nil if there are none.
  private var heldReads: DiskBoundReadQueue?
  private let memory: ClientMemory
  private let account: ClientMemory.Account
  private var timer: LoopTimer?
  private var timerDeadline: UInt64?
  private(set) var isReadingPaused = false
  private var hasOutputLimit = true
  /// The ticket with which its large request waits for memory, and the time for which that request has waited so far.
  final var inputTicket: UInt64?
  final var inputWaitTicks: UInt64 = 0
  /// The size of its input when reading was last allowed to go on. It needs no turn until more has arrived.
  final var admittedBytes = 0
  /// The time at which its latest write began, by the clock of ``admission``.
  final var writeStart = Ticks.zero
  /// Set while its write takes elements that must not get lost; see ``FollowedWrite``.
  final var reclaimer: FollowedWrite.Reclaimer?
  /// The time at which its input ended, in milliseconds.
  private(set) var inputEnd: UInt64?
  /// Whether its calls are in a shared group of writes.
  final var isSharingWrite = false
  /// The time at which reading was last resumed, in milliseconds.
  private(set) var readingSince: UInt64 = 0
  /// Whether the client has disconnected, or is no longer served.
  private(set) var isOver = false
  /// Whether a request has failed in a ``LeaderOutageMonitor``, so that the connection closes after its answer.
  var isDismissed = false
  /// The time at which the client connected, in milliseconds.
  let connectedAt: UInt64
  /// The number of commands since the last ``BusiestClients``.
  final var commandCount: UInt64 = 0
  /// The ticket of the latest read that the client didn't share with others. Only such a read can become long.
  final var latestRead: UInt64?
  private let activity: StatusPageHistory
  /// Why it isn't served without a login, as of an edition of ``access``; no edition is negative.
  final var accessVerdict: (edition: Int, refusal: AnonymousAccess.Refusal?) = (-1, nil)
  /// Whether the operator was told that its address isn't trusted.
  final var wasRefused = false
  /// The time since which its requests wait for their start, or 0 if none does, and the gate's busy time then, in nanoseconds.
  final var waitStart: (time: UInt64, busy: UInt64) = (0, 0)

  init(
    _ language: ClientProtocol, _ connection: StreamConnection, of replica: KeyValueReplica,
    in context: SharedClientState, timeout: UInt64
  ) {
    (self.language, self.connection, self.replica, self.context) = (language, connection, replica, context)
    (self.timeout, turn) = (timeout, context.turn(of: replica))
    (statistics, limiter, outage) = (context.statistics, context.limiter, context.outage)
    (access, admission, memory) = (context.access, replica.admission, context.memory)
    (admissionNumber, account) = (admission.newClient(), memory.open(from: connection.origin))
    readAhead = replica.readAhead
    (connectedAt, activity) = (connection.loop.milliseconds, replica.recentActivity)
    statistics.connect(language, to: replica)
    access.attach(to: replica)
    limiter.attach(to: replica)
    outage.attach(to: replica, dismissing: context.feed)
    account.holder = self
    connection.limitUnsentBytes(to: context.unsentBytesMax)
    // What a Unix socket has sent stays charged to the node until the client reads it, even after a reset. So such output must
    // wait in the node, which can shed it. The shares fall with each client, and 10,000 together take a quarter of the budget.
    if connection.listener?.kind == .unixSocket {
      connection.shrinkSendBuffer(to: context.budgetBytes / 64 / max(statistics.connected, 1))
    }
  }

  // MARK: - Overridden by each protocol

  /// The memory that the node holds for the client, in bytes.
  var heldBytes: Int { connection.pendingBytes }
  /// The part of that memory which is output.
  var replyBytes: Int { connection.pendingBytes }
  /// Whether all requests of the client are answered.
  var isIdle: Bool { true }
  /// Whether the client gets output that it hasn't requested one by one, such as messages or changes.
  var isListening: Bool { false }
  /// Whether the client may pause for any time, unless the node needs its memory.
  var mayPause: Bool { false }
  /// Whether an incomplete request has been arriving for longer than ``timeout``.
  var isRequestOverdue: Bool { false }
  /// Whether much of a request may still be on its way.
  var isSendingLargeRequest: Bool { account.bytes >= ClientBackpressure.largeBytes }
  /// The number of bytes that its incomplete request is known to lack; nil if there is no such request.
  var announcedBytes: Int? { nil }
  /// The namespace that it uses, or that its latest request has named; empty if there is none.
  var namespace: Bytes { [] }
  /// Whether it has many requests under way, each of which is a write of its own.
  var isPipelining: Bool { false }
  /// The client's user, and the name that the client has given itself.
  var names: (user: Bytes, client: Bytes) { ([], []) }
  /// Handles bytes from the client.
  func received(_ bytes: Bytes, on connection: StreamConnection) {}
  /// Handles the end of the client's input. The client may still read.
  func inputEnded(on connection: StreamConnection) {
    inputEnd = connection.loop.milliseconds
    forsakeRead()
  }
  /// Starts all operations that can start, and sends the answers that are ready.
  func pump() {}
  /// Handles the result of ``write(_:as:mayShare:at:)`` or ``read(_:as:mayShare:)``. It may have fewer replies than calls.
  ///
  /// - Parameters:
  ///   - start: The position of the client's first reply, if the group also had the calls of other clients.
  ///   - end: The time at which the group ended, in nanoseconds; by default, now.
  func answered(
    _ result: Result<KeyValueOutcome, ReplicaError>, sharedFrom start: Int? = nil, at end: UInt64? = nil
  ) {}
  /// Handles the result of a write that was proposed for a numbered request.
  func written(_ result: Result<KeyValueOutcome, ReplicaError>, for number: UInt64) {}
  /// Handles the deadline passed to ``settle(wantsReading:deadline:)``.
  func deadlinePassed() {}
  /// Releases everything held for the client, because it's no longer served.
  func forget() {}

  /// Returns the last message to a client that the node turns away.
  func text(of refusal: ClientRefusalReason) -> Bytes { [] }

  // MARK: - Shared by all protocols

  /// A client that may not use any namespace yet has no tenant, so it can't take the connections of one. Connections
  /// start in database 0, so that is the tenant 0.
  final var tenant: UInt64? {
    guard !namespace.isEmpty, mayPause else { return nil }
    return namespace == NumberedDatabases.first ? 0 : NamespaceWork.tenant(of: namespace)
  }

  /// Counts the client toward its namespace. If that returns false, all slots are taken, and the client must be turned away.
  final func claimSlot() -> Bool {
    let hasSlot = connection.claimSlot()
    if !hasSlot { statistics.rejectedConnections &+= 1 }
    return hasSlot
  }

  @inline(__always)
  final func beginWait(at now: UInt64) { waitStart = (now, admission.busyNanoseconds) }

  /// Counts the wait of the request whose answer has arrived.
  @inline(__always)
  final func endWait(in counts: NamespaceTraffic.Counts) {
    let (since, start) = (exchange(&waitStart.time, with: 0), admission.startOfWork)
    if since != 0, start > since {
      counts.add(wait: start &- since, busy: admission.busyNanoseconds &- waitStart.busy)
    }
  }

  final var isStalled: Bool { isRequestOverdue || connection.isOutputStalled }
  /// A listener must keep reading, because backpressure doesn't stop the writers that cause its output.
  final var mayLeaveRepliesUnread: Bool { mayPause && !isListening }
  final var awaitsOutput: Bool { !isIdle || isListening }

  /// Lets the kernel hold more output for a client that has become a listener. The node closes a listener that reads nothing,
  /// so a small buffer would let it pause for fewer messages.
  final func liftOutputLimit() {
    if exchange(&hasOutputLimit, with: false) { connection.limitUnsentBytes(to: nil) }
  }

  func drained(_ connection: StreamConnection) { pump() }

  func giveWay(on connection: StreamConnection) {
    statistics.rejectedConnections &+= 1
    end(telling: text(of: .tooManyClients), .maxClients)
  }

  func refusePlainText(on connection: StreamConnection) { end(telling: text(of: .plainText), .tls) }

  func letGo() { letGo(because: .memory) }

  final func letGo(because refusal: ClientRefusalReason) {
    countEviction()
    memory.writeOff(account)
    end(telling: text(of: refusal), .memory)
  }

  /// Closes the connection, and frees the output that the kernel holds for it. A reason would only wait behind that output.
  final func resetForMemory() {
    connection.reset(.memory)
    guard !isOver else { return }
    countEviction()
    stop()
    forget()
  }

  private func countEviction() {
    statistics.evictedClients &+= 1
    replica.raise(
      rejectionOf: "memory for clients",
      advice: "Reduce the size of requests, replies and pipelines, or spread the clients over more nodes.")
  }

  func closed(_ connection: StreamConnection, reason: String) {
    stop()
    statistics.disconnect(language)
    context.census.retire(self)
    forget()
    memory.close(account)
  }

  /// Whether the client would learn why its connection closes. That needs all of its requests to be answered.
  final var canReceiveReason: Bool { isIdle && connection.pendingBytes == 0 }

  /// Closes the connection at once, with the reason if the client can receive it.
  /// The client may take the text for the answer to a request that has not arrived yet, and for that request
  /// the text is true.
  func end(telling text: Bytes, _ reason: ClientDropReason) {
    guard !isOver else { return }
    if canReceiveReason {
      connection.noteDrop(reason)
      finish(text)
    } else {
      stop()
      connection.drop(reason)
    }
    forget()
  }

  /// Closes the connection once the client has received all output, which ends with `last`.
  func finish(_ last: Bytes = []) {
    if isDismissed { connection.noteDrop(.unavailable) }
    stop()
    connection.write(last)
    // Most clients read the reason only after they have sent the rest of a large request.
    let isSending = isSendingLargeRequest && replyBytes == 0
    isSending ? connection.closeAfterFlush(within: max(timeout, 2_000)) : connection.closeAfterFlush()
  }

  /// Returns whether the system has accepted all output. If not, stops reading, and ``pump()`` runs once it has.
  ///
  /// A connection that ends in order waits for this. Otherwise, a slow reader would have only two seconds for its last replies.
  final func awaitDrain() -> Bool {
    if connection.pendingBytes > 0 { settle(wantsReading: false, deadline: nil) }
    return connection.pendingBytes == 0
  }

  private func stop() {
    isOver = true
    timer?.cancel()
    forsakeRead()
    admission.withdrawRequests(of: admissionNumber)
  }

  private func forsakeRead() { if let ticket = latestRead.take() { replica.forsake(read: ticket) } }

  /// Updates the memory that the client uses. This may close the connection.
  func countMemory() {
    let former = account.bytes
    memory.note(heldBytes, for: account)
    if memory.bytes >= ClientBackpressure.largeBytes {
      memory.noteInBudget(account.bytes, after: former, of: self)
    }
    if connection.loop.movedBytes >= memory.nextSocketLook { memory.lookAtSockets(on: connection.loop) }
  }

  /// Pauses or resumes reading, and sets the timer.
  func settle(wantsReading: Bool, deadline: UInt64?) {
    let isLarge = account.bytes >= ClientBackpressure.largeBytes
    if !isLarge, inputTicket != nil || inputWaitTicks > 0 { endInputWait() }
    let wantsReading = wantsReading && (!isLarge || memory.admitsInput(of: self))
    if wantsReading == isReadingPaused {
      isReadingPaused.toggle()
      readingSince = connection.loop.milliseconds
      if isReadingPaused { connection.pauseReading() } else { connection.resumeReading() }
    }
    guard deadline != timerDeadline else { return }
    timer?.cancel()
    timerDeadline = deadline
    timer = deadline.map { deadline in
      connection.loop.schedule(at: deadline) { [weak self] in
        guard let self, !isOver else { return }
        timerDeadline = nil
        deadlinePassed()
      }
    }
  }

  /// Notes that its large request has ended, or needs no turn any more.
  final func endInputWait() {
    if let ticket = inputTicket.take() { admission.withdraw(ticket) }
    inputWaitTicks = 0
  }

  /// The beginning of its current request, as far as its deadline goes. The time in which the request was being read doesn't
  /// count, or a slow upload would be rejected at its first wait.
  final var requestStart: Ticks {
    let now = admission.clock.rawValue
    return Ticks(now - min(inputWaitTicks, now))
  }

  /// Returns the client as the admission controller knows it. Its tenant is a namespace.
  final func source(in namespace: Bytes) -> AdmissionClientID {
    AdmissionClientID(
      tenant: NamespaceWork.tenant(of: namespace), address: connection.origin, client: admissionNumber)
  }

  /// Gives the client's address to the logs, if the write whose outcome is arriving has made a notable change.
  final func claimOutcome() {
    if activity.awaitsAuthor { replica.attributeOutcome(to: connection.remoteAddress) }
  }

  /// Notes that a request for data has failed.
  final func noteFailure() { if outage.isOn { isDismissed = true } }

  /// Returns whether a request for data must fail at once.
  func dismissesRequest() -> Bool {
    noteFailure()
    return isDismissed
  }

  /// Runs a linearizable read.
  func read(_ query: KeyValueQuery, then handler: @escaping (Result<KeyValueAnswer, ReplicaError>) -> Void) {
    guard !dismissesRequest() else { return handler(.failure(.notExecuted(.noLeader))) }
    guard fetchesFirst else { return submit(query, then: handler) }
    fetch(for: query) { [self] in submit(query, then: handler) }
  }

  /// Whether a query must pass through ``fetch(for:then:)``.
  final var fetchesFirst: Bool { readAhead.isOn || heldReads != nil }

  /// Calls `start` once a query's records are in memory, and the client's earlier reads have started.
  @inline(never)
  final func fetch(for query: KeyValueQuery, then start: @escaping () -> Void) {
    let held = heldReads ?? DiskBoundReadQueue()
    heldReads = held
    let release = held.add { [self] in
      if heldReads?.isEmpty == true { heldReads = nil }
      start()
    }
    if !replica.fetch(RecordPrefetchPlan(query).records, then: release) { release() }
  }

  @inline(__always)
  private func submit(
    _ query: KeyValueQuery, then handler: @escaping (Result<KeyValueAnswer, ReplicaError>) -> Void
  ) {
    latestRead = replica.read(query, for: 1) { [self] result in
      if case .failure = result { noteFailure() }
      handler(result)
    }
  }

  /// Runs commands that only read. If `mayShare`, they may be in one group with those of other clients.
  final func read(_ calls: [KeyValueCall], as login: Login, mayShare: Bool) {
    guard !dismissesRequest() else { return answered(.failure(.notExecuted(.noLeader))) }
    // A Redis client has one group at a time, so no earlier read is held.
    guard readAhead.isOn else { return submit(reads: calls, as: login, mayShare: mayShare) }
    fetch(for: .run(calls)) { [self] in submit(reads: calls, as: login, mayShare: mayShare) }
  }

  @inline(__always)
  private func submit(reads calls: [KeyValueCall], as login: Login, mayShare: Bool) {
    guard mayShare, let bytes = RequestCoalescer.sharedBytes(of: calls) else {
      latestRead = replica.read(login.marking(.run(calls)), for: 1) { [self] in
        groupEnded($0.outcome, sharedFrom: nil)
      }
      return
    }
    turn.read(calls, bytes: bytes, as: login, for: self)
  }

  /// Handles the result of a group of ``RequestCoalescer``.
  final func groupEnded(
    _ result: Result<KeyValueOutcome, ReplicaError>, sharedFrom start: Int?, at end: UInt64? = nil
  ) {
    if exchange(&isSharingWrite, with: false), start == nil { claimOutcome() }
    if case .failure = result { noteFailure() }
    answered(result, sharedFrom: start, at: end)
  }
}
