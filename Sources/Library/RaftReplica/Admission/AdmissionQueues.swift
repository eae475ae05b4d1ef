import DequeModule
import RaftCore

/// The requests that wait for their turn, by the resource that they wait for.
///
/// The writes of one connection form a *line*, and only the first of a line is in a queue. So they keep their order even if
/// they wait for different things, and a long pipeline gets no more turns than a single request.
struct AdmissionQueues: Sendable {
  /// What the requests of one queue wait for.
  enum Resource: Hashable, Sendable {
    case roomForData
    case share(AdmissionRequest.Kind)

    static let all = [.roomForData] + AdmissionRequest.Kind.allCases.map(Resource.share)

    fileprivate var position: Int { if case .share(let kind) = self { kind.rawValue + 1 } else { 0 } }
  }

  struct Waiter: Sendable {
    let ticket: UInt64
    var request: AdmissionRequest
    let source: AdmissionClientID
    var deadline: Deadline
    let since: Ticks

    var resource: Resource { request.addsData ? .roomForData : .share(request.kind) }
  }

  /// Other kinds than small and medium writes have lines of their own. They are steps before or after such a write, and would
  /// otherwise wait behind the requests that follow it.
  private struct ClientQueueKey: Hashable, Sendable {
    let client: UInt64
    let kind: AdmissionRequest.Kind

    init(_ client: UInt64, _ kind: AdmissionRequest.Kind) {
      (self.client, self.kind) = (client, kind == .mediumWrite ? .smallWrite : kind)
    }
  }

  private var lines: [ClientQueueKey: Deque<Waiter>] = [:]
  private var lineOfTicket: [UInt64: ClientQueueKey] = [:]
  private var queues = Resource.all.map { _ in FairQueue<ClientQueueKey>() }
  /// The number of requests in the lines of each queue.
  private var counts = Resource.all.map { _ in 0 }
  private(set) var count = 0

  var isEmpty: Bool { count == 0 }

  func count(for resource: Resource) -> Int { counts[resource.position] }

  /// Returns the tenants with a request in a queue.
  func tenants(for resource: Resource) -> Deque<UInt64> { queues[resource.position].tenants }

  /// Returns whether a connection has a request that another one of a kind must not overtake.
  func hasLine(of client: UInt64, for kind: AdmissionRequest.Kind) -> Bool {
    lines[ClientQueueKey(client, kind)] != nil
  }

  /// Visits the requests in the lines of a queue.
  func forEach(for resource: Resource, _ visit: (Waiter) -> Void) {
    for line in queues[resource.position].all { lines[line]?.forEach(visit) }
  }

  /// Returns the tickets of a connection.
  func tickets(of client: UInt64) -> [UInt64] {
    AdmissionRequest.Kind.allCases.filter { $0 != .mediumWrite }
      .flatMap { lines[ClientQueueKey(client, $0)] ?? [] }.map(\.ticket)
  }

  mutating func add(_ waiter: Waiter) {
    let line = ClientQueueKey(waiter.source.client, waiter.request.kind)
    lineOfTicket[waiter.ticket] = line
    count += 1
    change(line) { $0.append(waiter) }
  }

  /// Returns the request whose turn it is. One that has waited for room goes on to wait for its share, and others leave.
  mutating func takeNext(for resource: Resource, where mayGo: (_ tenant: UInt64) -> Bool) -> Waiter? {
    guard let line = queues[resource.position].takeNext(where: mayGo), let first = lines[line]?.first else {
      return nil
    }
    change(line, isQueued: false) { waiters in
      if resource == .roomForData { waiters[0].request.addsData = false } else { waiters.removeFirst() }
    }
    if resource != .roomForData { forget(first.ticket) }
    return first
  }

  /// Removes a request if it waits.
  mutating func remove(_ ticket: UInt64) {
    guard let line = lineOfTicket[ticket] else { return }
    change(line) { waiters in
      if let position = waiters.firstIndex(where: { $0.ticket == ticket }) { waiters.remove(at: position) }
    }
    forget(ticket)
  }

  /// Lets a request go on to its share without room for its data.
  mutating func skipRoom(_ ticket: UInt64) {
    guard let line = lineOfTicket[ticket] else { return }
    change(line) { waiters in
      if let position = waiters.firstIndex(where: { $0.ticket == ticket }) {
        waiters[position].request.addsData = false
      }
    }
  }

  mutating func moveDeadlines(for resource: Resource, _ move: (inout Deadline) -> Void) {
    for line in queues[resource.position].all {
      change(line) { waiters in for position in waiters.indices { move(&waiters[position].deadline) } }
    }
  }

  private mutating func forget(_ ticket: UInt64) {
    lineOfTicket[ticket] = nil
    count -= 1
  }

  /// Changes a line, and moves it to the end of another queue if its first request then waits for something else.
  ///
  /// It keeps its position if only that request has left. Otherwise, a pipeline whose oldest writes keep expiring would never
  /// reach the front.
  private mutating func change(
    _ line: ClientQueueKey, isQueued: Bool = true, _ body: (inout Deque<Waiter>) -> Void
  ) {
    var waiters = lines.removeValue(forKey: line) ?? []
    let former = waiters.first
    if let former { counts[former.resource.position] -= waiters.count }
    body(&waiters)
    let first = waiters.first
    let stays = isQueued && first?.source == former?.source && first?.resource == former?.resource
    if let former, isQueued, !stays { queues[former.resource.position].remove(line, from: former.source) }
    guard let first else { return }
    counts[first.resource.position] += waiters.count
    lines[line] = waiters
    if !stays {
      queues[first.resource.position].add(line, from: first.source, isFirst: first.request.keepsPosition)
    }
  }
}
