import Dispatch
import RaftCore
import RaftServer
import RaftSystem
import RaftTransport

/// Serves a client that uses the Redis protocol. This is the shell around a ``RESPConnection``.
///
/// `@unchecked Sendable`: confined to the node's loop, like the connection that it serves.
final class RESPHandler: BaseClientHandler, @unchecked Sendable {
  let clients: SharedRedisClientState
  let client: RESPConnection
  // Each request uses these parts. Reaching one through another object would count a reference each time.
  private let state: RESPRequestDispatcher
  private let channels: PubSubRegistry
  private let trackers: TrackingClients
  private let settings: RedisSettings
  private let outputBytesMax: Int
  /// The arrival times of the next request to answer and of the first one after it, in nanoseconds.
  private var arrival: UInt64 = 0
  private var laterArrival: UInt64?
  /// The time of the event that ``pump()`` is about to handle, if that has read the clock anyway; otherwise 0.
  private var eventTime: UInt64 = 0
  /// Whether the connection closes instead of running another command; see ``SiteSwitchDisconnector``.
  var isRetired = false
  private(set) var beganInOutage = false
  private var isPumping = false
  private var transfer: RDBTransfer?
  private var waiter: BlockedClients.Waiter?
  /// Whether its command counts in ``BlockedClients/askingCount``.
  private var isAsking = false
  /// Whether the last write succeeded. If the client was waiting for an element, it then has it.
  private var isServed = false
  /// Whether the client is paused until others have had their turn.
  private var isYielding = false
  /// The published messages that are about to be sent together.
  private var messages: Bytes = []
  private static let messageBytesMax = 4 << 10
  /// Whether the reply to a PUBLISH waits for its count. Messages then wait too, because Redis sends that reply first.
  var isAwaitingDeliveries = false
  /// The size of the replies that wait for that count.
  var awaitingBytes = 0
  /// The options that ``TrackingClients`` knows.
  private(set) var tracking = TrackingOptions()

  init(
    _ connection: StreamConnection, of replica: KeyValueReplica, in context: SharedClientState,
    among clients: SharedRedisClientState, as login: Login? = nil
  ) {
    (self.clients, settings, trackers) = (clients, clients.settings, clients.tracking)
    client = RESPConnection(
      id: clients.nextID(on: connection.loop), options: clients.options, statistics: context.statistics,
      channels: clients.channels, settings: clients.settings, servers: clients.servers)
    (state, channels, outputBytesMax) = (client.state, clients.channels, clients.options.outputBytesMax)
    super.init(.resp, connection, of: replica, in: context, timeout: clients.options.receiveMillisecondsMax)
    state.session.login = login ?? access.login(of: connection)
    state.slots = self
    beganInOutage = outage.isOn
    client.pipeline.splitsAtWaits = clients.popDrain.hasBegun
    clients.add(self, client.id)
    clients.watchLeader(of: replica)
    clients.attach(to: replica)
  }

  override var heldBytes: Int { client.heldBytes + connection.pendingBytes + awaitingBytes + messages.count }
  override var replyBytes: Int { state.writer.heldBytes + connection.pendingBytes + awaitingBytes }
  override var isIdle: Bool { client.isIdle }
  override var isListening: Bool { state.subscriptions.isListening || state.wantsFile }
  override var mayPause: Bool { access.isLoggedIn(state.session.login, on: connection) }
  override var isRequestOverdue: Bool { client.isRequestOverdue }
  override var announcedBytes: Int? { client.announcedBytes }
  override var namespace: Bytes { state.session.namespace }
  override var names: (user: Bytes, client: Bytes) {
    (state.session.login.user, state.session.name)
  }

  override func received(_ bytes: Bytes, on connection: StreamConnection) {
    guard !isOver else { return }
    statistics.byCommand.receivedBytes &+= UInt64(bytes.count)
    state.owned?.counts.receivedBytes &+= UInt64(bytes.count)
    let now = connection.loop.nanoseconds
    if !client.isUnderway {
      (arrival, laterArrival) = (now, nil)
    } else if laterArrival == nil {
      laterArrival = now
    }
    client.received(bytes, at: now / 1_000_000)
    eventTime = now
    pump()
  }

