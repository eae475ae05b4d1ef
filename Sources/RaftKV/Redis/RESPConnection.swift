import RaftCore
import RaftServer

/// The Redis protocol on one connection, as a value without I/O. Bytes go in and steps come out. Answers go
/// in and bytes come out.
///
/// Requests take effect in order, and their answers have the same order. Consecutive writes that have arrived
/// together form one step, and so do consecutive reads. So a client that sends many requests at once pays for
/// only a few. Each step starts after the previous one is answered.
///
/// The shell calls ``received(_:at:)``. After that, and after each answer, it calls ``next(_:)`` until that
/// returns nil. It then sends ``takeOutput()``, and follows ``wantsReading`` and ``isFinished``.
package struct RESPConnection: Sendable {
  package typealias Step = RESPStep
  typealias Underway = UnderwayStep

  private(set) var state: RESPClientState
  private var reader: RequestReader
  private var remainder = PipelineRemainder()
  private var underway: Underway?
  /// The command that is waiting for an element; nil if there is none.
  var waiting: WaitingCall?
  private var hasReadsAmongWrites = false
  /// Whether the latest group is a command that waits if it finds nothing.
  private(set) var mayHaveToWait = false
  /// The memory use of ``remainder`` and ``underway`` in bytes.
  private var stepBytes = 0
  private var isInputOver = false
  /// The last message to the client.
  private var farewell: String?
  /// The time when the latest step ended, in milliseconds. A wait in a pipeline starts only then.
  var answerTime: UInt64 = 0

  package init(
    id: UInt64, options: RESPOptions = RESPOptions(), statistics: ClientStatistics = ClientStatistics(),
    channels: Channels = Channels(), settings: RedisSettings = RedisSettings()
  ) {
    let server = ServerCommands(options: options, statistics: statistics, settings: settings)
    state = RESPClientState(id: id, server: server, channels: channels)
    reader = RequestReader(options)
  }

  package var options: RESPOptions { state.server.options }
  var id: UInt64 { state.id }
  var subscriptions: Subscriptions { state.subscriptions }
  var channels: Channels { state.subscriptions.registry }
  private var statistics: ClientStatistics { state.server.statistics }
  /// The time when bytes last arrived, in milliseconds.
  var arrival: UInt64 { reader.arrival }

  var session: RESPSession {
    get { state.session }
    set { state.session = newValue }
  }

  /// Whether the data has reached its limit, so that commands that may make it grow are rejected. The shell
  /// sets this before ``next(_:)``.
  package var isDataFull: Bool {
    get { state.isDataFull }
    set { state.isDataFull = newValue }
  }
  var isCutOff: Bool {
    get { state.isCutOff }
    set { state.isCutOff = newValue }
  }
  var areDisksFull: Bool {
    get { state.areDisksFull }
    set { state.areDisksFull = newValue }
  }

  /// The users, if requests need checks. The shell sets this before ``next(_:)``.
  package var users: UserTable? {
    get { state.gate.users }
    set { state.gate.users = newValue }
  }

  /// Whether a step is in progress. This matches the pattern, because Swift would copy the value to compare
  /// it with nil.
  var isUnderway: Bool { if case .none = underway { false } else { true } }

  /// The time for the next call to ``advance(to:isReading:)`` in milliseconds; nil if nothing is due.
  package var nextDeadline: UInt64? {
    // A deadline that has already passed would fire again and again until the command is answered.
    guard let waiting, !waiting.isOver, let deadline = waiting.deadline else { return reader.deadline }
    return min(deadline, reader.deadline ?? .max)
  }

  /// Returns the description of this client for other clients.
  func description(_ facts: ServerInfo) -> ClientDescription {
    state.description(facts, isWaiting: waiting != nil, pipelineBytes: reader.heldBytes + stepBytes)
  }

  /// Removes all subscriptions without an answer.
  mutating func unsubscribeAll() { state.subscriptions.removeAll() }

  // MARK: - Bytes

  /// Handles bytes that arrived at `now`, in milliseconds on any monotonic clock.
  package mutating func received(_ bytes: Bytes, at now: UInt64) {
    guard !state.isClosing else { return }
    reader.append(bytes, at: now)
  }

  /// Notes that the node isn't reading from the client at this time, in milliseconds.
  mutating func noteNotReading(at now: UInt64) { reader.noteNotReading(at: now) }

  /// Handles the end of the client's input.
  package mutating func inputEnded() {
    isInputOver = true
    // An element should go to a client that is still connected.
    if !isUnderway, waiting != nil { endWaiting() }
  }

  /// Rejects the client with a message after all other answers, and closes the connection.
  mutating func turnAway(_ text: String) {
    guard !state.isClosing else { return }
    state.close()
    farewell = text
    reader.discard()
  }

  /// Rejects a request that has taken too long to arrive. Time in which the node itself did not read doesn't
  /// count.
  package mutating func advance(to now: UInt64, isReading: Bool) {
    advanceWaiting(to: now)
    guard reader.checkOverdue(at: now, isReading: isReading) else { return }
    turnAway("ERR the request did not arrive whole within \(options.receiveMillisecondsMax) milliseconds")
  }

  package mutating func takeOutput() -> Bytes {
    if !isUnderway, let text = farewell {
      farewell = nil
      state.writer.write(.error(text))
    }
    return state.writer.take()
  }

  /// Hands out output that is better encoded on another thread; see ``RESPWriter/lend()``.
  mutating func lendOutput() -> RESPWriter.Loan? { state.writer.lend() }
  mutating func takeBack(_ loan: RESPWriter.Loan) { state.writer.takeBack(loan) }

  /// The connection's memory use in bytes.
  package var heldBytes: Int { reader.heldBytes + stepBytes + state.heldBytes }

  /// Whether all requests are answered and nothing is in progress.
  var isIdle: Bool {
    !isUnderway && remainder.isEmpty && state.writer.bytes.isEmpty && !state.writer.hasRest && waiting == nil
  }
  /// Whether the shell should read more requests.
  ///
  /// - Parameter isBlocked: Whether the client isn't reading its answers. Counter-example to not reading either: a
  ///   library writes a pipeline of 200,000 commands before it reads, and both sides wait for each other.
  func wantsReading(isBlocked: Bool) -> Bool {
    guard !state.isClosing else { return false }
    guard !isBlocked else { return reader.unparsedBytes < options.pipelineBytesMax }
    return reader.isDrained || reader.unparsedBytes < options.requestBytesMax
  }
  /// Whether the connection closes once all output is sent.
  package var isFinished: Bool {
    !isUnderway && remainder.isEmpty && waiting == nil && (state.isClosing || isInputOver && reader.isDrained)
      && !state.writer.hasRest
  }

  // MARK: - Shared steps

  /// Whether the connection holds no bytes and is in no special mode, so that ``SharedSteps`` may take its next requests.
  var isPlain: Bool {
    mutating get {
      isIdle && reader.isDrained && reader.deadline == nil && !isInputOver && !state.isClosing
        && !state.transaction.isOpen && state.subscriptions.count == 0 && !state.subscriptions.isMonitor
        && !state.writer.isSilent && state.writer.skipCount == 0
    }
  }

  /// Notes the latest command of a shared step.
  mutating func note(lastCommand: CommandInfo) { state.lastCommand = lastCommand }

  /// Takes over commands from a shared step. They come before all bytes that have arrived since.
  ///
  /// - Parameter hasResult: Whether ``answer(_:count:)`` follows. If not, the commands become the next step.
  mutating func takeOver(_ calls: [KeyValueCall], isWrite: Bool, hasResult: Bool) {
    (hasReadsAmongWrites, mayHaveToWait) = (false, false)
    stepBytes = calls.reduce(0) { $0 + $1.arguments.memoryBytes }
    if hasResult {
      underway = .group(calls, isWrite: isWrite)
      return
    }
    if isWrite {
      remainder.prepend(writes: calls, portion: calls.count)
    } else {
      remainder.prepend(reads: calls)
    }
  }

  // MARK: - Steps

  /// The maximum number of requests answered without access to data before other clients get their turn.
  private static let turnMax = 64

  /// Whether ``next(_:)`` has stopped to let other clients run. The caller must call it again after them.
  package private(set) var hasMore = false

  /// Returns the next step, or nil if there is none at the moment.
  package mutating func next(_ facts: () -> ServerInfo) -> Step? {
    hasMore = state.writer.hasRest
    guard !hasMore, !isUnderway, state.writer.bytes.count < options.outputBytesMax else { return nil }
    if let waiting { return waiting.isWoken ? begin([waiting.call], isWrite: !waiting.call.isRead) : nil }
    guard remainder.isEmpty else {
      let (calls, isWrite) = remainder.takeNext()
      return begin(calls, isWrite: isWrite)
    }
    stepBytes = 0
    var answered = 0
    var group = CommandGroup()
    while !state.isClosing, state.writer.bytes.count < options.outputBytesMax, let request = takeRequest() {
      if !state.transaction.isOpen, let (call, info) = dataCall(request) {
        guard group.takes(call, info, options) else {
          reader.putBack(request)
          break
        }
        stepBytes += request.memoryBytes
        state.lastCommand = info
        channels.monitors.note(request, info, in: call.namespace)
        continue
      }
      guard group.calls.isEmpty else {
        reader.putBack(request)
        break
      }
      let queued = state.transaction.bytes
      state.pipelineBytes = reader.heldBytes + stepBytes
      let begun = state.perform(request, discarded: reader.refusal, facts)
      // A transaction counts as a write once it ends.
      if case .transaction? = begun?.0 {} else { statistics.requests.note(.resp, .other) }
      if let (step, underway) = begun {
        (self.underway, hasReadsAmongWrites, mayHaveToWait) = (underway, false, false)
        stepBytes = underway.bytes + request.memoryBytes
        if case .transaction = step { stepBytes += queued }
        return step
      }
      answered += 1
      // PUBSUB may have gone through hundreds of thousands of channels.
      hasMore =
        answered == Self.turnMax || state.writer.hasRest
        || state.lastCommand?.name.hasPrefix("pubsub") == true
      if hasMore { return nil }
    }
    guard !group.calls.isEmpty else { return nil }
    if group.trailingReads > Self.trailingReadsMax {
      remainder.prepend(reads: group.calls.suffix(group.trailingReads))
      group.calls.removeLast(group.trailingReads)
    }
    (hasReadsAmongWrites, mayHaveToWait) = (group.isWrite && group.hasReads, group.isBlocking)
    return begin(group.calls, isWrite: group.isWrite)
  }

  /// Returns the number of reads in a group of commands.
  func countReads(among calls: [KeyValueCall]) -> Int {
    guard hasReadsAmongWrites else { return 0 }
    return calls.count { $0.isRead }
  }

  /// The maximum number of reads after the last write that stay in its group. All replicas execute them,
  /// which is wasteful if there are many.
  private static let trailingReadsMax = 16

  private mutating func begin(_ calls: [KeyValueCall], isWrite: Bool) -> Step {
    underway = .group(calls, isWrite: isWrite)
    return isWrite ? .write(calls) : .read(calls)
  }

  private mutating func takeRequest() -> Words? {
    if let request = reader.takeHeld() { return request }
    state.gate.isCurrent = false
    do throws(RESPProtocolError) {
      let request = try reader.parse()
      if request != nil { statistics.countCommand() }
      return request
    } catch {
      turnAway(error.text)
      return nil
    }
  }

  /// Returns a valid command on data. Returns nil if the request is of another kind, or has an error that is
  /// visible without the data.
  private func dataCall(_ request: Words) -> (call: KeyValueCall, info: CommandInfo)? {
    guard let info = CommandTable.command(of: request), !info.isConnection,
      state.fault(of: request, info, discarded: reader.refusal) == nil
    else { return nil }
    return (KeyValueCall(namespace: state.session.namespace, arguments: request), info)
  }

  // MARK: - Answers

  /// Handles the result of a ``Step/write(_:)``, ``Step/read(_:)``, or ``Step/transaction(_:watched:)``.
  ///
  /// - Parameter level: The feature level that was committed when a write was proposed.
  package mutating func answer(
    _ result: Result<KeyValueOutcome, ReplicaError>, count: Int,
    proposedAt level: UInt8 = FeatureLevel.highest
  ) {
    guard let ended = underway.take() else { return }
    defer { if remainder.isEmpty, waiting == nil { stepBytes = 0 } }
    if case .config(let change) = ended { return state.take(result, of: change) }
    switch result {
    case .success(.replies(let replies)): answer(ended, replies, count, level)
    case .success(.changed):
      if case .transaction = ended { state.writer.write(.nullArray) } else { answerUnreadable(count) }
    case .success: answerUnreadable(count)
    case .failure(let error):
      if keepsWaiting(after: error) { return }
      waiting = nil
      guard case .group(let calls, isWrite: true) = ended, hasReadsAmongWrites else {
        for _ in 0..<count { state.writer.write(reply(for: error)) }
        return
      }
      // Reads after the last write run again as queries. Reads between writes certainly had no effect.
      let isWrite = calls.map { !$0.isRead }
      let end = (isWrite.lastIndex(of: true) ?? 0) + 1
      for position in 0..<end {
        let refusal = ReplicaError.notExecuted(error.reason == .dataFull ? .busy : error.reason)
        state.writer.write(reply(for: isWrite[position] ? error : refusal))
      }
      remainder.prepend(reads: calls[end...])
    }
  }

  private mutating func answer(_ ended: Underway, _ replies: [Reply], _ count: Int, _ level: UInt8) {
    switch ended {
    case .group(let calls, let isWrite):
      if !isWrite {
        statistics.count(replies, to: calls)
      } else if hasReadsAmongWrites {
        let reads = zip(calls, replies).filter { $0.0.isRead }
        statistics.count(reads.map(\.1), to: reads.map(\.0))
      }
      var replies = replies
      if mayHaveToWait, calls.count == 1, replies.count == 1 {
        if WaitingCall.isNeeded(for: calls[0], after: replies[0], current: waiting) {
          return wait(for: calls[0], replies[0])
        }
        if let loss = waiting?.lossOfGroup(replies[0]) { replies = [loss] }
      }
      waiting = nil
      // From the first rejection on, no command has run. A rejected command may succeed if it runs on its
      // own.
      let refused = isWrite ? replies.firstIndex { $0.isOverBudget(proposedAt: level) } : nil
      let done = refused.map { max($0, 1) } ?? (isWrite ? calls.count : replies.count)
      for (call, reply) in zip(calls, replies).prefix(done) { state.writer.write(counted(reply, to: call)) }
      guard done < calls.count else { return }
      let rest = calls.dropFirst(done)
      if isWrite { remainder.prepend(writes: rest, portion: done) } else { remainder.prepend(reads: rest) }
    // Only a transaction with its mark is undone.
    case .transaction
    where level >= FeatureLevel.ofReservedCalls && replies.first?.isOverBudget(proposedAt: level) == true:
      guard case .error(let text) = replies[0] else { return }
      state.writer.write(.error("EXECABORT Transaction discarded because of: \(CommandError(text).message)"))
    case .transaction(let queued, let session):
      state.writer.write(queued, counted(replies, to: queued))
      self.session = session
      if let mode = session.replyMode { state.setReplyMode(mode) }
      if session.isKilled { state.close() }
    case .watch, .namespaces, .access, .config: answerUnreadable(count)
    }
  }

  /// Returns the reply to PUBLISH, which is the number of subscribers on this node. The state machine doesn't
  /// know them.
  private func counted(_ reply: Reply, to call: KeyValueCall) -> Reply {
    guard case .integer(0) = reply, !channels.isEmpty, let channel = call.arguments.publishedChannel else {
      return reply
    }
    return .integer(Int64(channels.receiverCount(of: channel)))
  }

  private func counted(_ replies: [Reply], to queued: [Transaction.Queued]) -> [Reply] {
    guard !channels.isEmpty else { return replies }
    var (replies, position) = (replies, 0)
    for item in queued where position < replies.count {
      if case .answered = item { continue }
      if case .call(let channel?) = item, case .integer = replies[position] {
        replies[position] = .integer(Int64(channels.receiverCount(of: channel)))
      }
      position += 1
    }
    return replies
  }

  private func reply(for error: ReplicaError) -> Reply {
    error == .notExecuted(.dataFull) && areDisksFull ? .error(Reply.disksFullText) : .failure(error)
  }

  private mutating func answerUnreadable(_ count: Int) {
    for _ in 0..<count { state.writer.write(.error("ERR the answer cannot be read")) }
  }

  /// Handles the result of a ``Step/watch(_:)``.
  package mutating func answer(versions: Result<[WatchedKey], ReplicaError>) {
    underway = nil
    switch versions {
    // The user has lost the right since the request was checked.
    case .success([]): state.writer.write(.error(Denial.key([]).text))
    case .success(let keys):
      state.transaction.watched.add(keys)
      state.writer.write(.ok)
    case .failure(let error): state.writer.write(.failure(error))
    }
  }

  /// Handles the result of a ``Step/namespaces``.
  package mutating func answer(namespaces: Result<[Bytes]?, ReplicaError>) {
    underway = nil
    switch namespaces {
    case .success(nil): state.writer.write(.error(Denial.command("namespaces").text))
    case .success(let names?) where names.count > AnswerLimit.namespaces:
      state.writer.write(
        .error(
          "ERR there are more than \(AnswerLimit.namespaces) namespaces; JSON clients can read them in pages")
      )
    case .success(let names?): state.writer.write(.array(names.map { .bulk($0) }))
    case .failure(let error): state.writer.write(.failure(error))
    }
  }

  /// Handles the result of a ``Step/access(_:)``.
  package mutating func answer(access answer: AccessAnswer) {
    guard case .access(let request)? = underway.take() else { return }
    stepBytes = 0
    if let rest = state.take(answer, to: request) { reader.putBack(rest) }
  }
}

