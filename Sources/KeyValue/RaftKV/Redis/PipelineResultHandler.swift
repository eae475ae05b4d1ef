import RaftCore
import RaftServer

/// Turns the results of groups into the replies of the first slots in an ``RESPPipeline``. It decides which calls run again, and
/// which command waits.
final class PipelineResultHandler {
  private let state: RESPRequestDispatcher
  private let pipeline: RESPPipeline
  private var channels: PubSubRegistry { state.channels }
  private var counts: CommandCounts { state.counts }
  /// The slots of the latest group.
  var group = PipelinedRequestGroup()
  /// The first command of the pipeline, if it's waiting for an element.
  var waiting: BlockedCall?
  /// The time from which a new wait counts, in milliseconds.
  var waitStart: UInt64 = 0
  /// Whether the client has ended its input.
  var isInputOver = false
  /// Whether the next reply is a rejection that a write has overtaken.
  private var isOvertaken = false

  init(_ state: RESPRequestDispatcher) {
    (self.state, pipeline) = (state, state.pipeline)
  }

  /// Whether a command waits for an element.
  var isWaiting: Bool { if case .none = waiting { false } else { true } }

  /// Handles the result of ``group``.
  func answer(
    _ result: Result<KeyValueOutcome, ReplicaError>, sharedFrom start: Int?,
    _ tally: inout CompletedRequestCounts
  ) {
    guard !pipeline.hasOtherNamespaces else {
      return answerAcrossNamespaces(result, sharedFrom: start, &tally)
    }
    take(result, sharedFrom: start, &tally)
    state.traffic.add(tally)
  }

  /// Does the same, and counts each request that it answers in its own namespace.
  @inline(never)
  private func answerAcrossNamespaces(
    _ result: Result<KeyValueOutcome, ReplicaError>, sharedFrom start: Int?,
    _ tally: inout CompletedRequestCounts
  ) {
    var requests: [(call: KeyValueCall, work: RESPPipeline.CallProperties, offset: Int)] = []
    var offset = 0
    for work in pipeline.slots[pipeline.firstSlot..<group.end].lazy.map(\.work) where work.callCount > 0 {
      offset += work.callCount
      requests.append((pipeline.calls[pipeline.firstCall + offset - 1], work, offset - 1))
    }
    take(result, sharedFrom: start, &tally)
    for (call, work, offset) in requests.prefix(tally.reads + tally.writes) {
      var own = CompletedRequestCounts(outcome: tally.outcome, nanoseconds: 0)
      own.note(isWrite: work.isWrite)
      if !work.isWrite, work.callCount == 1, case .success(.replies(let replies)) = result,
        case let position = (start ?? 0) + offset, position < replies.count
      {
        own.noteValues(in: replies[position], of: call.info)
      }
      if !call.namespace.isEmpty { state.statistics.namespaces.counts(of: call.namespace).add(own) }
    }
  }

  private func take(
    _ result: Result<KeyValueOutcome, ReplicaError>, sharedFrom start: Int?,
    _ tally: inout CompletedRequestCounts
  ) {
    switch result {
    case .success(.replies(let replies)) where !group.work.isAlone:
      answerSlots(replies, sharedFrom: start, &tally)
    case .success(let outcome) where group.work.isAlone: answerTransaction(outcome, &tally)
    case .success: fail(.unknown(.unreadable), isShared: false, &tally)
    case .failure(let error): fail(error, isShared: start != nil, &tally)
    }
  }

  /// Writes the replies of the first slots, as long as they need no group.
  func answerReadySlots() {
    var place = pipeline.firstSlot
    while place < pipeline.slots.count, answerIfReady(at: place) { place += 1 }
    pipeline.remove(upTo: place, callCount: 0)
  }

  @discardableResult
  private func answerIfReady(at place: Int) -> Bool {
    switch pipeline.slots[place] {
    case .reply(let reply): state.writer.write(reply)
    case .replyMode(let mode): state.writer.set(mode)
    case .unwatch: pipeline.watched.removeAll()
    case .call, .transaction, .watch: return false
    }
    return true
  }

  /// Answers the slots whose calls have ended. The others run again.
  private func answerSlots(
    _ replies: [Reply], sharedFrom start: Int?, _ tally: inout CompletedRequestCounts
  ) {
    let first = min(start ?? 0, replies.count)
    let end = min(first + group.work.callCount, replies.count)
    // From the first rejection on, no command has run. A rejection is final only for a request that had the whole
    // budget. Counter-example: a client's SET is rejected because another client has popped a million elements.
    var done = first
    while done < end, !replies[done].isOverBudget { done += 1 }
    if done == first, start == nil {
      let work = pipeline.slots[pipeline.firstSlot].work
      // A read that didn't fit into an entry gets another try as a query.
      if work.isWrite == group.work.isWrite { done = min(work.callCount, end) }
    }
    let isRepeated = isWaiting
    let (place, count) = write(replies, in: first..<done, &tally)
    if !isRepeated {
      counts.note(
        pipeline.calls, in: pipeline.firstCall..<pipeline.firstCall + count + (isWaiting ? 1 : 0), replies,
        from: first,
        nanoseconds: tally.nanoseconds)
    }
    if place < group.end, !isRepeated {
      let isAtLongReplies = done == end && end - first < group.work.callCount && !isWaiting
      let portion =
        isAtLongReplies
        ? max(2 * count, 4) : group.stopsAtWait && done == end ? max(2 * count, Self.portionAfterWait) : count
      pipeline.retry(
        inPortionsOf: group.work.isWrite && start == nil && portion > 0 ? portion : nil,
        grows: isAtLongReplies
      )
    } else if group.work.isWrite {
      pipeline.growPortion()
    }
    pipeline.remove(upTo: place, callCount: count)
    if isWaiting, let call = waiting?.call { pipeline.replaceFirstCall(by: call) }
  }

