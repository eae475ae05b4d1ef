import RaftCore
import RaftKVSupport
import RaftServer
import RaftTransport

/// Serves a JSON client. This is a thin shell around a ``JSONConnection``, and makes no decisions of its
/// own. A subclass may bring the requests in another protocol, and translate their answers.
///
/// `@unchecked Sendable`: confined to the node's loop, like the connection that it serves.
class JSONHandler: BaseClientHandler, @unchecked Sendable {
  let clients: SharedJSONClientState
  /// The client's number on this node.
  let number: UInt64
  var client: JSONConnection
  /// The user who is logged in on the connection.
  var login = Login.anonymous {
    didSet { knownPermissions = nil }
  }
  /// The permissions of that login, and the ``ClientAuthenticator/edition`` for which they hold; nil for an owner, and for a client
  /// that isn't served. Otherwise, each request would copy the table of users, and search it.
  var knownPermissions: (edition: Int, permissions: UserPermissions)?
  /// The running requests of an owner whose answers it must see in its own view. A later request may log another user in.
  var ownerViews: [(number: UInt64, view: JSONOwnerView)] = []
  /// The number of the first request that arrived after the node last made sure that it knows the users.
  var confirmedEnd: UInt64 = 0
  /// The reason why the latest read in the log has failed.
  var loggedFailure = ReplicaError.Reason.deadline
  /// Whether a watch was woken and its changes have not been sent yet.
  private var isWoken = false
  private var isAwaitingMachine = false
  private(set) var isPumping = false
  private var isPumpScheduled = false
  private var backlog = InputBacklog()
  private var isBacklogScheduled = false
  /// The namespace of the latest request for data, and its counts.
  private var countedNamespace = NumberedDatabases.first
  private var traffic: NamespaceTraffic.Counts
  /// The namespace of the first request for data, toward which the connection counts; nil until it has claimed a slot.
  private var slotNamespace: Bytes?

  init(
    _ connection: StreamConnection, of replica: KeyValueReplica, in context: SharedClientState,
    among clients: SharedJSONClientState, language: ClientProtocol = .json
  ) {
    self.clients = clients
    number = clients.nextNumber()
    traffic = context.statistics.namespaces.counts(of: NumberedDatabases.first)
    client = JSONConnection(options: clients.options)
    client.unreadBytesMin = 2 << 20
    // A command can be larger than its request.
    client.pipeline.wholeBytesMax = min(client.pipeline.wholeBytesMax, replica.commandBytesMax / 4)
    super.init(
      language, connection, of: replica, in: context, timeout: clients.options.receiveMillisecondsMax)
    login = access.login(of: connection)
  }

  override var heldBytes: Int { client.heldBytes + backlog.bytes + connection.pendingBytes }
  override var isIdle: Bool { client.requestCount == 0 }
  override var isPipelining: Bool { client.requestCount >= Self.bulkCount }
  override var isListening: Bool { !client.watches.isEmpty }
  override var mayPause: Bool { access.isLoggedIn(login, on: connection) }
  override var isRequestOverdue: Bool { client.isRequestOverdue }
  override var announcedBytes: Int? { client.isInRequest ? 0 : nil }
  override var namespace: Bytes { slotNamespace ?? [] }
  override var names: (user: Bytes, client: Bytes) { (login.user, []) }

  override func received(_ bytes: Bytes, on connection: StreamConnection) {
    guard !isOver else { return }
    client.arrivedAt = connection.loop.nanoseconds
    if backlog.isEmpty, client.wantsReading {
      client.received(bytes, at: client.arrivedAt / 1_000_000)
    } else {
      backlog.append(bytes)
    }
    pump()
  }

  override func inputEnded(on connection: StreamConnection) {
    guard !isOver else { return }
    super.inputEnded(on: connection)
    noteInputEnd()
    pump()
  }

  func noteInputEnd() { if backlog.isEmpty { client.inputEnded() } else { backlog.isLast = true } }

  /// Sends answers or events, one on each line.
  func transmit(_ lines: Bytes) { connection.write(lines) }

  /// Keeps an answer until it can be sent, and returns the arrival time of its request.
  func record(_ answer: ClientAnswer, for number: UInt64) -> UInt64 { client.answer(number, with: answer) }