// MARK: - Waiting

extension RESPConnection {
  /// Starts or continues the wait of a command that found nothing.
  private mutating func wait(for call: KeyValueCall, _ reply: Reply) {
    // The client may have left, and must not take an element. If it still reads, it needs an answer.
    guard !isInputOver, waiting?.isOver != true else { return endWaiting() }
    if waiting == nil { waiting = WaitingCall(call, reply, at: max(arrival, answerTime)) }
    waiting?.isWoken = false
  }

  /// Notes that there may be an element to take. The caller must call ``next(_:)`` afterwards.
  mutating func wake() { waiting?.isWoken = true }

  /// Ends the wait, by default with the reply that there was nothing to take.
  private mutating func endWaiting(with reply: Reply = .nullArray) {
    waiting = nil
    state.writer.write(reply)
  }

  /// Ends the wait at the request of another client. Returns false if this client isn't waiting.
  mutating func unblock(isError: Bool) -> Bool {
    guard let waiting, !isUnderway, !waiting.isWoken else { return false }
    endWaiting(with: isError ? .error("UNBLOCKED client unblocked via CLIENT UNBLOCK") : .nullArray)
    return true
  }

  /// Closes the connection after the answers so far, and that of a step in progress. Later requests don't run.
  mutating func dismiss(because reason: String) {
    if waiting != nil, !isUnderway { endWaiting(with: .error("UNBLOCKED \(reason)")) }
    remainder = PipelineRemainder()
    state.close()
  }

  /// Ends the wait if it has timed out.
  private mutating func advanceWaiting(to now: UInt64) {
    guard let waiting, let deadline = waiting.deadline, now >= deadline else { return }
    // If this client was woken, it must still look for the element, because no other client was woken for it.
    if isUnderway || waiting.isWoken { self.waiting?.isOver = true } else { endWaiting() }
  }

  /// Whether a failed command continues to wait, or has just timed out.
  private mutating func keepsWaiting(after error: ReplicaError) -> Bool {
    guard let waiting, !isInputOver, WaitingCall.survives(error) else { return false }
    if waiting.isOver { endWaiting() } else { wake() }
    return true
  }
}
