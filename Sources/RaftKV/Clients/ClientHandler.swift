import RaftCore
import RaftServer
import RaftTransport

/// The part of serving a client that all protocols share. It counts the client's memory, pauses reading,
/// limits the time for a request to arrive, queues writes, and ends the connection.
///
/// `@unchecked Sendable`: confined to the node's loop, like the connection that it serves.
class ClientHandler: ClientStreamHandler, MemoryHolder, @unchecked Sendable {
  let replica: KeyValueReplica
  let connection: StreamConnection
  let context: ClientContext
  // Each request uses these parts. Reaching one through the context would count a reference each time.
  let statistics: ClientStatistics
  let limiter: DataLimiter
  let outage: Outage
  let access: AccessControl
  private let writes: WriteQuota
  /// The maximum time for a request to arrive, and for a write to wait for its turn, in milliseconds.
  let timeout: UInt64
  private let language: ClientProtocol
  private let turn: TurnRequests
  private let readAhead: ReadAhead
  /// The reads that wait for the disk; nil if there are none.
  private var heldReads: HeldReads?
  private let quota: WriteQuota.Origin
  /// The part of that quota which the client's calls in a shared group take, in bytes.
  private var sharedBytes: Int?
  private let memory: ClientMemory
  private let account: ClientMemory.Account
  private var timer: LoopTimer?
  private var timerDeadline: UInt64?
  private(set) var isReadingPaused = false
  /// Whether its large request waits for a turn in ``ClientBackpressure``.
  final var awaitsMemory = false
  /// The time at which reading was last resumed, in milliseconds.
  private(set) var readingSince: UInt64 = 0
  /// Whether the client has disconnected, or is no longer served.
  private(set) var isOver = false
  /// Whether a request has failed in an ``Outage``, so that the connection closes after its answer.
  var isDismissed = false
  /// The time at which the client connected, in milliseconds.
  let connectedAt: UInt64
  /// The number of commands since the last ``ClientCensus``.
  final var commandCount: UInt64 = 0
  /// The ticket of the latest read that the client didn't share with others. Only such a read can become long.
  final var latestRead: UInt64?
  private let activity: RecentActivity

