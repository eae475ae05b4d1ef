import Dispatch
import RaftCore
import RaftServer
import RaftTransport

/// Serves a client that uses the Redis protocol. This is a thin shell around a ``RESPConnection``, and makes
/// no decisions of its own. While the connection is idle, short requests take a shorter way, through ``SharedSteps``.
///
/// `@unchecked Sendable`: confined to the node's loop, like the connection that it serves.
final class RESPHandler: ClientHandler, @unchecked Sendable {
  let clients: RedisClients
  private(set) var client: RESPConnection
  private let sharedSteps: SharedSteps
  let seat = SharedSeat()
  /// The arrival times of the next request to answer and of the first one after it, in nanoseconds.
  private var arrival: UInt64 = 0
  private var laterArrival: UInt64?
  let connectedAt: UInt64
  private var isPumping = false
  private var transfer: RDBTransfer?
  /// The requests of the last step.
  private var latest: [KeyValueCall] = []
  private var waiter: WaitingClients.Waiter?
  /// Whether its command counts in ``WaitingClients/askingCount``.
  private var isAsking = false
  /// Whether the last write succeeded. If the client was waiting for an element, it then has it.
  private var isServed = false
  /// Whether the client is paused until others have had their turn.
  private var isYielding = false
  /// The published messages that are about to be sent together.
  private var messages: Bytes = []
  private static let messageBytesMax = 4 << 10

  init(
    _ connection: StreamConnection, of replica: KeyValueReplica, in context: ClientContext,
    among clients: RedisClients
  ) {
    self.clients = clients
    client = RESPConnection(
      id: clients.nextID(), options: clients.options, statistics: context.statistics,
      channels: clients.channels, settings: clients.settings)
    connectedAt = connection.loop.milliseconds
    sharedSteps = clients.sharedSteps(of: replica, in: context)
    super.init(.resp, connection, of: replica, in: context, timeout: clients.options.receiveMillisecondsMax)
    client.session.login = context.access.login(of: connection)
    clients.add(self, client.id)
    clients.watchLeader(of: replica)
  }

  override var heldBytes: Int { client.heldBytes + connection.pendingBytes }
  override var isIdle: Bool { client.isIdle && !seat.isTaken }

  override func received(_ bytes: Bytes, on connection: StreamConnection) {
    guard !isOver else { return }
    context.statistics.byCommand.receivedBytes &+= UInt64(bytes.count)
    passOnLastCommand()
    let now = connection.loop.nanoseconds
    if !client.isUnderway {
      (arrival, laterArrival) = (now, nil)
    } else if laterArrival == nil {
      laterArrival = now
    }
    client.received(bytes, at: now / 1_000_000)
    pump()
  }

  override func inputEnded(on connection: StreamConnection) {
    guard !isOver else { return }
    client.inputEnded()
    pump()
  }

  override func deadlinePassed() {
    // Counter-example to counting from the request's first byte: the node stops reading for ten seconds to slow a
    // client down, resumes, and closes the connection before it has read the rest.
    let now = connection.loop.milliseconds
    client.advance(
      to: now, isReading: !isReadingPaused && now - readingSince >= client.options.receiveMillisecondsMax)
    pump()
  }

  override func text(of refusal: ClientRefusal) -> Bytes { RESPWriter.encoded(closing: refusal) }

  override func forget() {
    client.unsubscribeAll()
    endAsking()
    (client.waiting, isServed) = (nil, false)
    noteWaiting()
    client = RESPConnection(id: client.id)
  }

  override func closed(_ connection: StreamConnection, reason: String) {
    clients.remove(client.id)
    super.closed(connection, reason: reason)
  }

  /// Queues a message for a subscribed client. For a keyspace notice, `event` is the change that it tells of.
  ///
  /// Counter-example to sending each message at once: a pipeline publishes 1,000 messages to 500 subscribers.
  /// The node spends five seconds in system calls, and sends no heartbeats.
  func deliver(_ message: inout ChannelMessage, for pattern: Bytes?, about event: KeyEvent?) {
    guard !isOver else { return }
    // The user may have changed since the client subscribed.
    if let users = context.access.users(for: client.session.login, at: connection.loop.milliseconds) {
      var meter = WorkMeter.forRights
      guard let rights = users.entry(for: client.session.login)?.rights,
        (try? rights.checkChannel(pattern ?? message.channel.name, isPattern: pattern != nil, &meter)) != nil
      else {
        sendMessages()
        return end(telling: [], "its user has lost the right to a channel")
      }
      if let event, !rights.maySee(event) { return }
    }
    let bytes = message.encoded(for: pattern, version: client.session.version)
    if hasMessages { messages += bytes } else { messages = bytes }
    if messages.count >= Self.messageBytesMax { sendMessages() }
  }