  override func inputEnded(on connection: StreamConnection) {
    guard !isOver else { return }
    super.inputEnded(on: connection)
    client.inputEnded()
    pump()
  }

  override func deadlinePassed() {
    // Counter-example to counting from the request's first byte: the node stops reading for ten seconds to slow a
    // client down, resumes, and closes the connection before it has read the rest.
    let now = connection.loop.milliseconds
    client.advance(
      to: now, isReading: !isReadingPaused && now - readingSince >= timeout, mayPause: mayPause)
    pump()
  }

  override func text(of refusal: ClientRefusalReason) -> Bytes { RESPWriter.encoded(closing: refusal) }

  override func finish(_ last: Bytes = []) { super.finish(clients.confirmations.take(of: state) + last) }

  override func forget() {
    clients.confirmations.take(of: state)
    client.removeAll()
    (awaitingBytes, messages) = (0, [])
    endAsking()
    isServed = false
    noteWaiting()
    updateTracking()
  }

  override func closed(_ connection: StreamConnection, reason: String) {
    clients.remove(client.id)
    state.slots = nil
    super.closed(connection, reason: reason)
  }

  /// Queues a message for a subscribed client. For a keyspace notice, `event` is the change that it tells of.
  ///
  /// Counter-example to sending each message at once: a pipeline publishes 1,000 messages to 500 subscribers.
  /// The node spends five seconds in system calls, and sends no heartbeats.
  func deliver(_ message: inout ChannelMessage, for pattern: Bytes?, about event: KeyEvent?) {
    guard !isOver else { return }
    // The user may have changed since the client subscribed.
    if let userPermissions = limitedPermissions {
      var meter = WorkMeter.forPermissions
      let name = pattern ?? message.channel.name
      if (try? userPermissions.checkChannel(name, isPattern: pattern != nil, &meter)) == nil {
        guard SentinelChannels.admit(name, isPattern: pattern != nil, with: userPermissions) else {
          sendMessages()
          return end(telling: [], .permissions)
        }
        guard message.channel.name == NamedMaster.channel else { return }
      }
      if let event, !userPermissions.maySee(event) { return }
    }
    let bytes = message.encoded(for: pattern, version: state.session.version)
    if hasMessages { messages += bytes } else { messages = bytes }
    if messages.count >= Self.messageBytesMax { sendMessages() }
  }

  var hasMessages: Bool { !messages.isEmpty }

  /// Whether the client is subscribed to channels, or blocked until a key changes.
  var awaitsChanges: Bool { state.subscriptions.count > 0 || waiter != nil }

  /// Closes the connection of a client that awaits changes, once its writes are answered.
  func dismiss(because reason: String) {
    state.progress.advance(to: connection.loop.milliseconds)
    guard waiter != nil || client.mayRepeatWrite else { return end(telling: [], .unavailable) }
    // If its command is in progress and finds nothing, it must not wait again.
    isDismissed = true
    client.dismiss(because: reason)
    pump()
  }

  /// Sends the queued messages.
  func sendMessages() {
    guard hasMessages, !isOver else { return }
    if !isAwaitingDeliveries || messages.count >= outputBytesMax { send(exchange(&messages, with: [])) }
    // If a client doesn't read its messages, it loses the connection once they take too much memory.
    countMemory()
  }

  /// Sends the lines of commands to a monitor.
  func show(commands lines: Bytes) {
    guard !isOver else { return }
    let (login, request): (Login, Words) = (state.session.login, [Bytes("monitor".utf8)])
    // The user may have changed since the client sent MONITOR.
    if let users = effectiveUsers(for: login) {
      guard let info = CommandTable.command(of: request),
        users.userPermissions(of: login).denial(of: request, info, in: state.session.namespace) == nil
      else { return end(telling: [], .permissions) }
    }
    guard connection.pendingBytes < MonitorClients.unreadBytesMax else {
      return end(telling: [], .unreadReplies)
    }
    liftOutputLimit()
    send(lines)
    countMemory()
  }