  init(
    _ language: ClientProtocol, _ connection: StreamConnection, of replica: KeyValueReplica,
    in context: ClientContext, timeout: UInt64
  ) {
    (self.language, self.connection, self.replica, self.context) = (language, connection, replica, context)
    (self.timeout, turn) = (timeout, context.turn(of: replica))
    (statistics, limiter, outage) = (context.statistics, context.limiter, context.outage)
    (access, writes, memory) = (context.access, context.writes, context.memory)
    (quota, account) = (writes.join(connection.origin), memory.open(from: connection.origin))
    readAhead = replica.readAhead
    (connectedAt, activity) = (connection.loop.milliseconds, replica.recentActivity)
    statistics.connect(language, to: replica)
    access.attach(to: replica)
    limiter.attach(to: replica)
    outage.attach(to: replica, dismissing: context.feed)
    account.holder = self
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
  /// The client's user, and the name that the client has given itself.
  var names: (user: Bytes, client: Bytes) { ([], []) }
  /// Handles bytes from the client.
  func received(_ bytes: Bytes, on connection: StreamConnection) {}
  /// Handles the end of the client's input. The client may still read.
  func inputEnded(on connection: StreamConnection) { forsakeRead() }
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
  func text(of refusal: ClientRefusal) -> Bytes { [] }

  // MARK: - Shared by all protocols

  final var isStalled: Bool { isRequestOverdue || connection.isOutputStalled }
  /// A listener must keep reading, because backpressure doesn't stop the writers that cause its output.
  final var mayLeaveRepliesUnread: Bool { mayPause && !isListening }
  final var awaitsOutput: Bool { !isIdle || isListening }

  func drained(_ connection: StreamConnection) { pump() }

  func giveWay(on connection: StreamConnection) {
    statistics.rejectedConnections &+= 1
    end(telling: text(of: .tooManyClients), .maxClients)
  }

  func refusePlainText(on connection: StreamConnection) { end(telling: text(of: .plainText), .tls) }

  func letGo() {
    statistics.evictedClients &+= 1
    replica.raise(
      rejectionOf: "memory for clients",
      advice: "Reduce the size of requests, replies and pipelines, or spread the clients over more nodes.")
    end(telling: text(of: .memory), .memory)
  }

  func closed(_ connection: StreamConnection, reason: String) {
    stop()
    statistics.disconnect(language)
    writes.leave(quota)
    context.census.retire(self)
    forget()
    memory.close(account)
  }

  /// Whether the client would learn why its connection closes. That needs all of its requests to be answered.
  final var canReceiveReason: Bool { isIdle && connection.pendingBytes == 0 }

  /// Closes the connection at once, with the reason if the client can receive it.
  /// The client may take the text for the answer to a request that has not arrived yet, and for that request
  /// the text is true.
  func end(telling text: Bytes, _ reason: DropReason) {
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
    let isSending = account.bytes >= ClientBackpressure.largeBytes && replyBytes == 0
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
  }

  private func forsakeRead() { if let ticket = latestRead.take() { replica.forsake(read: ticket) } }

  /// Updates the memory that the client uses. This may close the connection.
  func countMemory() {
    memory.note(heldBytes, for: account)
    if memory.bytes >= ClientBackpressure.largeBytes { context.backpressure?.note(account.bytes, of: self) }
  }

  /// Pauses or resumes reading, and sets the timer.
  func settle(wantsReading: Bool, deadline: UInt64?) {
    let isLarge = account.bytes >= ClientBackpressure.largeBytes
    let wantsReading = wantsReading && (!isLarge || context.backpressure?.admitsInput(of: self) ?? true)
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

  /// Gives the client's address to the logs, if the write whose outcome is arriving has made a notable change.
  final func claimOutcome() {
    if activity.awaitsAuthor { replica.attributeOutcome(to: connection.remoteAddress) }
  }

  /// Notes that a request for data has failed.
  private func noteFailure() { if outage.isOn { isDismissed = true } }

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
    let held = heldReads ?? HeldReads()
    heldReads = held
    let release = held.add { [self] in
      if heldReads?.isEmpty == true { heldReads = nil }
      start()
    }
    if !replica.fetch(RecordForecast(query).records, then: release) { release() }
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
    guard mayShare, let bytes = TurnRequests.sharedBytes(of: calls) else {
      latestRead = replica.read(login.marking(.run(calls)), for: 1) { [self] in
        groupEnded($0.outcome, sharedFrom: nil)
      }
      return
    }
    turn.read(calls, bytes: bytes, as: login, for: self)
  }

  /// Proposes commands, after the client's previous ones are answered. If `mayShare`, and no limit holds them back, they
  /// may be in one group with those of other clients.
  final func write(_ calls: [KeyValueCall], as login: Login, mayShare: Bool, at level: UInt8) {
    guard mayShare, let bytes = TurnRequests.sharedBytes(of: calls), !dismissesRequest(),
      limiter.admitsAll,
      writes.admit(bytes, from: quota)
    else { return propose(login.marking(.pipeline(calls, at: level)), for: .group) }
    sharedBytes = bytes
    turn.write(calls, bytes: bytes, as: login, at: level, for: self)
  }

  /// Handles the result of a group of ``TurnRequests``.
  final func groupEnded(
    _ result: Result<KeyValueOutcome, ReplicaError>, sharedFrom start: Int?, at end: UInt64? = nil
  ) {
    if let bytes = sharedBytes.take() {
      if start == nil { claimOutcome() }
      returnQuota(bytes)
    }
    if case .failure = result { noteFailure() }
    answered(result, sharedFrom: start, at: end)
  }

  /// The place where the result of a write goes. The frequent cases need no closure, and so no allocation.
  enum Recipient {
    /// ``ClientHandler/answered(_:sharedFrom:at:)``.
    case group
    /// ``ClientHandler/written(_:for:)``, with this number.
    case request(UInt64)
    case handler((Result<KeyValueOutcome, ReplicaError>) -> Void)
  }

  private func pass(_ result: Result<KeyValueOutcome, ReplicaError>, to recipient: Recipient) {
    switch recipient {
    case .group: answered(result)
    case .request(let number): written(result, for: number)
    case .handler(let handler): handler(result)
    }
  }

  final func propose(
    _ command: KeyValueCommand, then handler: @escaping (Result<KeyValueOutcome, ReplicaError>) -> Void
  ) {
    propose(command, for: .handler(handler))
  }

  /// Proposes a command when it's this client's turn. The handler stays alive until the answer arrives, which
  /// always happens.
  final func propose(
    _ command: KeyValueCommand, once stamp: SessionStamp = .none,
    for recipient: Recipient
  ) {
    guard !dismissesRequest() else { return pass(.failure(.notExecuted(.noLeader)), to: recipient) }
    guard limiter.holdsBack(command) else {
      return proposeInTurn(command, once: stamp, for: recipient)
    }
    limiter.whenRoom { [self] in
      // An earlier copy of a session's write may have run.
      if stamp != .none, limiter.isFull, command.mayGrowData {
        return pass(.failure(.unknown(.dataFull)), to: recipient)
      }
      proposeInTurn(command, once: stamp, for: recipient)
    }
  }

  private func proposeInTurn(
    _ command: KeyValueCommand, once stamp: SessionStamp,
    for recipient: Recipient
  ) {
    let size = command.payloadBytes
    // Every replica holds the request and its values before the command can be rejected.
    if size > 1 << 20, 2 * size > (replica.shortcuts as? KeyValueShortcuts)?.commandBytesMax ?? .max {
      // An earlier copy of a session's write may have run.
      return pass(.failure(stamp == .none ? .notExecuted(.tooLarge) : .unknown(.tooLarge)), to: recipient)
    }
    // The replica has a budget of its own for larger writes.
    let bytes = min(size, writes.bytesMax / 4)
    if size > 1 << 20, size > replica.commandBytesMax {
      return proposeLarge(command, once: stamp, bytes: bytes, for: recipient)
    }
    if writes.admit(bytes, from: quota) {
      return submit(command, once: stamp, bytes: bytes, for: recipient)
    }
    writes.begin(bytes, from: quota, until: connection.loop.milliseconds &+ timeout) {
      [self] refusal in
      if let refusal { return pass(.failure(.notExecuted(refusal)), to: recipient) }
      submit(command, once: stamp, bytes: bytes, for: recipient)
    }
  }

  /// Proposes a command that travels in parts. It passes through the queue of small writes first, because it must not
  /// overtake an earlier write of its own pipeline.
  private func proposeLarge(
    _ command: KeyValueCommand, once stamp: SessionStamp, bytes: Int, for recipient: Recipient
  ) {
    let deadline = connection.loop.milliseconds &+ timeout
    writes.begin(0, from: quota, until: deadline) { [self] refusal in
      if let refusal { return pass(.failure(.notExecuted(refusal)), to: recipient) }
      writes.begin(bytes, from: quota.large, until: deadline) { [self] refusal in
        if let refusal { return pass(.failure(.notExecuted(refusal)), to: recipient) }
        submit(command, once: stamp, bytes: bytes, isLarge: true, for: recipient)
      }
      returnQuota(0)
    }
  }

  /// Proposes a command that has its part of the quota.
  private func submit(
    _ command: KeyValueCommand, once stamp: SessionStamp, bytes: Int, isLarge: Bool = false,
    for recipient: Recipient
  ) {
    guard !isOver else { return returnQuota(bytes, isLarge: isLarge) }
    // Earlier commands may have filled the data since this one was read. For a session's write, an earlier
    // copy may have run.
    let isFull = limiter.isFull && stamp == .none && command.mayGrowData
    guard let command = isFull ? command.whileFull : command else {
      returnQuota(bytes, isLarge: isLarge)
      return pass(.failure(.notExecuted(.dataFull)), to: recipient)
    }
    replica.submit(command, once: stamp, for: 1, within: nil) { [self] in
      let result = KeyValueReplica.outcome(in: $0)
      claimOutcome()
      returnQuota(bytes, isLarge: isLarge)
      if case .failure = result { noteFailure() }
      // Below feature level 6, a full node runs no scripts.
      let isTooEarly = isFull && result == .failure(.notExecuted(.notSupportedYet))
      pass(isTooEarly ? .failure(.notExecuted(.dataFull)) : result, to: recipient)
    }
  }

  private func returnQuota(_ bytes: Int, isLarge: Bool = false) {
    guard isLarge else { return writes.end(bytes, from: quota, at: connection.loop.milliseconds) }
    writes.end(bytes, from: quota.large, at: connection.loop.milliseconds)
  }
}