  var hasMessages: Bool { !messages.isEmpty }

  /// Whether the client is subscribed to channels, or blocked until a key changes.
  var awaitsChanges: Bool { client.subscriptions.count > 0 || waiter != nil }

  /// Closes the connection of a client that awaits changes. A blocked client gets the error with which Redis ends a wait.
  func dismiss(because reason: String) {
    guard waiter != nil else { return end(telling: [], reason) }
    // If its command is in progress and finds nothing, it must not wait again.
    isDismissed = true
    client.dismiss(because: reason)
    pump()
  }

  /// Sends the queued messages.
  func sendMessages() {
    guard hasMessages, !isOver else { return }
    send(exchange(&messages, with: []))
    // If a client doesn't read its messages, it loses the connection once they take too much memory.
    countMemory()
  }

  /// Sends the lines of commands to a monitor.
  func show(commands lines: Bytes) {
    guard !isOver else { return }
    let (login, request): (Login, Words) = (client.session.login, [Bytes("monitor".utf8)])
    // The user may have changed since the client sent MONITOR.
    if let users = context.access.users(for: login, at: connection.loop.milliseconds) {
      var meter = WorkMeter.forRights
      guard let rights = users.entry(for: login)?.rights, let info = CommandTable.command(of: request),
        (try? rights.check(request, info, in: client.session.namespace, &meter)) != nil
      else { return end(telling: [], "its user has lost the right to MONITOR") }
    }
    guard connection.pendingBytes < Monitors.unreadBytesMax else {
      return end(telling: [], "it doesn't keep up with MONITOR")
    }
    send(lines)
    countMemory()
  }

  private func send(_ bytes: Bytes) {
    context.statistics.byCommand.sentBytes &+= UInt64(bytes.count)
    connection.write(bytes)
  }