  private func send(_ bytes: Bytes) {
    guard !bytes.isEmpty else { return }
    countSent(bytes.count)
    state.awaitedEdition == 0 ? connection.write(bytes) : clients.confirmations.hold(bytes, of: self)
  }

  @inline(__always)
  private func countSent(_ count: Int) {
    statistics.byCommand.sentBytes &+= UInt64(count)
    state.owned?.counts.sentBytes &+= UInt64(count)
  }

  /// Sends the next piece of the answers, and returns whether there was one.
  @discardableResult @inline(__always)
  private func sendOutput() -> Bool {
    guard !state.writer.bytes.isEmpty || state.writer.hasRest else { return false }
    let count = state.writer.bytes.count
    countSent(count)
    if state.awaitedEdition == 0 { connection.write(state.writer.bytes) } else { holdOutput() }
    state.writer.removeChunk(&clients.spareOutput)
    return count > 0
  }

  @inline(never)
  private func holdOutput() {
    clients.confirmations.hold(state.writer.bytes.withMemory { Bytes($0) }, of: self)
  }

  /// Starts, continues, or ends the wait for an element, depending on the client's state.
  private func noteWaiting() {
    if let waiter, !client.isWaiting {
      self.waiter = nil
      clients.waiting.end(waiter, isServed: isServed)
    } else if let waiter, client.waiting?.isWoken == false {
      clients.waiting.goOn(waiter)
    } else if waiter == nil, let awaited = client.waiting?.awaited {
      waiter = clients.waiting.begin(awaited) { [weak self] in self?.wake() }
      clients.follow(replica)
    }
  }

  private func endAsking() {
    guard isAsking else { return }
    clients.waiting.askingCount -= 1
    (isAsking, reclaimer) = (false, nil)
  }

  private func wake() {
    client.wake()
    // The caller is still notifying other clients.
    connection.loop.async { [self] in listensWithoutAccess ? dropIfWithoutAccess() : pump() }
  }

  // MARK: - The client's cache

  /// Queues an invalidation until ``sendPushes()``.
  func push(_ parts: [Reply]) { if !isOver { client.push(parts) } }

  func sendPushes() {
    guard !isOver, client.hasOutput else { return }
    if state.writer.hasRest {
      if !isYielding { yield() }
    } else {
      sendOutput()
    }
    countMemory()
  }

  private func updateTracking() {
    guard tracking.isOn || state.session.tracking.isOn else { return }
    tracking = state.session.tracking
    trackers.update(self)
  }

  private func endTrackedGroup(at revision: UInt64?) {
    let former = tracking
    updateTracking()
    guard tracking.isOn else { return }
    // A transaction may have switched the tracking on, and then read.
    let isUntracked = former.mode != tracking.mode || former.prefixes != tracking.prefixes
    trackers.endGroup(of: client.id, ignoring: revision, isUntracked: isUntracked)
  }

  // MARK: - Between connection and replica

  override func pump() {
    let now = exchange(&eventTime, with: 0)
    guard !isPumping, !isYielding, !isOver else { return }
    isPumping = true
    // A blocked command, and the requests behind it, are slow only from the end of its wait on.
    if waiter != nil, !client.isUnderway { (arrival, laterArrival) = (connection.loop.nanoseconds, nil) }
    if isReadingPaused { client.noteNotReading(at: connection.loop.milliseconds) }
    // Stop serving the client until it reads its answers. A woken client must still take its turn, because no
    // other client was woken for its element.
    while connection.pendingBytes < outputBytesMax || client.waiting?.isWoken == true {
      // Leave the queue first. Otherwise, the next command could kill a client that passes its turn to this one.
      if waiter != nil, !client.isWaiting { noteWaiting() }
      if isDismissed { client.dismiss(because: LeaderOutageMonitor.reason) }
      if client.hasRequests, !client.isUnderway { updateConditions() }
      let counted = statistics.commands
      let hadOutput = client.hasOutput
      let operation = client.next { facts() }
      // CONFIG RESETSTAT lowers the count.
      commandCount &+= max(statistics.commands, counted) - counted
      updateTracking()
      if state.writer.hasRest, let job = client.lendOutput() { encode(job) }
      // The replies to MULTI and its commands leave with that to EXEC, unless a message could overtake them.
      let isHeld = !hadOutput && client.isExecuting && !state.subscriptions.isListening
      let hasSent = !isHeld && sendOutput()
      if channels.monitors.hasEntries || state.owned?.channels.monitors.hasEntries == true {
        clients.tellMonitors(of: self)
        // Counting the memory of a monitor can end any client.
        if isOver { break }
      }
      guard let operation else {
        if state.writer.isLent { break }
        // Counter-example to continuing here: a client sends INFO nine thousand times at once. The node does
        // nothing else for a second, and the other nodes elect a new leader.
        if client.hasMore {
          yield()
          break
        }
        // If there was output, the client only stopped to have it sent, and can continue.
        if !hasSent || !client.hasRequests && !client.hasOutput { break }
        continue
      }
      beginWait(at: now != 0 ? now : connection.loop.nanoseconds)
      carryOut(operation)
      if client.isUnderway { break }
    }
    // Even if the client doesn't read, the memory of its long answer must count.
    if state.writer.hasUnmeasured, let job = client.lendOutput() { encode(job) }
    isPumping = false
    state.channels.renewBudget()
    if tracking.isOn { trackers.send() }
    settle()
  }

