import DequeModule
import RaftCore

/// The next thing that a shell does about a read.
package enum ReadAction: Equatable, Sendable {
  /// Query the machine within a small budget, between ``Driver/lend(forQuery:)`` and ``Driver/takeBack(_:hasAnswer:)``.
  case answer(UInt64)
  /// Freeze the state now, query it beside the loop, and then call ``Driver/didReadOnView(_:)``.
  case answerOnView(UInt64)
  case fail(UInt64, ReplicaError)
}

/// A read that hasn't ended. The shell keeps its query, whose type depends on the state machine.
struct WaitingRead: Sendable {
  let ticket: UInt64
  let arrival: Ticks
  var deadline: Deadline
  /// Whether several clients wait for it.
  let isShared: Bool

  /// Returns whether the caller's own timeout has passed. One that is shorter than the interval between checks isn't
  /// enforced, as for other requests.
  func isLate(at now: Ticks) -> Bool {
    !deadline.pauses && now > deadline.ticks && now > arrival + DriverCore.deadlineCheckTicks
  }
}

/// The reads that need nothing but the state machine, because its state is recent enough for them.
struct ReadyReadQueue: Sendable {
  /// The maximum number of frozen views at a time. Each keeps old data from being freed.
  static let viewsMax = 2
  /// The maximum number of reads that wait for a view.
  static let longMax = 1_024

  private(set) var ready: Deque<WaitingRead> = []
  /// The reads that exceeded the small budget, and wait for a view.
  private var long: Deque<WaitingRead> = []
  /// The reads that run on the machine or on a view, while their callers still wait.
  private var running: [WaitingRead] = []
  /// The number of views in use. A view outlasts a read that fails while it runs.
  private(set) var views = 0
  /// The ticket of the latest ``ReadAction/answer(_:)``.
  private var querying: UInt64 = 0
  private var failures: Deque<ReadAction> = []

  var hasFailures: Bool { !failures.isEmpty }
  /// Whether a read can start as soon as the machine is free.
  var canStart: Bool { !ready.isEmpty || canStartView }
  private var canStartView: Bool { !long.isEmpty && views < Self.viewsMax }

  mutating func add(_ read: WaitingRead) { ready.append(read) }

  mutating func fail(_ ticket: UInt64, _ reason: ReplicaError.Reason) {
    failures.append(.fail(ticket, .notExecuted(reason)))
  }

  /// Fails the reads that meet a condition, whether they wait or run.
  mutating func fail(with reason: ReplicaError.Reason, where isDue: (WaitingRead) -> Bool) {
    guard !ready.isEmpty || !long.isEmpty || !running.isEmpty else { return }
    for read in running + long + ready where isDue(read) { fail(read.ticket, reason) }
    running.removeAll(where: isDue)
    long.removeAll(where: isDue)
    ready.removeAll(where: isDue)
  }

  /// Fails the oldest reads that wait for a view, as long as they are overdue.
  mutating func failAwaitingView(while isOverdue: (WaitingRead) -> Bool) {
    while let first = long.first, isOverdue(first) { fail(long.removeFirst().ticket, .deadline) }
  }

  /// Returns those of some reads that keep another one from a view.
  func obstacles(among tickets: Set<UInt64>) -> [UInt64] {
    guard let last = long.lastIndex(where: { !tickets.contains($0.ticket) }) else { return [] }
    return (running + long[..<last]).map(\.ticket).filter(tickets.contains)
  }

  mutating func takeFailure() -> ReadAction? { failures.popFirst() }

  /// Starts the next read. Long ones come first, because they have had their turn among the others.
  mutating func start(at now: Ticks, isWithdrawn: Bool) -> ReadAction? {
    let isLong = canStartView
    guard let read = isLong ? long.popFirst() : ready.popFirst() else { return nil }
    if isWithdrawn { return .fail(read.ticket, .notExecuted(.notReady)) }
    if read.isLate(at: now) { return .fail(read.ticket, .notExecuted(.deadline)) }
    running.append(read)
    if isLong { views += 1 } else { querying = read.ticket }
    return isLong ? .answerOnView(read.ticket) : .answer(read.ticket)
  }

  /// Removes the read whose query has run on the machine. Returns nil if the read has ended meanwhile.
  mutating func takeQuerying() -> WaitingRead? { takeRunning(querying) }

  /// Handles the end of a query on the machine. Returns whether the caller gets its answer.
  mutating func endQuery(hasAnswer: Bool, isSound: Bool) -> Bool {
    guard let read = takeQuerying() else { return false }
    if !isSound {
      fail(read.ticket, .stopping)
    } else if hasAnswer {
      return true
    } else if read.isShared {
      // Otherwise, short reads would wait for the long read of another client.
      fail(read.ticket, .tooLarge)
    } else if long.count >= Self.longMax {
      fail(read.ticket, .busy)
    } else {
      long.append(read)
    }
    return false
  }

  /// Handles the end of a query on a view. Returns whether the caller gets its answer.
  mutating func endView(of ticket: UInt64) -> Bool {
    views -= 1
    return takeRunning(ticket) != nil
  }

  private mutating func takeRunning(_ ticket: UInt64) -> WaitingRead? {
    running.lastIndex { $0.ticket == ticket }.map { running.remove(at: $0) }
  }
}
