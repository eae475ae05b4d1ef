import RaftCore

/// The caller waiting for the ends of all writes of a ``WriteGroup``.
final class GroupWaiter {
  typealias Answer = Result<WriteResult<AnyOutcome>, WriteFailure>

  let tickets: Range<UInt64>
  /// The time of the proposal, in nanoseconds.
  let begin: UInt64
  let handler: ([Answer]) -> Void
  private(set) var answers: [Answer]
  private(set) var openCount: Int
  private(set) var successes = 0

  init(_ tickets: Range<UInt64>, begunAt begin: UInt64, _ handler: @escaping ([Answer]) -> Void) {
    (self.tickets, self.begin, self.handler, openCount) = (tickets, begin, handler, tickets.count)
    answers = Array(repeating: .success(.closed), count: tickets.count)
  }

  func end(_ ticket: UInt64, with answer: Answer) {
    answers[Int(truncatingIfNeeded: ticket &- tickets.lowerBound)] = answer
    openCount -= 1
    if case .success = answer { successes += 1 }
  }
}

extension ReplicaHost {
  /// Accepts the writes of a group, and calls the handler once all have ended. Returns their tickets.
  func write(
    _ group: borrowing WriteGroup, within milliseconds: UInt64?,
    then handler: @escaping ([GroupWaiter.Answer]) -> Void
  ) -> Range<UInt64> {
    let count = group.writes.count
    guard count > 0, refusal == nil, let running else {
      measurements.metrics.refusedWrites &+= UInt64(count)
      handler(Array(repeating: .failure(.notExecuted(refusal ?? reasonNotRunning)), count: count))
      return 0..<0
    }
    beginInput(running)
    let tickets = running.driver.core.submit(group, within: milliseconds)
    groups.add(GroupWaiter(tickets, begunAt: latestTime, handler), under: tickets.upperBound - 1)
    measurements.metrics.pendingWrites += count
    return tickets
  }

  /// Passes the end of a write to its group. Returns false if it belongs to none.
  ///
  /// - Parameter latest: The group of the previous write, which spares most writes the search.
  @inline(__always)
  func finishGrouped(_ ended: borrowing AnyWriteCompletion, after latest: inout GroupWaiter?) -> Bool {
    if latest?.tickets.contains(ended.ticket) != true { latest = groups.first(from: ended.ticket) }
    guard let group = latest, group.tickets.contains(ended.ticket) else { return false }
    if case .failure(let error) = ended.result { measurements.writesEnded(1, error, after: 0) }
    group.end(ended.ticket, with: ended.result)
    guard group.openCount == 0 else { return true }
    (latest, _) = (nil, groups.remove(group.tickets.upperBound - 1))
    if group.successes > 0 {
      measurements.writesEnded(group.successes, nil, after: latestTime &- group.begin)
    }
    group.handler(group.answers)
    return true
  }
}