  /// The minimum number of calls in the groups after a command that has found nothing.
  private static var portionAfterWait: Int { 64 }

  /// Writes the replies in a range, and the ready ones between them. Returns the position of the first slot that is
  /// left, and the number of calls before it.
  private func write(_ replies: [Reply], in range: Range<Int>, _ tally: inout CompletedRequestCounts) -> (
    place: Int, count: Int
  ) {
    var (place, next) = (pipeline.firstSlot, range.lowerBound)
    let (distance, hasSubscribers) = (pipeline.firstCall - next, channels.hasSubscribers)
    writing: while place < group.end, next < range.upperBound {
      switch pipeline.slots[place] {
      case .call(let work):
        let reply = replies[next]
        tally.note(isWrite: work.isWrite)
        if !work.isWrite { tally.noteValues(in: reply, of: pipeline.calls[next + distance].info) }
        if case .error = reply { noteLaterWrites(from: place, replies[next..<range.upperBound]) }
        if work.mayWait {
          guard let last = lastReply(to: pipeline.calls[next + distance], after: reply) else { break writing }
          write(result: last)
        } else if hasSubscribers, case .integer(0) = reply,
          let channel = pipeline.calls[next + distance].publishedChannel
        {
          // The state machine doesn't know the subscribers.
          state.writer.write(.integer(Int64(channels.receiverCount(of: channel))))
        } else {
          write(result: reply)
        }
        if work.isWrite, !reply.isAboutFreeze { state.progress.noteWrite() }
        next += 1
      case .transaction(let work, let details):
        guard next + work.callCount <= range.upperBound else { break writing }
        tally.note(isWrite: work.isWrite)
        if case .error(let text) = replies[next] {
          noteLaterWrites(from: place, replies[next..<range.upperBound])
          discard(because: text)
        } else {
          if work.isWrite { state.progress.noteWrite() }
          state.conclude(details, with: replies[next + 1..<next + work.callCount])
        }
        next += work.callCount
      case .watch(_, let exec):
        // If its transaction hasn't run, the reads before that must run again, once the keys are watched.
        guard let exec,
          pipeline.slots[place...exec].reduce(next, { $0 + $1.work.callCount }) <= range.upperBound
        else { break writing }
        state.writer.write(.ok)
      case .reply, .replyMode, .unwatch: answerIfReady(at: place)
      }
      place += 1
    }
    return (place, next - range.lowerBound)
  }

  @inline(__always)
  private func write(result reply: Reply) {
    if case .error(let text) = reply { write(error: text) } else { state.writer.write(reply) }
  }

  /// Writes an error of the state machine. That of a frozen namespace passes, so it has the style of an outage.
  @inline(never)
  private func write(error text: String) {
    guard let reason = CommandError(text).reasonOfMove else { return state.writer.write(.error(text)) }
    let failure: TransientFailure =
      exchange(&isOvertaken, with: false) ? .unknown(reason) : .notExecuted(reason)
    state.writer.write(.error(state.report(failure) ?? failure.text))
  }

  /// Looks for writes that have run behind the first rejection of a pipeline, such as in another namespace. go-redis sends a whole
  /// pipeline again if its first reply is `LOADING` or `TRYAGAIN`.
  ///
  /// - Parameter replies: The replies from the slot at `place` on.
  @inline(never)
  private func noteLaterWrites(from place: Int, _ replies: ArraySlice<Reply>) {
    isOvertaken = false
    guard replies.first?.isAboutFreeze == true, !state.progress.hasWritten, state.progress.rejection == nil,
      !state.session.isOfKeyValueStore
    else { return }
    var rest = replies
    for work in pipeline.slots[place..<group.end].lazy.map(\.work) where work.callCount > 0 {
      if work.isWrite, rest.first?.isAboutFreeze == false { isOvertaken = true }
      rest = rest.dropFirst(work.callCount)
    }
  }

  /// Answers a transaction that hasn't run. Libraries don't repeat one after EXECABORT.
  private func discard(because text: String) {
    CommandError(text).reasonOfMove == nil
      ? state.writer.write(.discarded(because: text)) : write(error: text)
  }

