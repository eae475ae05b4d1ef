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
  /// An operation for the replica.
  package enum Step: Hashable, Sendable {
    /// Commands that change data, each with its own answer.
    case write([KeyValueCall])
    /// Read-only commands.
    case read([KeyValueCall])
    /// Commands that run atomically if no watched key has changed.
    case transaction([KeyValueCall], watched: [WatchedKey])
    /// Gets the versions of keys.
    case watch([WatchedKey])
    /// Gets the names of all namespaces.
    case namespaces
    /// A step that needs the list of users.
    case access(AccessStep)
  }

  /// The step in progress.
  enum Underway: Hashable, Sendable {
    case group([KeyValueCall], isWrite: Bool)
    /// A transaction. If it runs, the session has these settings afterwards.
    case transaction([Queued], RESPSession)
    case watch
    case namespaces
    /// A step on behalf of this request, which is then answered or checked again.
    case access(Words)
  }

  /// A command of a running transaction.
  enum Queued: Hashable, Sendable {
    /// A command on data. If it publishes a message, `channel` is set, because the state machine doesn't know
    /// the subscribers.
    case call(channel: Bytes?)
    /// A command without data access. Its answer is already encoded for a version of the protocol.
    case answered(Bytes, version: Int)
  }

  package let options: RESPOptions
  let id: UInt64
  /// The statistics shared by all connections of the node.
  let statistics: ClientStatistics
  /// Whether the data has reached its limit, so that commands that may make it grow are rejected. The shell
  /// sets this before ``next(_:)``.
  package var isDataFull = false
  /// The users, if requests need checks. The shell sets this before ``next(_:)``.
  package var users: UserTable?
  /// Whether the node knows the latest users, for a request that is checked again.
  var isAccessCurrent = false
  /// The client's description for `ACL LOG`, and the time, while its password is checked.
  var loginNote: (client: String, time: UInt64)?
  private var parser: RESPParser
  var writer = RESPWriter()
  /// A request that did not fit into the previous step.
  private var held: Words? {
    didSet { heldRequestBytes = held.map { Self.memory(of: $0) } ?? 0 }
  }
  private var heldRequestBytes = 0
  /// The remaining commands of a group, because the earlier ones had large answers or took a lot of work.
  private var left: [KeyValueCall] = []
  /// The number of these commands in the next step. Counter-example to proposing all remaining writes each
  /// time: if each of a thousand writes uses the full budget of a log entry, the log would hold half a
  /// million of them.
  private var leftPortion = 0
  private var isLeftWrite = false
  private var hasReadsAmongWrites = false
  /// Whether the latest group is a command that waits if it finds nothing.
  private(set) var mayHaveToWait = false
  private var underway: Underway?
  /// The command that is waiting for an element; nil if there is none.
  var waiting: WaitingCall?
  /// The client's subscriptions.
  var subscriptions = Subscriptions()
  let channels: Channels
  /// The latest command, for CLIENT LIST.
  var lastCommand: CommandInfo?
  /// The memory use of ``left`` and ``underway`` in bytes.
  private var stepBytes = 0
  /// Whether a step is in progress. This matches the pattern, because Swift would copy the value to compare
  /// it with nil.
  var isUnderway: Bool { if case .none = underway { false } else { true } }
  /// Whether further requests are ignored.
  private(set) var isClosing = false
  private(set) var isInputOver = false
  /// The last message to the client.
  private var farewell: String?
  /// Whether everything that has arrived has been parsed.
  private var isDrained = true
  /// The time when bytes last arrived, in milliseconds.
  private(set) var arrival: UInt64 = 0
  /// The time when the latest step ended, in milliseconds. A wait in a pipeline starts only then.
  var answerTime: UInt64 = 0
  /// The deadline for the rest of an incomplete request, in milliseconds; nil if there is none.
  private var requestDeadline: UInt64?
  /// The time for the next call to ``advance(to:isReading:)`` in milliseconds; nil if nothing is due.
  package var nextDeadline: UInt64? {
    // A deadline that has already passed would fire again and again until the command is answered.
    guard let waiting, !waiting.isOver, let deadline = waiting.deadline else { return requestDeadline }
    return min(deadline, requestDeadline ?? .max)
  }

  var session = RESPSession() {
    didSet { writer.version = session.version }
  }

  // The state of the transaction.
  var queue: [Words]?
  var queuedBytes = 0
  var isAborted = false
  var watched = WatchedKeys()

  package init(
    id: UInt64, options: RESPOptions = RESPOptions(), statistics: ClientStatistics = ClientStatistics(),
    channels: Channels = Channels()
  ) {
    self.channels = channels
    self.id = id
    self.options = options
    self.statistics = statistics
    parser = RESPParser(wordBytesMax: options.valueBytesMax)
  }

  // MARK: - Bytes

  /// Handles bytes that arrived at `now`, in milliseconds on any monotonic clock.
  package mutating func received(_ bytes: Bytes, at now: UInt64) {
    guard !isClosing else { return }
    isDrained = false
    arrival = now
    parser.append(bytes)
  }

  /// Handles the end of the client's input.
  package mutating func inputEnded() {
    isInputOver = true
    // An element should go to a client that is still connected.
    if !isUnderway, waiting != nil { endWaiting() }
  }

  /// Rejects the client with a message after all other answers, and closes the connection.
  mutating func turnAway(_ text: String) {
    guard !isClosing else { return }
    isClosing = true
    farewell = text
    parser = RESPParser(wordBytesMax: options.valueBytesMax)
    requestDeadline = nil
  }

  /// Rejects a request that has taken too long to arrive. Time in which the node itself did not read doesn't
  /// count.
  package mutating func advance(to now: UInt64, isReading: Bool) {
    advanceWaiting(to: now)
    guard let requestDeadline, now >= requestDeadline else { return }
    guard isReading, isDrained else {
      self.requestDeadline = now &+ options.receiveMillisecondsMax
      return
    }
    turnAway("ERR the request did not arrive whole within \(options.receiveMillisecondsMax) milliseconds")
  }

  /// Ignores further requests. The connection closes once all output is sent.
  mutating func close() { isClosing = true }

  package mutating func takeOutput() -> Bytes {
    if !isUnderway, let text = farewell {
      farewell = nil
      writer.write(.error(text))
    }
    return writer.take()
  }

  /// The connection's memory use in bytes.
  package var heldBytes: Int {
    parser.heldBytes + writer.bytes.count + heldRequestBytes + stepBytes + watched.bytes + session.bytes
      + queuedBytes + subscriptions.bytes
  }

  static func memory(of request: Words) -> Int {
    request.bytes.count + 4 * request.count + RESPParser.requestOverheadBytes
  }

  /// Whether all requests are answered and nothing is in progress.
  var isIdle: Bool { !isUnderway && left.isEmpty && writer.bytes.isEmpty && waiting == nil }
  /// Whether the shell should read more requests.
  var wantsReading: Bool { !isClosing && (isDrained || parser.heldBytes < options.requestBytesMax) }
  /// Whether the connection closes once all output is sent.
  package var isFinished: Bool {
    !isUnderway && left.isEmpty && waiting == nil && (isClosing || isInputOver && isDrained)
  }

  // MARK: - Steps

  /// The maximum number of requests answered without access to data before other clients get their turn.
  private static let turnMax = 64

  /// Whether ``next(_:)`` has stopped to let other clients run. The caller must call it again after them.
  package private(set) var hasMore = false

  /// Returns the next step, or nil if there is none at the moment.
  package mutating func next(_ facts: () -> RESPFacts) -> Step? {
    hasMore = false
    guard !isUnderway, writer.bytes.count < options.outputBytesMax else { return nil }
    if let waiting {
      let isWrite = CommandTable.command(of: waiting.call.arguments)?.isWrite ?? true
      return waiting.isWoken ? begin(isWrite ? .write([waiting.call]) : .read([waiting.call])) : nil
    }
    guard left.isEmpty else {
      // Reads that did not fit into a log entry run as queries, which allow larger answers.
      let isRead = { (call: KeyValueCall) in CommandTable.command(of: call.arguments)?.isWrite == false }
      let readCount = isLeftWrite ? left.firstIndex { !isRead($0) } ?? left.count : 0
      let calls = Array(left.prefix(readCount > 0 ? readCount : leftPortion))
      left.removeFirst(calls.count)
      return begin(isLeftWrite && readCount == 0 ? .write(calls) : .read(calls))
    }
    stepBytes = 0
    var answered = 0
    var group = CommandGroup()
    while !isClosing, writer.bytes.count < options.outputBytesMax, let request = takeRequest() {
      if queue == nil, let (call, info) = dataCall(request) {
        guard group.takes(call, info, options) else {
          held = request
          break
        }
        stepBytes += Self.memory(of: request)
        lastCommand = info
        continue
      }
      guard group.calls.isEmpty else {
        held = request
        break
      }
      let queued = queuedBytes + watched.bytes
      let begun = perform(request, facts)
      // A transaction counts as a write once it ends.
      if case .transaction? = begun?.0 {} else { statistics.requests.note(.resp, .other) }
      if let (step, underway) = begun {
        self.underway = underway
        stepBytes = underway.bytes + Self.memory(of: request)
        if case .transaction = step { stepBytes += queued }
        return step
      }
      answered += 1
      hasMore = answered == Self.turnMax
      if hasMore { return nil }
    }
    guard !group.calls.isEmpty else { return nil }
    if group.trailingReads > Self.trailingReadsMax {
      left = Array(group.calls.suffix(group.trailingReads))
      (leftPortion, isLeftWrite) = (.max, false)
      group.calls.removeLast(group.trailingReads)
    }
    (hasReadsAmongWrites, mayHaveToWait) = (group.isWrite && group.hasReads, group.isBlocking)
    return begin(group.isWrite ? .write(group.calls) : .read(group.calls))
  }

  /// Returns the number of reads in a group of commands.
  func countReads(among calls: [KeyValueCall]) -> Int {
    guard hasReadsAmongWrites else { return 0 }
    return calls.count { CommandTable.command(of: $0.arguments)?.isWrite == false }
  }

  /// The maximum number of reads after the last write that stay in its group. All replicas execute them,
  /// which is wasteful if there are many.
  private static let trailingReadsMax = 16

  private mutating func begin(_ step: Step) -> Step {
    switch step {
    case .write(let calls): underway = .group(calls, isWrite: true)
    case .read(let calls): underway = .group(calls, isWrite: false)
    case .transaction, .watch, .namespaces, .access: break
    }
    return step
  }

  private mutating func takeRequest() -> Words? {
    if let request = held {
      held = nil
      return request
    }
    isAccessCurrent = false
    do throws(RESPProtocolError) {
      let request = try parser.next()
      isDrained = request == nil
      let isWaiting = isDrained && parser.isInRequest
      requestDeadline = isWaiting ? requestDeadline ?? arrival &+ options.receiveMillisecondsMax : nil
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
    guard let info = CommandTable.command(of: request), !info.isConnection, fault(of: request, info) == nil
    else { return nil }
    return (KeyValueCall(namespace: session.namespace, arguments: request), info)
  }

  /// Returns the error in a request that is visible without the data.
  func fault(of request: Words, _ info: CommandInfo) -> String? {
    guard info.accepts(argumentCount: request.count) else {
      return "ERR wrong number of arguments for '\(info.name)' command"
    }
    if let refusal = parser.refusal ?? listeningFault(info) { return refusal }
    if let denial = denial(of: request, info) { return denial.text }
    if isDataFull, mayGrowData(request, info) { return Self.dataFull }
    let longest = request.longest
    if longest > options.valueBytesMax { return RESPParser.tooLong(longest, limit: options.valueBytesMax) }
    if let fault = info.lengthFault?(request, options.valueBytesMax) { return fault.text }
    for position in info.keyIndices(of: request)
    where request.length(of: position) > options.keyBytesMax {
      return
        "ERR key is too long (\(request.length(of: position)) bytes; the limit is \(options.keyBytesMax))"
    }
    return nil
  }

  /// Whether a command, or the transaction that it executes, may make the data grow.
  private func mayGrowData(_ request: Words, _ info: CommandInfo) -> Bool {
    info.name == "exec" ? (queue ?? []).contains { $0.mayGrowData } : request.mayGrowData
  }

  // MARK: - Answers

  /// Handles the result of a ``Step/write(_:)``, ``Step/read(_:)``, or ``Step/transaction(_:watched:)``.
  package mutating func answer(_ result: Result<KeyValueOutcome, ReplicaError>, count: Int) {
    guard let ended = underway.take() else { return }
    defer { if left.isEmpty, waiting == nil { stepBytes = 0 } }
    switch result {
    case .success(.replies(let replies)): answer(ended, replies, count)
    case .success(.changed):
      if case .transaction = ended { writer.write(.nullArray) } else { answerUnreadable(count) }
    case .success: answerUnreadable(count)
    case .failure(let error):
      if keepsWaiting(after: error) { return }
      waiting = nil
      guard case .group(let calls, isWrite: true) = ended, hasReadsAmongWrites else {
        for _ in 0..<count { writer.write(.error(Self.text(of: error))) }
        return
      }
      // Reads after the last write run again as queries. Reads between writes certainly had no effect.
      let isWrite = calls.map { CommandTable.command(of: $0.arguments)?.isWrite ?? true }
      let end = (isWrite.lastIndex(of: true) ?? 0) + 1
      for position in 0..<end {
        let refusal = ReplicaError.notExecuted(error.reason == .dataFull ? .busy : error.reason)
        writer.write(.error(Self.text(of: isWrite[position] ? error : refusal)))
      }
      // Commands that were already left over still need their answers.
      if left.isEmpty { (leftPortion, isLeftWrite) = (.max, false) }
      left.insert(contentsOf: calls[end...], at: 0)
    }
  }

  private mutating func answer(_ ended: Underway, _ replies: [Reply], _ count: Int) {
    switch ended {
    case .group(let calls, let isWrite):
      if !isWrite {
        statistics.count(replies, to: calls)
      } else if hasReadsAmongWrites {
        let reads = zip(calls, replies).filter { CommandTable.command(of: $0.0.arguments)?.isWrite == false }
        statistics.count(reads.map(\.1), to: reads.map(\.0))
      }
      if hasToWait(calls, replies) { return wait(for: calls[0], replies[0]) }
      let replies = lossOfGroup(replies).map { [$0] } ?? replies
      waiting = nil
      // From the first rejection on, no command has run. A rejected command may succeed if it runs on its
      // own.
      let refused = isWrite ? replies.firstIndex(where: WorkMeter.isRefusal) : nil
      let done = refused.map { max($0, 1) } ?? (isWrite ? calls.count : replies.count)
      for (call, reply) in zip(calls, replies).prefix(done) { writer.write(counted(reply, to: call)) }
      guard done < calls.count else { return }
      // Writes that were already left over must still go through the log.
      if isWrite || left.isEmpty { (leftPortion, isLeftWrite) = (isWrite ? done : .max, isWrite) }
      left.insert(contentsOf: calls.dropFirst(done), at: 0)
    case .transaction(let queued, let session):
      writer.write(queued, counted(replies, to: queued))
      self.session = session
      if let mode = session.replyMode { setReplyMode(mode) }
      if session.isKilled { close() }
    case .watch, .namespaces, .access: answerUnreadable(count)
    }
  }

  /// Returns the reply to PUBLISH, which is the number of subscribers on this node. The state machine doesn't
  /// know them.
  private func counted(_ reply: Reply, to call: KeyValueCall) -> Reply {
    guard case .integer(0) = reply, !channels.isEmpty, let channel = Self.channel(of: call.arguments) else {
      return reply
    }
    return .integer(Int64(channels.receiverCount(of: channel)))
  }

  private func counted(_ replies: [Reply], to queued: [Queued]) -> [Reply] {
    let replies = replies.map(\.withoutWaiting)
    guard !channels.isEmpty else { return replies }
    let names = queued.compactMap { item -> Bytes?? in
      if case .call(let channel) = item { .some(channel) } else { nil }
    }
    return zip(replies, names).map { reply, channel -> Reply in
      guard case .integer = reply else { return reply }
      return channel.map { .integer(Int64(channels.receiverCount(of: $0))) } ?? reply
    }
  }

  /// Returns the channel on which a request publishes a message, or nil if it doesn't.
  static func channel(of request: Words) -> Bytes? {
    request.count == 3 && lowered(request[0]) == "publish" ? request[1] : nil
  }

  private mutating func answerUnreadable(_ count: Int) {
    for _ in 0..<count { writer.write(.error("ERR the answer cannot be read")) }
  }

  /// Handles the result of a ``Step/watch(_:)``.
  package mutating func answer(versions: Result<[WatchedKey], ReplicaError>) {
    underway = nil
    switch versions {
    // The user has lost the right since the request was checked.
    case .success([]): writer.write(.error(Denial.key([]).text))
    case .success(let keys):
      watched.add(keys)
      writer.write(.ok)
    case .failure(let error): writer.write(.error(Self.text(of: error)))
    }
  }

  /// Handles the result of a ``Step/namespaces``.
  package mutating func answer(namespaces: Result<[Bytes]?, ReplicaError>) {
    underway = nil
    switch namespaces {
    case .success(nil): writer.write(.error(Denial.command("namespaces").text))
    case .success(let names?) where names.count > AnswerLimit.namespaces:
      writer.write(
        .error(
          "ERR there are more than \(AnswerLimit.namespaces) namespaces; JSON clients can read them in pages")
      )
    case .success(let names?): writer.write(.array(names.map { .bulk($0) }))
    case .failure(let error): writer.write(.error(Self.text(of: error)))
    }
  }

  /// Handles the result of a ``Step/access(_:)``.
  package mutating func answer(access answer: AccessAnswer) {
    guard case .access(let request)? = underway.take() else { return }
    stepBytes = 0
    held = take(answer, to: request)
  }
}

extension RESPConnection.Underway {
  /// The memory use in addition to the request itself, in bytes.
  fileprivate var bytes: Int {
    guard case .transaction(let items, _) = self else { return 0 }
    return items.reduce(0) { if case .answered(let bytes, _) = $1 { $0 + bytes.count + 64 } else { $0 + 64 } }
  }
}
