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
  /// The tenant whose turn it takes, once it has turned out to be long, and the time at which it got its view.
  var tenant: UInt64 = 0
  var start = Ticks.zero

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
  /// The time that the reads of each tenant have had views for, beyond that of the waiting tenant with the least, in ticks.
  private var debts: [UInt64: Int] = [:]
  /// The reads that run on the machine or on a view, while their callers still wait.
  private var running: [WaitingRead] = []
  /// The reads that have views. A view outlasts a read that fails while it runs.
  private var viewers: [WaitingRead] = []
  var views: Int { viewers.count }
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
    guard let read = isLong ? takeLong() : ready.popFirst() else { return nil }
    if isWithdrawn { return .fail(read.ticket, .notExecuted(.notReady)) }
    if read.isLate(at: now) { return .fail(read.ticket, .notExecuted(.deadline)) }
    running.append(read)
    if isLong {
      viewers.append(read)
      viewers[viewers.count - 1].start = now
    } else {
      querying = read.ticket
    }
    return isLong ? .answerOnView(read.ticket) : .answer(read.ticket)
  }

  /// Removes the oldest read of the tenant that has the fewest views, and then the lowest debt.
  private mutating func takeLong() -> WaitingRead? {
    let ranks = long.map { read in (viewers.count { $0.tenant == read.tenant }, debts[read.tenant] ?? 0) }
    return ranks.indices.min { ranks[$0] < ranks[$1] }.map { long.remove(at: $0) }
  }

  /// Makes a read wait for a view. If too many do, the tenant with the most loses its latest one.
  private mutating func addLong(_ read: WaitingRead) {
    long.append(read)
    guard long.count > Self.longMax else { return }
    var counts: [UInt64: Int] = [:]
    for read in long { counts[read.tenant, default: 0] += 1 }
    let most = long.lazy.map { counts[$0.tenant] ?? 0 }.max()
    if let last = long.lastIndex(where: { counts[$0.tenant] == most }) {
      fail(long.remove(at: last).ticket, .busy)
    }
  }

  /// Removes the read whose query has run on the machine. Returns nil if the read has ended meanwhile.
  mutating func takeQuerying() -> WaitingRead? { takeRunning(querying) }

  /// Handles the end of a query on the machine. Returns whether the caller gets its answer.
  mutating func endQuery(hasAnswer: Bool, isSound: Bool, tenant: UInt64) -> Bool {
    guard var read = takeQuerying() else { return false }
    if !isSound {
      fail(read.ticket, .stopping)
    } else if hasAnswer {
      return true
    } else if read.isShared {
      // Otherwise, short reads would wait for the long read of another client.
      fail(read.ticket, .tooLarge)
    } else {
      read.tenant = tenant
      addLong(read)
    }
    return false
  }

  /// Handles the end of a query on a view. Returns whether the caller gets its answer.
  mutating func endView(of ticket: UInt64, at now: Ticks) -> Bool {
    if let position = viewers.firstIndex(where: { $0.ticket == ticket }) {
      let read = viewers.remove(at: position)
      debts[read.tenant, default: 0] += 1 + Int(now.rawValue - read.start.rawValue)
      let lowest = long.map { debts[$0.tenant] ?? 0 }.min() ?? .max
      // A tenant without any further read starts anew.
      let former = exchange(&debts, with: [:])
      for other in long + viewers { debts[other.tenant] = max((former[other.tenant] ?? 0) - lowest, 0) }
    }
    return takeRunning(ticket) != nil
  }

  private mutating func takeRunning(_ ticket: UInt64) -> WaitingRead? {
    running.lastIndex { $0.ticket == ticket }.map { running.remove(at: $0) }
  }
}