  /// Answers a transaction that had a group of its own.
  private func answerTransaction(
    _ outcome: KeyValueOutcome, _ tally: inout CompletedRequestCounts
  ) {
    guard case .transaction(let work, let details) = pipeline.slots[pipeline.firstSlot] else { return }
    tally.note(isWrite: work.isWrite)
    switch outcome {
    case .replies(let replies):
      let first = pipeline.firstCall + 1
      counts.note(
        pipeline.calls, in: first..<first + min(replies.count, work.callCount - 1), replies,
        nanoseconds: tally.nanoseconds)
      // In a full namespace, the mark has a reply too.
      if case .error(let text)? = replies.first,
        replies[0].isOverBudget || replies.count == work.callCount
          || CommandError(text).isAboutSplit
      {
        discard(because: text)
      } else {
        if work.isWrite { state.progress.noteWrite() }
        state.conclude(details, with: replies[...])
      }
    case .changed: state.writer.write(.nullArray)
    case .refused:
      state.writer.write(.discarded(because: "NOPERM this user may no longer run one of its commands"))
    default: state.writer.write(.unreadable)
    }
    pipeline.remove(upTo: group.end, callCount: work.callCount)
  }

  private func fail(_ error: ReplicaError, isShared: Bool, _ tally: inout CompletedRequestCounts) {
    var places = pipeline.firstSlot..<group.end
    // The reason may be the command of another client, or only one of this client's.
    if case .notExecuted(let reason) = error, [.notSupportedYet, .tooLarge, .dataFull].contains(reason),
      isShared || places.count > 1
    {
      return pipeline.retry(inPortionsOf: isShared ? nil : 1)
    }
    let isRepeated = isWaiting
    if keepsWaiting(after: error) { return tally.note(isWrite: group.work.isWrite) }
    waiting = nil
    // Reads after the last write run again as queries.
    if let last = places.last(where: { pipeline.slots[$0].work.isWrite }) {
      places = places.lowerBound..<last + 1
    }
    let isUndone = group.work.callCount == 1 && ReturnedElements.isPop(pipeline.calls[pipeline.firstCall])
    var count = 0
    for place in places where !answerIfReady(at: place) {
      let work = pipeline.slots[place].work
      if work.callCount > 0 { tally.note(isWrite: work.isWrite) }
      // A read certainly had no effect. But if the first reply says so, go-redis repeats the writes behind it.
      let isHarmless = !work.isWrite && state.progress.hasWritten
      let failure = failure(with: isHarmless ? .notExecuted(error.reason) : error)
      guard let text = state.errorText(for: failure, isBlocked: isRepeated, isUndone: isUndone) else {
        return
      }
      state.writer.write(.error(text))
      count += work.callCount
    }
    if !isRepeated {
      counts.note(
        pipeline.calls, in: pipeline.firstCall..<pipeline.firstCall + count, nil,
        nanoseconds: tally.nanoseconds)
    }
    pipeline.remove(upTo: places.upperBound, callCount: count)
  }

  // MARK: - Waiting

  /// Returns the client's reply to a command that can wait, or nil if the command starts or continues to wait.
  private func lastReply(to call: KeyValueCall, after reply: Reply) -> Reply? {
    let current = waiting.take()
    guard BlockedCall.isNeeded(for: call, after: reply, current: current) else {
      return current?.lossOfGroup(reply) ?? reply
    }
    // The client may have left, and must not take an element. If it still reads, it needs an answer.
    guard !isInputOver, current?.isOver != true else { return .nullArray }
    waiting = current ?? BlockedCall(call, reply, at: waitStart)
    waiting?.isWoken = false
    waiting?.retryTime = reply.retryDelay.map { waitStart &+ $0 }
    return isWaiting ? nil : .nullArray
  }

  /// Ends the wait, by default with the reply that there was nothing to take.
  func endWaiting(with reply: Reply = .nullArray) {
    waiting = nil
    state.writer.write(reply)
    pipeline.remove(upTo: pipeline.firstSlot + 1, callCount: 1)
  }

  /// Ends the wait, because the node can't serve it.
  func abandonWaiting(because reason: String) {
    waiting = nil
    guard let text = state.errorText(for: .transient(.notExecuted(reason)), isBlocked: true) else { return }
    endWaiting(with: .error(text))
  }

  /// Whether a failed command continues to wait, or has just timed out.
  private func keepsWaiting(after error: ReplicaError) -> Bool {
    guard let waiting, !isInputOver, BlockedCall.survives(error) else { return false }
    if waiting.isOver { endWaiting() } else { self.waiting?.isWoken = true }
    return true
  }

  /// Returns the error for a request of the group, with the cause that the replica doesn't know.
  private func failure(with error: ReplicaError) -> RequestFailure {
    if !error.mayHaveRun, let rejection = state.progress.rejection { return .transient(rejection) }
    guard group.work.isWrite else { return RequestFailure(error) }
    if error == .notExecuted(.dataFull) { return .final(state.dataFullText) }
    guard error == .notExecuted(.deadline), let wait = state.expiredWait else { return RequestFailure(error) }
    return .transient(.notExecuted(wait.explanation))
  }
}

extension Reply {
  /// Whether the command hasn't run, because its namespace is frozen.
  @inline(__always) var isAboutFreeze: Bool {
    if case .error(let text) = self { CommandError(text).reasonOfMove != nil } else { false }
  }
}