  /// Passes on the next chunk of the backlog, after other clients have had their turn.
  @inline(never)
  private func scheduleBacklog() {
    guard !isBacklogScheduled else { return }
    isBacklogScheduled = true
    connection.loop.async { [self] in
      isBacklogScheduled = false
      guard !isOver, let chunk = backlog.takeChunk() else { return }
      client.received(chunk, at: connection.loop.milliseconds)
      if backlog.isEmpty, backlog.isLast { client.inputEnded() }
      pump()
    }
  }

  override func deadlinePassed() {
    client.advance(to: connection.loop.milliseconds, mayPause: mayPause)
    pump()
  }

  override func text(of refusal: ClientRefusalReason) -> Bytes { RequestRefusal(closing: refusal).line }

  override func forget() {
    client.endWatches()
    noteWatches()
    client = JSONConnection(options: client.options)
    backlog = InputBacklog()
  }

  func end(_ refusal: RequestRefusal, _ reason: ClientDropReason) { end(telling: refusal.line, reason) }

  /// The number of the client's watches, and the origin that they count towards.
  var watchShare: (origin: UInt64, count: Int) { (connection.origin, client.watches.count) }

  /// Closes the connection to make room for other clients' watches.
  func giveUpWatches() {
    end(
      RequestRefusal(
        .tooManyWatches,
        "this client's address holds the most watches, and was disconnected to "
          + "make room for others: \(clients.watchLimitText)"),
      .maxWatches)
  }

  private func noteWatches() {
    let turns = client.takeWatchTurns()
    guard !turns.isEmpty else { return }
    liftOutputLimit()
    clients.note(turns, of: self, isFollowing: !client.watches.isEmpty, on: replica)
  }

  /// Notes that a change may match a watch, or any of them if there is no number.
  ///
  /// - Returns: Whether the client was not woken yet, so that the caller must call ``pump()``.
  func wake(_ watch: UInt64?, from index: UInt64) -> Bool {
    client.wake(watch, from: index)
    defer { isWoken = true }
    return !isWoken
  }

  // MARK: - Between connection and replica

  /// Runs operations and sends answers until neither leads to more work.
  override func pump() {
    guard !isPumping, !isOver else { return }
    isPumping = true
    isWoken = false
    while !isIdle {
      while let (number, operation) = nextOperation() { admit(operation, number) }
      if client.pipeline.hasUnstarted { readLargeRequest() }
      if let (number, operation) = client.pipeline.resume() { resume(operation, number) }
      let output = client.takeOutput(unsentBytes: connection.pendingBytes, at: connection.loop.milliseconds)
      guard !output.isEmpty else { break }
      transmit(output)
      guard connection.isOpen else { break }
    }
    if !client.watches.isEmpty { tellChanges() }
    isPumping = false
    settle()
  }

  /// Reads the fields of the next request on another thread, if it's large.
  ///
  /// If this is inlined, Swift 6.3 merges its access to the client with that of the loop before it, and ends only one
  /// of them. The node then traps at its first request.
  @inline(never)
  private func readLargeRequest() {
    guard let document = client.pipeline.takeUnread() else { return }
    clients.reading =
      clients.reading ?? .inBackground(label: "raftnode.json", isAwaited: true, beside: connection.loop)
    clients.reading?.async { [self, options = client.options, loop = connection.loop] in
      let result = JSONRequest.read(document, options: options)
      loop.async { [self] in
        client.pipeline.didRead(result, arrivedAt: client.arrivedAt)
        pump()
      }
    }
  }

  /// The amount of unsent data above which no events are added. They stay in the history in the meantime.
  private static var unsentBytesForEvents: Int { 64 << 10 }

  /// Whether events can be added to the unsent data.
  private var takesEvents: Bool {
    connection.isOpen
      && connection.pendingBytes < min(client.options.outputBytesMax, Self.unsentBytesForEvents)
  }