  /// Starts, continues, or ends the wait for an element, depending on the client's state.
  private func noteWaiting() {
    if let waiter, client.waiting == nil {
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
    if isAsking { clients.waiting.askingCount -= 1 }
    isAsking = false
  }

  private func wake() {
    client.wake()
    // The caller is still notifying other clients.
    connection.loop.async { [self] in pump() }
  }

  // MARK: - Between connection and replica

  override func pump() {
    seat.isFree = false
    guard !isPumping, !isYielding, !isOver else { return }
    guard !seat.isTaken else { return holdInput() }
    isPumping = true
    if isReadingPaused { client.noteNotReading(at: connection.loop.milliseconds) }
    // Stop serving the client until it reads its answers. A woken client must still take its turn, because no
    // other client was woken for its element.
    while connection.pendingBytes < client.options.outputBytesMax || client.waiting?.isWoken == true {
      // Leave the queue first. Otherwise, the next command could kill a client that passes its turn to this one.
      if waiter != nil, client.waiting == nil { noteWaiting() }
      if isDismissed { client.dismiss(because: Outage.reason) }
      (client.isDataFull, client.isCutOff) = (context.limiter.isFull, context.outage.isOn)
      if client.isDataFull { client.areDisksFull = context.limiter.isLimitedByDisks }
      client.users = context.access.users(for: client.session.login, at: client.arrival)
      let step = client.next(facts)
      if let loan = client.lendOutput() { encode(loan) }
      let output = client.takeOutput()
      send(output)
      if clients.channels.monitors.hasEntries {
        clients.tellMonitors(of: connection.remoteAddress, at: context.wallMicroseconds())
        // Counting the memory of a monitor can end any client.
        if isOver { break }
      }
      guard let step else {
        if client.state.writer.isLent { break }
        // Counter-example to continuing here: a client sends INFO nine thousand times at once. The node does
        // nothing else for a second, and the other nodes elect a new leader.
        if client.hasMore {
          yield()
          break
        }
        // If there was output, the client only stopped to have it sent, and can continue.
        if output.isEmpty { break }
        continue
      }
      carryOut(step)
      if client.isUnderway { break }
    }
    // Even if the client doesn't read, the memory of its long answer must count.
    if client.state.writer.hasUnmeasured, let loan = client.lendOutput() { encode(loan) }
    isPumping = false
    client.channels.renewBudget()
    settle()
  }

  /// Bounds what arrives while the client's requests are in a shared step.
  private func holdInput() {
    countMemory()
    if !isOver { settle(wantsReading: client.wantsReading(isBlocked: false), deadline: nil) }
  }

  private func encode(_ loan: RESPWriter.Loan) {
    clients.encoding.async { [clients, id = client.id, loop = connection.loop] in
      var loan = loan
      loan.encode()
      loop.async { [loan] in clients[id]?.resume(with: loan) }
    }
  }

  private func resume(with loan: RESPWriter.Loan) {
    guard !isOver else { return }
    client.takeBack(loan)
    pump()
  }

  private func yield() {
    isYielding = true
    connection.loop.async { [self] in
      isYielding = false
      pump()
    }
  }

  /// Runs a step. The handler stays alive until the answer arrives, which always happens.
  private func carryOut(_ step: RESPConnection.Step) {
    switch step {
    case .write(let calls), .read(let calls), .transaction(let calls, _):
      latest = calls
      context.limiter.noteUse(by: calls)
    case .watch, .namespaces, .access: break
    }
    let login = client.session.login
    switch step {
    case .write(let calls) where client.mayHaveToWait:
      clients.waiting.askingCount += 1
      clients.follow(replica)
      isAsking = true
      write(login.marking(.run(calls)), calls.count)
    case .write(let calls):
      write(login.marking(.run(calls)), calls.count, reads: client.countReads(among: calls))
    case .transaction(let calls, let watched): transact(calls, watched: watched, as: login)
    case .read(let calls):
      let count = calls.count
      read(login.marking(.run(calls))) { answer in
        self.answered(
          answer.map { if case .replies(let replies) = $0 { .replies(replies) } else { .done } }, count,
          reads: count, proposedAt: FeatureLevel.highest)
      }
    case .watch(var keys):
      if replica.currentStatus.level >= WatchedKey.levelOfAbsence {
        for index in keys.indices { keys[index].version = WatchedKey.absence }
      }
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
    case .access(let step):
      context.access.carryOut(step, as: login, from: connection.origin) { [self] answer in
        guard !isOver else { return }
        if case .loggedIn(.success(let login)) = answer {
          client.users = context.access.users(for: login, at: connection.loop.milliseconds)
        }
        client.answer(access: answer)
        pump()
      }
    }
  }

  /// Proposes a command that has `count` answers.
  private func write(_ command: KeyValueCommand, _ count: Int, reads: Int = 0) {
    let level = replica.committedLevel
    propose(command) { [self] in answered($0, count, reads: reads, proposedAt: level) }
  }

  /// Proposes a transaction. Below feature level 6, the log has no form for it, and it goes as a pipeline in one entry.
  private func transact(_ calls: [KeyValueCall], watched: [WatchedKey], as login: Login) {
    propose(login.marking(.run(calls, watched: watched, marks: .transaction))) { [self] result in
      // A pipeline would run only the calls outside of bundles.
      guard result == .failure(.notExecuted(.notSupportedYet)), !calls.contains(where: \.isBundle) else {
        return answered(result, 1, reads: 0, proposedAt: FeatureLevel.ofReservedCalls)
      }
      propose(login.marking(.run(calls, watched: watched))) { [self] in
        answered($0, 1, reads: 0, proposedAt: FeatureLevel.lowest)
      }
    }
  }

  private func answered(
    _ result: Result<KeyValueOutcome, ReplicaError>, _ count: Int, reads: Int, proposedAt level: UInt8
  ) {
    guard !isOver else { return }
    let (outcome, nanoseconds) = (RequestOutcome(result), connection.loop.nanoseconds &- arrival)
    context.statistics.requests.note(.resp, .read, outcome, times: reads, nanoseconds: nanoseconds)
    context.statistics.requests.note(.resp, .write, outcome, times: count - reads, nanoseconds: nanoseconds)
    if let laterArrival = laterArrival.take() { arrival = laterArrival }
    noteSlow(latest, microseconds: nanoseconds / 1_000)
    // A command that waits counts only the first time that it runs.
    if waiter == nil { countCommands(result, nanoseconds, level) }
    // A CONFIG SET must apply to the client's next command.
    if latest.contains(where: \.isReserved) { context.limiter.currentSettings() }
    // The request may be large, and no longer counts as memory of the client.
    latest = []
    client.answerTime = connection.loop.milliseconds
    isServed = false
    if case .failure(.notExecuted(.dataFull)) = result {
      client.areDisksFull = context.limiter.isLimitedByDisks
    }
    if waiter != nil, case .success(.replies(let replies)) = result {
      switch replies.first {
      // A client that found nothing may be woken again, and leave before it looks.
      case nil, .error?, .null?, .nullArray?: break
      default: isServed = true
      }
    }
    endAsking()
    client.answer(result, count: count, proposedAt: level)
    pump()
  }

  private func countCommands(
    _ result: Result<KeyValueOutcome, ReplicaError>, _ nanoseconds: UInt64, _ level: UInt8
  ) {
    switch result {
    case .success(.replies(let replies)):
      context.statistics.byCommand.note(latest, replies, proposedAt: level, nanoseconds: nanoseconds)
    case .failure: context.statistics.byCommand.note(latest, nil, proposedAt: level, nanoseconds: nanoseconds)
    case .success: break
    }
  }

  /// Adds a slow request to the log, unless the client was waiting on purpose.
  func noteSlow(_ calls: [KeyValueCall], microseconds: UInt64) {
    let settings = clients.settings
    guard settings.isSlow(microseconds: microseconds), client.waiting == nil,
      let latest = calls.first(where: { !$0.isReserved && !$0.isBundle })?.arguments
    else { return }
    settings.slow.note(
      latest, microseconds: microseconds, at: context.wallMicroseconds() / 1_000_000,
      by: connection.remoteAddress,
      client.session.shortName, max: settings.slowCountMax)
  }

  private func settle() {
    countMemory()
    guard !isOver else { return }
    noteWaiting()
    if client.subscriptions.count > 0 { clients.follow(replica) }
    context.statistics.note(connection.loop.milliseconds)
    if client.isFinished, client.state.wantsFile {
      transfer = transfer ?? RDBTransfer(for: self, as: client.session.login)
      transfer?.pump()
      return
    }
    if client.isFinished { return finish(client.takeOutput()) }
    settle(
      wantsReading: client.wantsReading(isBlocked: connection.pendingBytes >= client.options.outputBytesMax),
      deadline: client.nextDeadline)
    guard !isYielding, connection.pendingBytes == 0, client.isPlain else { return }
    seat.free(with: client.session)
    // A program may have put a handler of its own in front of this one, which must see all bytes.
    if case .none = connection.inPlaceHandler, connection.handler === self {
      connection.inPlaceHandler = self
    }
  }

  /// Closes the connection or ends a wait, at the request of another client.
  func end(isWaiting: Bool, isError: Bool) -> Bool {
    guard !isOver else { return false }
    if isWaiting {
      guard client.unblock(isError: isError) else { return false }
      connection.loop.async { [self] in pump() }
    } else {
      end(telling: [], "ended by another client")
    }
    return true
  }
}

// MARK: - Shared steps

extension RESPHandler: InPlaceHandler {
  func take(inPlace bytes: UnsafeRawBufferPointer) -> Bool {
    seat.isFree && !seat.isTaken && !isOver && sharedSteps.take(bytes, from: self)
  }