  /// Tells the connection what it needs to know about the node to check requests.
  private func updateConditions() {
    state.isDataFull = limiter.staysFull
    if state.isDataFull {
      (state.dataFullText, state.sparedNamespaces) = (limiter.errorText, limiter.sparedNamespaces)
    }
    let edition = access.edition
    guard state.gate.edition != edition else { return }
    state.gate.refusesAnonymous = anonymousRefusal != nil
    state.follow(effectiveUsers(for: state.session.login))
    state.gate.edition = edition
  }

  private func encode(_ job: RESPWriter.EncodingJob) {
    connection.loop.offload(to: clients.encoding) { [clients, id = client.id, loop = connection.loop] in
      var job = job
      job.encode()
      loop.async { [job] in clients[id]?.resume(with: job) }
    }
  }

  private func resume(with job: RESPWriter.EncodingJob) {
    guard !isOver else { return }
    client.takeBack(job)
    pump()
  }

  private func yield() {
    isYielding = true
    connection.loop.async { [self] in
      isYielding = false
      pump()
    }
  }

  /// Runs an operation. The handler stays alive until the answer arrives, which always happens.
  func carryOut(_ operation: RESPReplicaOperation) {
    if isRetired, operation.runsCommands, client.group.work.mayWait || !clients.siteSwitch.isDraining {
      return answered(.failure(.notExecuted(.stopping)))
    }
    if awaitsProvision, operation.runsCommands { return carryOutOnceProvisioned(operation) }
    if tracking.isOn, let calls = client.cachedCalls {
      trackers.beginGroup(of: client.id, caching: calls)
    }
    let login = state.session.login
    switch operation {
    case .write(let calls):
      if client.group.work.mayWait {
        guard !clients.popDrain.hasBegun else { return clients.popDrain.hold(self) }
        clients.waiting.askingCount += 1
        clients.follow(replica)
        (isAsking, reclaimer) = (true, ReturnedElements.reclaimer(for: self))
      }
      // NOLOOP recognizes the client's changes by their revision, which all members of a group share.
      write(calls, as: login, mayShare: client.group.work.mayShare && !tracking.isNoLoop && reclaimer == nil)
    case .read(let calls):
      read(calls, as: login, mayShare: client.group.work.mayShare)
    case .transaction(let calls, let watched): transact(calls, watched: watched, as: login)
    case .readTransaction(let calls, let watched):
      read(login.marking(.transaction(calls, watched: watched))) { [self] in answered($0.outcome) }
    case .watch(var keys):
      for index in keys.indices { keys[index].version = WatchedKey.absence }
      read(login.marking(.versions(keys))) { [self] answer in
        guard !isOver else { return }
        client.answer(versions: answer.map { if case .versions(let keys) = $0 { keys } else { [] } })
        pump()
      }
    case .namespaces:
      read(login.marking(.namespaces)) { [self] answer in
        guard !isOver else { return }
        client.answer(namespaces: answer.map { if case .namespaces(let names) = $0 { names } else { nil } })
        pump()
      }
    case .backup(let request): carryOut(backup: request)
    case .access(let operation):
      access.carryOut(operation, as: login, from: connection) { [self] answer in
        claimOutcome()
        guard !isOver else { return }
        if case .loggedIn(.success(let login)) = answer {
          noteLogin(login)
          state.gate.users = effectiveUsers(for: login)
        }
        client.answer(access: answer)
        pump()
      }
    }
  }

