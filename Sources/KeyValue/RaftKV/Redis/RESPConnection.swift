import RaftCore
import RaftServer
import RaftSystem
import RaftTransport

/// The Redis protocol on one connection, without I/O. Bytes go in and operations come out. Answers go in and bytes come out.
///
/// Requests take effect in order, and their answers have the same order. Those that have arrived together enter the
/// ``RESPPipeline``, which runs them in few groups. Each operation starts after the previous one is answered.
///
/// The shell calls ``received(_:at:)``. After that, and after each answer, it calls ``next(_:)`` until that
/// returns nil. It then sends ``takeOutput()``, and follows ``wantsReading`` and ``isFinished``.
package final class RESPConnection {
  let state: RESPRequestDispatcher
  let pipeline: RESPPipeline
  private let replies: PipelineResultHandler
  private let statistics: ClientStatistics
  private let reader: RESPRequestBuffer
  private let outputBytesMax: Int
  private var underway: PendingRESPOperationKind?
  /// The keys that the transaction in progress watches.
  private var watched: [WatchedKey] = []
  /// The memory use of a request that is in progress outside the pipeline, in bytes.
  private var operationBytes = 0
  /// Whether bytes have arrived since the node last began to confirm its users.
  private var hasNewInput = false
  /// Whether bytes have arrived during the latest operation.
  private var isInputLate = false
  /// The last message to the client.
  private var farewell: String?
  /// The time when the latest operation ended, in milliseconds. A wait in a pipeline starts only then.
  var answerTime: UInt64 = 0

  package init(
    id: UInt64, options: RESPOptions = RESPOptions(), statistics: ClientStatistics = ClientStatistics(),
    channels: PubSubRegistry = PubSubRegistry(), settings: RedisSettings = RedisSettings(),
    servers: OwnedServers = OwnedServers()
  ) {
    let server = ServerCommands(options: options, statistics: statistics, settings: settings)
    state = RESPRequestDispatcher(id: id, server: server, channels: channels, servers: servers)
    (pipeline, replies) = (state.pipeline, PipelineResultHandler(state))
    (self.statistics, reader, outputBytesMax) = (
      statistics, RESPRequestBuffer(options), options.outputBytesMax
    )
  }

  package var options: RESPOptions { state.server.options }
  var id: UInt64 { state.id }
  var channels: PubSubRegistry { state.channels }
  /// The time when bytes last arrived, in milliseconds.
  var arrival: UInt64 { reader.arrival }
  var isRequestOverdue: Bool { reader.isOverdue }
  var announcedBytes: Int? { reader.announcedBytes }

  /// Whether an operation is in progress. This matches the pattern, because Swift would copy the value to compare
  /// it with nil.
  var isUnderway: Bool { if case .none = underway { false } else { true } }

  /// The slots of the latest request group.
  var group: PipelinedRequestGroup { replies.group }
  /// The command that is waiting for an element; nil if there is none.
  var waiting: BlockedCall? { replies.waiting }
  var isWaiting: Bool { replies.isWaiting }
  /// Whether the client has ended its input.
  var isInputOver: Bool { replies.isInputOver }

  /// The time for the next call to ``advance(to:isReading:mayPause:)`` in milliseconds; nil if nothing is due.
  package var nextDeadline: UInt64? {
    // A deadline that has already passed would fire again and again until the command is answered.
    guard isWaiting, let waiting, !waiting.isOver, let deadline = waiting.nextTime else {
      return reader.deadline
    }
    return min(deadline, reader.deadline ?? .max)
  }

  /// Returns the description of this client for other clients.
  func description(_ facts: NodeInfoFields) -> ClientDescription {
    state.description(facts, waitingIn: waiting?.call.info, pipelineBytes: reader.heldBytes + operationBytes)
  }

  /// Releases all that the connection holds, without an answer.
  func removeAll() {
    (underway, replies.waiting, farewell, operationBytes) = (nil, nil, nil, 0)
    _ = reader.takeHeld()
    reader.discard()
    state.removeAll()
  }

  // MARK: - Bytes

  /// Handles bytes that arrived at `now`, in milliseconds on any monotonic clock.
  package func received(_ bytes: Bytes, at now: UInt64) {
    guard !state.isClosing else { return }
    (hasNewInput, isInputLate) = (true, isInputLate || isUnderway)
    state.progress.noteInput(bytes: bytes.count, at: now, isAtRest: isAtRest)
    reader.append(bytes, at: now)
  }

  /// Notes that the node isn't reading from the client at this time, in milliseconds.
  func noteNotReading(at now: UInt64) { reader.noteNotReading(at: now) }

  /// Handles the end of the client's input.
  package func inputEnded() {
    replies.isInputOver = true
    // An element should go to a client that is still connected.
    if !isUnderway, isWaiting { replies.endWaiting() }
  }

  /// Rejects the client with a message after all other answers, and closes the connection.
  private func turnAway(_ text: String, because reason: ClientDropReason) {
    guard !state.isClosing else { return }
    state.close(because: reason)
    farewell = text
    reader.discard()
  }

  /// Rejects a request that has taken too long to arrive, unless the client may pause. Time in which the node itself did
  /// not read doesn't count.
  package func advance(to now: UInt64, isReading: Bool, mayPause: Bool = false) {
    advanceWaiting(to: now)
    guard reader.checkOverdue(at: now, isReading: isReading) else { return }
    guard !mayPause else { return reader.extendDeadline(at: now) }
    turnAway(
      "ERR the request did not arrive whole within \(options.receiveMillisecondsMax) milliseconds",
      because: .slowRequest)
  }

  package func takeOutput() -> Bytes {
    if !isUnderway, pipeline.isEmpty, let text = farewell.take() { state.writer.write(.error(text)) }
    return state.writer.take()
  }

  /// Adds a message to the output, after the answers so far.
  func push(_ parts: [Reply]) { state.writer.write(push: parts) }

  /// Whether ``takeOutput()`` has more to return.
  var hasOutput: Bool { !state.writer.bytes.isEmpty || state.writer.hasRest }

  /// Hands out output that is better encoded on another thread; see ``RESPWriter/lend()``.
  func lendOutput() -> RESPWriter.EncodingJob? { state.writer.lend() }
  func takeBack(_ job: RESPWriter.EncodingJob) { state.writer.takeBack(job) }

  /// The connection's memory use in bytes.
  package var heldBytes: Int { reader.heldBytes &+ operationBytes &+ state.heldBytes }

  /// Whether all requests are answered and nothing is in progress.
  var isIdle: Bool {
    !isUnderway && pipeline.isEmpty && !hasOutput
  }
  /// Whether all input is answered, and no request or transaction is incomplete.
  private var isAtRest: Bool {
    !isUnderway && pipeline.isEmpty && reader.isEmpty && !state.transaction.isOpen
  }

  /// Whether closing the connection now could make a library repeat a write, and the cluster's settings forbid that.
  var mayRepeatWrite: Bool {
    let isUnfinished = state.followsWrite && (!isAtRest || state.progress.mayContinue)
    return (isUnfinished || isUnderway && group.work.isWrite)
      && state.server.settings.cluster().outageReplies == .tryAgain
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
    (state.isClosing || replies.isInputOver && reader.isDrained) && !isUnderway && pipeline.isEmpty
      && !state.writer.hasRest
  }

  // MARK: - Operations

  /// The maximum number of requests answered without access to data before other clients get their turn. Among
  /// commands on data, a turn costs a round trip, so twice as many are allowed, and light ones don't count.
  private static let turnMax = 64
  private var answeredCount = 0

  /// Whether ``next(_:)`` has stopped to let other clients run. The caller must call it again after them.
  package private(set) var hasMore = false

  /// Whether ``next(_:)`` may find a request. If not, the shell needn't update the conditions of the node.
  var hasRequests: Bool { !reader.isDrained || !pipeline.isEmpty }
  /// Whether requests have arrived that aren't in the pipeline yet.
  var hasUnacceptedRequests: Bool { !reader.isDrained }

  /// Whether an operation is in progress that begins with a transaction.
  var isExecuting: Bool {
    guard case .slots? = underway, case .transaction = pipeline.slots[pipeline.firstSlot] else {
      return false
    }
    return true
  }

  /// The calls of the operation in progress, and those whose replies the client may cache; nil if it has no calls.
  var calls: [KeyValueCall]? { if case .slots? = underway { pipeline.calls(of: group) } else { nil } }
  var cachedCalls: [KeyValueCall]? {
    if case .slots? = underway { pipeline.cachedCalls(of: group) } else { nil }
  }

  private var hasRoomForOutput: Bool { state.writer.bytes.count < outputBytesMax }

  /// Returns the next operation, or nil if there is none at the moment.
  @inline(__always)
  package func next(_ facts: () -> NodeInfoFields) -> RESPReplicaOperation? {
    hasMore = state.writer.hasRest
    return hasRequests && !hasMore && !isUnderway && hasRoomForOutput ? findOperation(facts) : nil
  }

  private func findOperation(_ facts: () -> NodeInfoFields) -> RESPReplicaOperation? {
    if isWaiting { return waiting?.isWoken == true ? begin(pipeline.repeatedGroup) : nil }
    if !pipeline.isEmpty { replies.answerReadySlots() }
    let isLate = exchange(&isInputLate, with: false)
    if !state.writer.hasRest, let operation = acceptRequests(facts) { return operation }
    // UNWATCH may have answered a WATCH in the first slot.
    if pipeline.watchingCount > 0 { replies.answerReadySlots() }
    guard !pipeline.isEmpty else {
      hasMore = hasMore || state.writer.hasRest || !reader.isDrained && !state.isClosing && hasRoomForOutput
      return nil
    }
    hasMore = false
    while let group = pipeline.nextGroup(isLate: isLate && !state.isDataFull) {
      let operation = begin(group)
      guard case .some = state.progress.rejection else { return operation }
      // The client will send the whole pipeline again. Reads fail too, or a shared connection might never come to rest.
      answer(.failure(.notExecuted(.busy)))
      replies.answerReadySlots()
      guard !pipeline.isEmpty else {
        hasMore = !reader.isDrained && !state.isClosing
        return nil
      }
    }
    underway = .watch
    return .watch(pipeline.keysToWatch)
  }

  /// Answers the requests that have arrived, or adds them to the pipeline. Returns the operation of one that does neither.
  private func acceptRequests(_ facts: () -> NodeInfoFields) -> RESPReplicaOperation? {
    answeredCount = 0
    defer { if state.transaction.isOpen { state.transaction.detach() } }
    while !hasMore, !state.isClosing, hasRoomForOutput, let request = takeRequest() {
      switch accept(request, facts) {
      case .accepted: continue
      case .putBack: return nil
      case .begun(let operation): return operation
      }
    }
    return nil
  }

  private enum DispatchResult {
    case accepted
    /// The request has to wait until the pipeline is empty.
    case putBack
    case begun(RESPReplicaOperation)
  }

  @inline(never)
  private func accept(_ request: consuming Words, _ facts: () -> NodeInfoFields) -> DispatchResult {
    guard pipeline.hasRoom(forCalls: 1, bytes: request.bytes.count) else { return putBack(request) }
    if state.mustClaimSlot, !state.claimSlot(for: request) { return noteAnswer(isLight: false) }
    guard let info = CommandTable.command(of: request) else {
      state.refuseUnknown(request)
      statistics.requests.note(.resp, .other)
      return noteAnswer(isLight: false)
    }
    let fault = state.fault(of: request, info, discarded: reader.refusal)
    guard case .none = fault, !state.transaction.isOpen, !info.isConnection else {
      return perform(request, info, fault: fault, facts)
    }
    state.accept(request, info)
    return .accepted
  }

  @inline(never)
  private func putBack(_ request: Words) -> DispatchResult {
    reader.putBack(request)
    return .putBack
  }

  /// Handles a request that doesn't become a call at once.
  @inline(never)
  private func perform(_ request: Words, _ info: CommandInfo, fault: String?, _ facts: () -> NodeInfoFields)
    -> DispatchResult
  {
    let part = info.part(for: request)
    let (role, isFaulty, callCount) = (CommandDispatchKind(part), fault != nil, pipeline.calls.count)
    guard pipeline.isEmpty || state.mayRunEarly(request, info, role, isFaulty: isFaulty) else {
      return putBack(request)
    }
    if !role.isLight || isFaulty { state.pipelineBytes = reader.heldBytes }
    let begun = state.perform(request, info, part, role, fault: fault, facts)
    // A transaction counts once it ends.
    if pipeline.calls.count == callCount { statistics.requests.note(.resp, .other) }
    guard let begun else {
      return noteAnswer(
        isLight: role.isLight && !isFaulty, endsTurn: role == .pubsub && channels.hasSubscribers)
    }
    (underway, operationBytes) = (begun.underway, request.memoryBytes)
    replies.group.work = RESPPipeline.CallProperties(mayShare: false)
    if case .access(.confirm) = begun.operation { hasNewInput = false }
    return .begun(begun.operation)
  }

  /// Counts a request for ``turnMax``. A PUBSUB that goes through all subscriptions ends the turn, because there may be hundreds of thousands.
  private func noteAnswer(isLight: Bool, endsTurn: Bool = false) -> DispatchResult {
    if pipeline.isEmpty || !isLight { answeredCount += 1 }
    hasMore = endsTurn || answeredCount >= (pipeline.isEmpty ? 1 : 2) * Self.turnMax || state.writer.hasRest
    return .accepted
  }

  private func begin(_ group: PipelinedRequestGroup) -> RESPReplicaOperation {
    (underway, replies.group) = (.slots, group)
    if group.work.isAlone { watched = exchange(&pipeline.watched, with: WatchedKeys()).keys }
    return operation(of: group)
  }

  /// Returns the operation of the group in progress.
  @inline(__always)
  func operation(of group: PipelinedRequestGroup) -> RESPReplicaOperation {
    let calls = pipeline.calls(of: group)
    if group.work.isAlone {
      return group.work.isWrite
        ? .transaction(calls, watched: watched) : .readTransaction(calls, watched: watched)
    }
    guard group.work.isWrite else { return .read(calls) }
    return .write(group.stopsAtWait ? [InternalOperationCall.marks(.stopsAtWait).call] + calls : calls)
  }

  @inline(__always)
  private func takeRequest() -> Words? {
    if let request = reader.takeHeld() { return request }
    // One confirmation of the users serves all requests that had arrived before it began.
    if hasNewInput || state.gate.isCurrent == false { state.gate.isCurrent = nil }
    do throws(RESPProtocolError) {
      guard let request = try reader.parse() else { return nil }
      statistics.countCommand()
      return request
    } catch {
      turnAway(error.text, because: .protocolError)
      return nil
    }
  }

  // MARK: - Answers

  /// Ends the operation in progress, and returns it.
  private func endOperation() -> PendingRESPOperationKind? {
    operationBytes = 0
    return underway.take()
  }

  /// Handles the result of a request group.
  ///
  /// - Parameters:
  ///   - start: The position of the client's first reply, if the group also had the calls of other clients.
  ///   - nanoseconds: The time since the requests arrived.
  package func answer(
    _ result: Result<KeyValueOutcome, ReplicaError>,
    sharedFrom start: Int? = nil, nanoseconds: UInt64 = 0
  ) {
    var tally = CompletedRequestCounts(outcome: RequestOutcomeMetricLabel(result), nanoseconds: nanoseconds)
    state.progress.advance(to: answerTime)
    switch endOperation() {
    case nil: return
    case .slots?:
      if replies.group.work.isAlone { watched = [] }
      replies.waitStart = max(arrival, answerTime)
      replies.answer(result, sharedFrom: start, &tally)
    case .config(let change)?:
      tally.note(isWrite: true)
      state.take(result, of: change)
    case .watch?, .namespaces?, .backup?, .access?: state.writer.write(.unreadable)
    }
    state.progress.noteAnswers(count: tally.reads + tally.writes)
    statistics.count(tally)
    state.owned?.count(tally)
  }

  /// Handles the result of an ``RESPReplicaOperation/watch(_:)``.
  package func answer(versions: Result<[WatchedKey], ReplicaError>) {
    guard case .watch? = endOperation() else { return }
    switch versions {
    // The user has lost the right since the request was checked.
    case .success([]): pipeline.answerWatches(with: .error(PermissionDenial.key([]).text))
    case .success(let keys):
      pipeline.watched.add(keys)
      pipeline.answerWatches(with: .ok)
    case .failure(let error):
      guard let text = state.errorText(for: RequestFailure(error)) else { return }
      pipeline.answerWatches(with: .error(text))
    }
    replies.answerReadySlots()
  }

  /// Handles the result of an ``RESPReplicaOperation/namespaces``.
  package func answer(namespaces: Result<[Bytes]?, ReplicaError>) {
    guard case .namespaces? = endOperation() else { return }
    switch namespaces {
    case .success(nil): state.writer.write(.error(PermissionDenial.command("namespaces").text))
    case .success(let names?) where names.count > ReplySizeLimit.namespaces:
      state.writer.write(
        .error(
          "ERR there are more than \(ReplySizeLimit.namespaces) namespaces; JSON clients can read them in pages"
        )
      )
    case .success(let names?): state.writer.write(.array(names.map { .bulk($0) }))
    case .failure(let error): state.write(RequestFailure(error))
    }
  }

  /// Handles the result of an ``RESPReplicaOperation/backup(_:)``.
  package func answer(backup reply: Reply) {
    if case .backup? = endOperation() { state.writer.write(reply) }
  }

  func answer(backup failure: RequestFailure) {
    if case .backup? = endOperation() { state.write(failure) }
  }

  /// Handles the result of an ``RESPReplicaOperation/access(_:)``.
  package func answer(access answer: UserTableResult) {
    guard case .access(let request)? = endOperation() else { return }
    if let rest = state.take(answer, to: request) { reader.putBack(rest) }
    if let failure = answer.failure { state.write(failure) }
  }
}