  /// Continues after a shared step that has answered all of the client's requests in it.
  func resume(sending output: UnsafeRawBufferPointer) {
    seat.isTaken = false
    guard !isOver else { return }
    connection.write(inPlace: output)
    if !seat.isFree || connection.pendingBytes > 0 { pump() }
  }

  /// Continues after a shared step that leaves calls to the connection. Without a result, they haven't run.
  func resume(
    _ calls: [KeyValueCall], of step: SharedStep, with result: Result<KeyValueOutcome, ReplicaError>?
  ) {
    seat.isTaken = false
    guard !isOver else { return }
    client.takeOver(calls, isWrite: step.isWrite, hasResult: result != nil)
    (latest, arrival, laterArrival) = (calls, step.arrival, nil)
    guard let result else { return pump() }
    if case .failure = result { noteFailure() }
    answered(result, calls.count, reads: step.isWrite ? 0 : calls.count, proposedAt: step.committedLevel)
  }

  /// Tells the connection of the latest command in a shared step.
  func passOnLastCommand() {
    if let number = seat.lastCommand.take() { client.note(lastCommand: SharedCommand.infos[Int(number)]) }
  }
}

extension RedisSettings {
  /// Whether a request that has taken this long belongs in the slow log.
  func isSlow(microseconds: UInt64) -> Bool {
    slowMicroseconds >= 0 && microseconds >= UInt64(slowMicroseconds)
  }
}
