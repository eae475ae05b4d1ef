import RaftTestCluster
import Synchronization

/// An application with one of the usual bugs, or with none. Each order is mailed once, expires after a second, and is
/// counted in a cache on each node.
final class Shop: Sendable {
  enum Bug: CaseIterable {
    case blindRetry, effectWithoutKey, timerInMemory, ignoredChangesMissed, readThenChanges
  }

  /// What a failed check has found.
  struct Symptom: Error {
    let text: String
  }

  struct Order: Codable {
    var number: Int
    var expiry: UInt64
    var isMailed = false
    var isExpired = false
  }

  struct Orders: TypedStateMachine {
    static let commands: [any TypedCommand<Orders>.Type] = [Place.self, Mark.self]
    var all: [Order] = []
  }

  struct Place: TypedCommand {
    static let name = "place"
    var number: Int

    func apply(to orders: inout Orders, at context: ApplyContext) -> Int {
      orders.all.append(Order(number: number, expiry: context.time + 1_000))
      return orders.all.count - 1
    }
  }

  enum Mark: TypedCommand {
    static let name = "mark"
    case mailed(Int)
    case expired(Int)

    func apply(to orders: inout Orders, at context: ApplyContext) {
      switch self {
      case .mailed(let position): orders.all[position].isMailed = true
      case .expired(let position): orders.all[position].isExpired = true
      }
    }
  }

  typealias Node = CodableReplica<Orders>

  private static let orderCount = 6
  private let bug: Bug?
  private let cluster: TestCluster<Node>
  private let mails = Mutex<[Int]>([])
  private let caches = Mutex([0, 0, 0])
  private let hasHadLeader = Atomic(false)

  init(with bug: Bug?, on cluster: TestCluster<Node>) {
    self.bug = bug
    self.cluster = cluster
  }

  /// Places the orders, and checks the result. It causes no fault.
  func test() async throws {
    cluster.onEachNode { node, _ in try await node.whileLeader { _ in try await self.mail(on: node) }.work() }
    cluster.onEachNode { node, _ in try await node.whileLeader { _ in try await self.expire(on: node) }.work()
    }
    cluster.onEachNode { node, index in try await self.cache(on: node, index) }
    for number in 0..<Self.orderCount {
      let key = bug == .blindRetry ? nil : "\(number)"
      try await cluster.withRetries { try await $0.propose(Place(number: number), idempotencyKey: key) }
    }
    try await cluster.settle()
    try await cluster.advance(by: .milliseconds(1_200))
    let orders = try await cluster[0].read { $0.all }
    let numbers = Array(0..<Self.orderCount)
    guard orders.map(\.number) == numbers else { throw Symptom(text: "an order ran twice") }
    guard mails.withLock({ $0 }) == numbers else { throw Symptom(text: "a mail was sent twice") }
    guard orders.allSatisfy(\.isExpired) else { throw Symptom(text: "an order never expired") }
    guard caches.withLock({ $0.allSatisfy { $0 == orders.count } }) else {
      throw Symptom(text: "a cache is wrong")
    }
  }

  private func mail(on node: Node) async throws {
    while true {
      let (open, changes) = try await node.follow { $0.all.firstIndex { !$0.isMailed } }
      guard let open else {
        for try await _ in changes { break }
        continue
      }
      // With a key, the mail server drops a message that it has seen.
      mails.withLock { if bug == .effectWithoutKey || !$0.contains(open) { $0.append(open) } }
      try await node.propose(Mark.mailed(open))
    }
  }

  private func expire(on node: Node) async throws {
    if bug == .timerInMemory { return try await expireFromMemory(on: node) }
    while true {
      let (open, changes) = try await node.follow { $0.all.enumerated().first { !$1.isExpired } }
      guard let (position, order) = open else {
        for try await _ in changes { break }
        continue
      }
      try await cluster.clock.sleep(for: .milliseconds(Int(order.expiry) - Int(node.proposalTime)))
      try await node.propose(Mark.expired(position))
    }
  }

  /// Starts a timer for each new order. Only the very first leader also looks at the orders before its term.
  private func expireFromMemory(on node: Node) async throws {
    let (earlier, changes) = try await node.follow { $0.all.indices }
    try await withThrowingDiscardingTaskGroup { timers in
      func start(_ position: Int) {
        timers.addTask {
          try await self.cluster.clock.sleep(for: .seconds(1))
          try await node.propose(Mark.expired(position))
        }
      }
      if !hasHadLeader.exchange(true, ordering: .relaxed) { for position in earlier { start(position) } }
      for try await change in changes {
        if let position = change.as(Place.self)?.outcome.get() { start(position) }
      }
    }
  }

  private func cache(on node: Node, _ index: Int) async throws {
    var isLoaded = false
    while !Task.isCancelled {
      do {
        var changes = node.changes()
        if bug == .readThenChanges {
          let count = try await node.read { $0.all.count }
          changes = node.changes()
          caches.withLock { $0[index] = count }
        } else if bug != .ignoredChangesMissed || !isLoaded {
          let (count, later) = try await node.follow { $0.all.count }
          changes = later
          caches.withLock { $0[index] = count }
          isLoaded = true
        }
        for try await change in changes where change.as(Place.self) != nil {
          caches.withLock { $0[index] += 1 }
        }
      } catch is ChangesMissed {
      } catch is ReplicaError {
        try await cluster.clock.sleep(for: .milliseconds(100))
      }
    }
  }
}