// MARK: - Waiting

extension RESPConnection {
  /// Notes that there may be an element to take. The caller must call ``next(_:)`` afterwards.
  func wake() { replies.waiting?.isWoken = true }

  /// Ends the wait at the request of another client. Returns false if this client isn't waiting.
  func unblock(isError: Bool) -> Bool {
    guard let waiting, !isUnderway, !waiting.isWoken else { return false }
    replies.endWaiting(with: isError ? .error("UNBLOCKED client unblocked via CLIENT UNBLOCK") : .nullArray)
    return true
  }

  /// Closes the connection after the answers so far, without later requests and retries. If an operation is in progress, or
  /// while ``mayRepeatWrite``, the caller must call this again after each answer.
  func dismiss(because reason: String) {
    if isWaiting, !isUnderway { replies.abandonWaiting(because: reason) }
    guard !mayRepeatWrite else { return }
    if !isUnderway { pipeline.removeAll() }
    state.close()
  }

  /// Ends the wait if it has timed out, or lets its command run again if that's due.
  private func advanceWaiting(to now: UInt64) {
    if let time = waiting?.retryTime, now >= time {
      replies.waiting?.retryTime = nil
      if time < waiting?.deadline ?? .max { wake() }
    }
    guard let waiting, let deadline = waiting.deadline, now >= deadline else { return }
    // If this client was woken, it must still look for the element, because no other client was woken for it.
    if isUnderway || waiting.isWoken { replies.waiting?.isOver = true } else { replies.endWaiting() }
  }

}