  override func answered(
    _ result: Result<KeyValueOutcome, ReplicaError>, sharedFrom start: Int? = nil, at end: UInt64? = nil
  ) {
    if Self.isPostponed(result), client.group.work.isWrite, !client.group.work.isAlone { return retryGroup() }
    if holds(after: result, sharedFrom: start) { return endAsking() }
    endWait(in: state.traffic)
    if client.group.work.publishes, !isAwaitingDeliveries, awaitsDeliveries(before: result) { return }
    take(result, sharedFrom: start, at: end)
  }

  @inline(__always)
  private func take(_ result: Result<KeyValueOutcome, ReplicaError>, sharedFrom start: Int?, at end: UInt64?)
  {
    var revision: UInt64?
    if trackers.isFollowing, case .success = result {
      if tracking.isNoLoop { revision = replica.revisionOfOutcome ?? state.channels.reported?.revision }
      trackers.catchUp(with: replica)
    }
    guard !isOver else { return }
    let now = end ?? connection.loop.nanoseconds
    let nanoseconds = now &- arrival
    if let laterArrival = laterArrival.take() { arrival = laterArrival }
    // A CONFIG SET must apply to the client's next command.
    if !client.group.work.mayShare { limiter.currentSettings() }
    client.answerTime = now / 1_000_000
    if isAsking { clients.popDrain.note(result, at: client.answerTime) }
    isServed = false
    if case .failure(let error) = result {
      if error == .notExecuted(.dataFull) { state.dataFullText = limiter.errorText }
      state.expiredWait = admission.expiredWait
    }
    if waiter != nil, case .success(.replies(let replies)) = result {
      switch replies.first {
      // A client that found nothing may be woken again, and leave before it looks.
      case nil, .error?, .null?, .nullArray?: break
      default: isServed = true
      }
    }
    // No command can have run for longer than its request took. A blocked client that is woken in vain has sent nothing new.
    if nanoseconds / 1_000 >= UInt64(truncatingIfNeeded: settings.slowMicroseconds), waiter == nil || isServed
    {
      logSlowCalls(since: now &- nanoseconds)
    }
    endAsking()
    if client.group.work.callCount > 4 { state.writer.borrow(&clients.spareOutput) }
    client.answer(result, sharedFrom: start, nanoseconds: nanoseconds)
    if isAwaitingDeliveries { releaseMessages() }
    eventTime = now
    guard tracking.isOn || state.session.tracking.isOn else { return pump() }
    endTrackedGroup(at: revision)
    pump()
    // The client may have stopped reading or tracking, while another one awaits its invalidations.
    trackers.send()
  }

  private func settle() {
    countMemory()
    guard !isOver else { return }
    if state.mustClaimSlot, connection.hasSlot { state.mustClaimSlot = !claimSlot() }
    if waiter != nil || client.isWaiting { noteWaiting() }
    if state.subscriptions.count > 0 {
      clients.follow(replica)
      liftOutputLimit()
    }
    statistics.note(max(client.arrival, client.answerTime))
    state.owned?.commandsPerSecond(at: max(client.arrival, client.answerTime))
    let isBlocked = connection.pendingBytes >= outputBytesMax
    guard client.isFinished else {
      return settle(wantsReading: client.wantsReading(isBlocked: isBlocked), deadline: client.nextDeadline)
    }
    if let reason = state.dropReason { connection.noteDrop(reason) }
    guard state.wantsFile else { return awaitDrain() ? finish(client.takeOutput()) : () }
    clients.confirmations.release(self)
    transfer = transfer ?? RDBTransfer(for: self, as: state.session.login)
    transfer?.pump()
  }
}