  /// Sends changes to a client that watches them, as fast as the client reads.
  private func tellChanges() {
    if listensWithoutAccess { return dropIfWithoutAccess() }
    if replica.isMachineBusy { return awaitMachine() }
    while takesEvents, let query = client.nextChanges() {
      var lines: Bytes?
      var isForbidden = false
      replica.read(login.marking(.changes(query)), .stale, within: nil) { [weak self] result in
        if case .success(.forbidden) = result {
          isForbidden = true
        } else if case .success(let answer) = result {
          lines = self?.client.takeChanges(answer)
        }
      }
      if isForbidden { return end(RequestRefusal(.forbidden, RequestRefusal.forbidden), .permissions) }
      // A node that is restarting has no changes to send yet.
      guard let lines else { break }
      transmit(lines)
      countMemory()
    }
  }

  private func openSession(_ number: UInt64) {
    let origin = connection.origin
    if let refusal = clients.refusalOfSession(from: origin, at: connection.loop.milliseconds) {
      replica.raise(
        rejectionOf: "new sessions from one address",
        advice: "Let clients keep their sessions, instead of opening one for each write.")
      return client.refuse(number, refusal)
    }
    replica.openSession(for: login.owner, within: nil) { [weak self] in
      if case .success(let id) = $0 { self?.clients.noteSession(id, openedFrom: origin) }
      self?.answer(number, .session($0.map { $0 }))
    }
  }

  /// Tells a client how far its watches have come. With an old position, it couldn't resume at a node that has restarted since.
  func tellProgress() {
    guard !client.watches.isEmpty, takesEvents, let index = context.feed.lastPassed else { return }
    let lines = client.takeProgress(through: index)
    if !lines.isEmpty { transmit(lines) }
  }

  /// Sends the changes once the state machine is free, because reading them now would hold up the loop.
  private func awaitMachine() {
    guard !isAwaitingMachine else { return }
    isAwaitingMachine = true
    replica.whenMachineIsFree { [weak self] in
      self?.isAwaitingMachine = false
      self?.pump()
    }
  }

  /// Runs an operation that the connection's user has the permission to request.
  ///
  /// - Parameter author: The user whose permissions the state machine checks.
  func carryOut(_ operation: ClientOperation, _ number: UInt64, as author: Login) {
    if slotNamespace == nil, !claimSlot(for: operation, number) { return }
    if waitStart.time == 0 {
      beginWait(at: client.requestCount == 1 ? client.arrivedAt : connection.loop.nanoseconds)
    }
    if awaitsProvision, operation.isOfApplication { return admitOnceProvisioned(operation, number) }
    statistics.countCommand()
    commandCount &+= 1
    if replica.isWithdrawn, operation.usesData(inDoubt: replica.isStateInDoubt) {
      return client.refuse(number, .withdrawn)
    }
    if limiter.staysFull, let refusal = operation.refusalWhenFull,
      operation.writtenCommand.map(limiter.spares) != true
    {
      return answer(number, .written(.failure(refusal)))
    }
    switch operation {
    case .write(let command):
      count(requestIn: command.firstNamespace)
      propose(author.marking(command), for: .request(number))
    case .writeOnce(let command, let stamp):
      count(requestIn: command.firstNamespace)
      var stamp = stamp
      stamp.owner = login.owner
      propose(author.marking(command), once: stamp, for: .request(number))
    case .session where dismissesRequest(): answer(number, .session(.failure(.notExecuted(.noLeader))))
    case .session(nil): openSession(number)
    case .session(let id?):
      replica.closeSession(id, of: login.owner, within: nil) { [weak self] in
        if case .success = $0 { self?.clients.noteSession(closed: id) }
        self?.answer(number, .session($0.map { _ in nil }))
      }
    case .read(let query): read(query, isStale: false, number, as: author)
    case .readStale(let query): read(query, isStale: true, number, as: author)
    case .watch(let request): begin(request, number)
    case .unwatch(let id):
      answer(number, .unwatched(id: id))
    case .leases: answer(number, .leases(replica.usesLeaseReads))
    case .ping:
      tellProgress()
      answer(number, .status(replica.currentStatus))
    // The status includes the earlier writes.
    case .status: client.pipeline.postpone(operation, number)
    case .users(let request): carryOut(request, number)
    case .backup(let request): carryOut(request, number)
    case .verify(let request): carryOut(request, number)
    case .usage: reportUsage(number)
    case .logIn, .authenticated: admit(operation, number)
    case .snapshot(let request):
      request.carryOut(on: replica) { [weak self] in self?.answer(number, .snapshot($0)) }
    case .administer(let change):
      if let obstacle = obstacle(to: change) { return answer(number, .administered(.failure(obstacle))) }
      replica.administer(change, as: login.user, from: connection.remoteAddress) { [weak self] in
        self?.answer(number, .administered($0))
      }
    }
  }

  /// Returns whether an operation may run. Those of operators need no slot.
  @inline(never)
  private func claimSlot(for operation: ClientOperation, _ number: UInt64) -> Bool {
    switch operation {
    case .write(let command) where operation.isOfApplication,
      .writeOnce(let command, _) where operation.isOfApplication:
      slotNamespace = command.firstNamespace
    case .read(let query) where query != .figures, .readStale(let query) where query != .figures:
      slotNamespace = query.firstNamespace
    case .watch(let request): slotNamespace = request.filter.namespace
    // These name no namespace, so a later request decides. The time in the reserve is limited.
    case .session, .ping, .unwatch: return true
    default:
      connection.stayAsOperator()
      return true
    }
    if slotNamespace?.isEmpty == true { slotNamespace = NumberedDatabases.first }
    guard !claimSlot() else { return true }
    (slotNamespace, isDismissed) = (nil, true)
    client.refuse(number, RequestRefusal(closing: .tooManyClients))
    return false
  }

  /// Counts a request for data, and whether it has found a value. Other requests have no namespace.
  func count(requestIn namespace: Bytes, isHit: Bool? = nil) {
    if namespace != countedNamespace {
      guard !namespace.isEmpty else { return }
      (countedNamespace, traffic) = (namespace, statistics.namespaces.counts(of: namespace))
    }
    traffic.requests &+= 1
    if isHit == true { traffic.hits &+= 1 } else if isHit == false { traffic.misses &+= 1 }
  }

  override func written(_ result: Result<KeyValueOutcome, ReplicaError>, for number: UInt64) {
    guard case .failure(.notExecuted(.deadline)) = result, let wait = admission.expiredWait else {
      return answer(number, .written(result))
    }
    answer(number, .expired(wait))
  }

  func answer(_ number: UInt64, _ answer: ClientAnswer) {
    guard !isOver else { return }
    let (kind, outcome) = answer.counted
    let arrivedAt = record(ownerViews.isEmpty ? answer : limited(answer, to: number), for: number)
    let now = connection.loop.nanoseconds
    statistics.requests.note(language, kind, outcome, nanoseconds: now &- arrivedAt)
    if kind != .other { endWait(in: traffic) }
    // The later requests of a pipeline wait from here on, or each would count the waits of all before it.
    waitStart.time = 0
    if client.pipeline.hasRunningAccess { beginWait(at: now) }
    pumpSoon()
  }

  func pumpSoon() {
    guard !isPumping, !isPumpScheduled else { return }
    if client.requestCount == 1 { return pump() }
    // Answers to pipelined requests tend to arrive in one turn of the loop, so they leave in one write.
    isPumpScheduled = true
    connection.loop.async { [self] in
      isPumpScheduled = false
      pump()
    }
  }

  private func settle() {
    countMemory()
    guard !isOver else { return }
    // A request that was refused has no answer that would end its wait.
    if isIdle { waitStart.time = 0 }
    noteWatches()
    if isDismissed, isIdle { return finish() }
    settleConnection()
  }

  /// Closes, pauses, or resumes the connection and sets the timer, depending on the client's state.
  func settleConnection() {
    if client.isFinished {
      if let reason = client.dropReason { connection.noteDrop(reason) }
      return awaitDrain() ? finish() : ()
    }
    var wantsReading = client.wantsReading
    if !wantsReading || !backlog.isEmpty {
      if wantsReading { scheduleBacklog() }
      wantsReading = connection.pendingBytes >= client.options.outputBytesMax && backlog.hasRoom
    }
    settle(wantsReading: wantsReading, deadline: client.nextDeadline)
  }
}
