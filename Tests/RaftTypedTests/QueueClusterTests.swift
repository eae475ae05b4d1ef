import RaftCore
import RaftTestCluster
import RaftTestSupport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport
@testable import RaftTyped

private struct PlainShop: TypedStateMachine {
  static let commands: [any TypedCommand<PlainShop>.Type] = [Sell.self]
  var sales = 0

  struct Sell: TypedCommand {
    static let name = "sell"
    func apply(to shop: inout PlainShop, at context: ApplyContext) { shop.sales += 1 }
  }
}

/// The next version, in which a sale leads to a reminder.
private struct RemindingShop: TypedStateMachine {
  static let version = 2
  static let commands: [any TypedCommand<RemindingShop>.Type] = [Sell.self, Remind.self]
  var sales = 0
  var timers = Timers<RemindingShop>()
  var mails = Outbox<Int>()

  struct Sell: TypedCommand {
    static let name = "sell"

    func apply(to shop: inout RemindingShop, at context: ApplyContext) {
      shop.sales += 1
      if context.machineVersion >= 2 {
        shop.timers.schedule(Remind(sale: shop.sales), at: context.time + 100)
      }
    }
  }

  struct Remind: TypedCommand {
    static let name = "remind"
    static let version = 2
    var sale: Int
    func apply(to shop: inout RemindingShop, at context: ApplyContext) { shop.mails.append(sale) }
  }
}

@Suite("Timers and outboxes in a cluster")
struct QueueClusterTests {
  private typealias Cluster = TestCluster<CodableReplica<Depot>>

  private static func deliver(in cluster: Cluster, batchSize: Int = 1_000) -> Broker {
    let broker = Broker()
    cluster.onEachNode { replica, _ in try await broker.work(on: replica, batchSize: batchSize) }
    return broker
  }

  private static func problems(_ replica: CodableReplica<Depot>) async -> [String] {
    await replica.status().problems.map(\.code).filter { $0.hasPrefix("outbox") || $0.hasPrefix("delivery") }
  }

  @Test("timers run on time and appear as changes, events leave, and then the cluster writes nothing")
  func course() async throws {
    try await TestCluster.run(Depot()) { cluster in
      let broker = Self.deliver(in: cluster)
      var changes = cluster[1].changes().makeAsyncIterator()
      try await cluster[0].propose(Depot.Hold(numbers: -1..<3, milliseconds: 5_300))
      try await cluster[1].propose(Depot.Hold(numbers: 9..<10, milliseconds: 3_600_000))
      #expect(try await cluster[2].propose(Depot.Release(number: 1)))
      #expect(await cluster[2].status().timers == 4)
      try await cluster.advance(by: .seconds(6))
      let depot = try await cluster[1].view()
      #expect(depot.lapsed == [0, 2] && depot.lateness < 20 && depot.timers.count == 1)
      #expect(broker.entries.map(\.event) == ["lapsed 0", "lapsed 2"] && depot.events.isEmpty)
      try await cluster[1].propose(Depot.Post(texts: []))
      var seen: [String] = []
      while let change = try await changes.next(), change.as(Depot.Post.self) == nil {
        seen.append(
          change.as(Depot.Lapse.self).map { "\((try? $0.outcome.get()) ?? -1)" }
            ?? change.command.nameForOperators)
      }
      #expect(seen == ["hold", "hold", "release", "-1", "0", "2"])
      let last = await cluster[1].status().lastIndex
      try await cluster.advance(by: .seconds(10))
      #expect(await cluster[1].status().lastIndex == last)
    }
  }

  @Test(
    "while the receiver fails, the outbox fills, refuses and holds timers back; afterwards nothing is missing"
  )
  func failingReceiver() async throws {
    // The first check of the states would write an entry after 30 s.
    var options = ReplicaOptions()
    options.checksCodableMachine = false
    try await TestCluster.run(Depot(), options: options) { cluster in
      let (broker, leader) = (Self.deliver(in: cluster), cluster[try await cluster.leader()])
      broker.isDown = true
      try await leader.propose(Depot.Limit(count: 5))
      try await leader.propose(Depot.Post(texts: ["a", "b", "c", "d"]))
      #expect(await Self.problems(leader) == ["outbox_almost_full"])
      try await leader.propose(Depot.Post(texts: ["e"]))
      try await leader.propose(Depot.Hold(numbers: 0..<8, milliseconds: 0))
      await #expect(throws: OutboxFullError(outbox: "events", limit: 5)) {
        try await cluster[0].propose(Depot.Post(texts: ["f"]), idempotencyKey: "f")
      }
      let untyped = AnyTypedCommand(Depot.Post(texts: ["g"]))
      await #expect(throws: ReplicaError.notExecuted(.busy)) { try await leader.propose(untyped) }
      await #expect(throws: OutboxFullError.self) { try await leader.propose(untyped, idempotencyKey: "g") }
      let results: [Result<AnyTypedReply<Depot>, any Error>] = await leader.propose(contentsOf: [untyped])
      #expect(throws: OutboxFullError.self) { try results[0].get() }
      let client = try await cluster.connect()
      await #expect(throws: OutboxFullError.self) { try await client.propose(Depot.Post(texts: ["g"])) }
      await client.close()
      let last = await leader.status().lastIndex
      try await cluster.advance(by: .seconds(30))
      let status = await leader.status()
      #expect(status.lastIndex == last && status.timers == 8 && (5...12).contains(broker.calls))
      #expect(status.outboxes == [OutboxBacklog(name: "events", count: 5, limit: 5)])
      #expect(status.notesOfQueues.last == "The outbox 'events' has 5 undelivered events, and a limit of 5.")
      #expect(await Self.problems(leader) == ["outbox_full", "delivery_failing"])
      broker.isDown = false
      try await cluster.advance(by: .seconds(11))
      try await cluster[1].propose(Depot.Post(texts: ["f"]), idempotencyKey: "f")
      try await cluster.advance(by: .seconds(1))
      #expect(
        broker.entries.map(\.event) == ["a", "b", "c", "d", "e"] + (0..<8).map { "lapsed \($0)" } + ["f"])
      #expect(try await leader.read { $0.posts } == 3)
      #expect(await Self.problems(leader) == [])
    }
  }

  @Test("a burst of timers runs in portions, between which other commands run")
  func burst() async throws {
    try await TestCluster.run(Depot(), nodes: 1) { cluster in
      try await cluster[0].propose(Depot.Hold(numbers: 0..<1_200, milliseconds: 0))
      var counts: Set<Int> = []
      while !counts.contains(1_200) {
        try await cluster[0].propose(Depot.Post(texts: []))
        counts.insert(try await cluster[0].read { $0.lapsed.count })
        try await cluster.advance(by: .milliseconds(1))
      }
      #expect(counts.contains { (1..<1_200).contains($0) })
      #expect(try await cluster[0].read { $0.lapsed } == Array(0..<1_200))
    }
  }

  @Test("a backlog that exceeds one removal leaves in batches of the given size")
  func backlog() async throws {
    try await TestCluster.run(Depot(), nodes: 1) { cluster in
      let texts = (0..<4_500).map { "\($0)" }
      try await cluster[0].propose(Depot.Post(texts: texts))
      let broker = Self.deliver(in: cluster, batchSize: 4_400)
      try await cluster.advance(by: .seconds(2))
      #expect(broker.entries.map(\.event) == texts && broker.calls == 2)
      #expect(try await cluster[0].read { $0.events.count } == 0)
    }
  }

  private static func search(seeds: ClosedRange<UInt64>) async throws {
    try await TestCluster.search(Depot(), seeds: seeds) { cluster in
      let broker = deliver(in: cluster, batchSize: 2)
      var (random, kept) = (RandomSource(seed: cluster.seed), [Int]())
      for number in 0..<12 {
        let hold = Depot.Hold(numbers: number..<number + 1, milliseconds: random.next() % 3_000)
        try await cluster.withRetries { try await $0.propose(hold, idempotencyKey: "hold \(number)") }
        broker.isDown = random.next() % 4 == 0
        let isReleased =
          number % 3 != 0
          ? false
          : try await cluster.withRetries {
            try await $0.propose(Depot.Release(number: number), idempotencyKey: "release \(number)")
          }
        if !isReleased { kept.append(number) }
        try await cluster.advance(by: .milliseconds(random.next() % 600))
      }
      broker.isDown = false
      try await cluster.settle()
      while try await cluster.withRetries({ try await $0.read { $0.timers.count + $0.events.count } }) > 0 {
        try await cluster.advance(by: .milliseconds(500))
      }
      let lapsed = try await cluster.withRetries { try await $0.read { $0.lapsed } }
      try #require(lapsed.sorted() == kept)
      try #require(broker.events == lapsed.map { "lapsed \($0)" })
    }
  }

  @Test(
    "under random faults, each timer runs once unless it is cancelled, and each event arrives in order",
    .tags(.slow))
  func faults() async throws { try await Self.search(seeds: 1...2) }

  @Test("the same holds for many seeds", .long)
  func manyFaults() async throws { try await Self.search(seeds: 3...60) }

  @Test("a standby neither runs timers nor delivers; after a failover it does, with new IDs")
  func failover() async throws {
    try await TestCluster.run(Depot(), sites: TestSites(["main": 1, "west": 1])) { cluster in
      let brokers = [Broker(), Broker()]
      cluster.onEachNode { replica, index in try await brokers[index].work(on: replica) }
      try await cluster[1].propose(Depot.Post(texts: ["shared"]))
      try await cluster[1].propose(Depot.Hold(numbers: 0..<1, milliseconds: 2_000))
      try await cluster.advance(by: .milliseconds(500))
      cluster.partition([0], [1])
      try await cluster.advance(by: .seconds(3))
      #expect(brokers[0].events == ["shared", "lapsed 0"] && brokers[1].calls == 0)
      #expect(try await cluster[1].read(.stale) { $0.timers.count } == 1)
      try await cluster[1].failOver()
      for node in 0...1 { try await cluster[node].propose(Depot.Post(texts: ["\(node)"])) }
      try await cluster.advance(by: .seconds(1))
      #expect(brokers[1].events.sorted() == ["1", "lapsed 0"])
      // Both sites may use a revision, so the rest of the IDs must differ.
      let origins = brokers.map { Set($0.entries.map(\.id.origin)) }
      #expect(origins[0].count == 3 && origins[0].isDisjoint(with: origins[1]))
    }
  }

  @Test("a machine gains both in a rolling upgrade")
  func upgrade() async throws {
    try await TestCluster.search(RemindingShop(), upgradingFrom: PlainShop(), seeds: 1...1) { cluster in
      for sale in 1...6 {
        try await cluster.withRetries {
          try await $0.propose(RemindingShop.Sell(), idempotencyKey: "\(sale)")
        }
      }
      try await cluster.settle()
      try await cluster.withRetries { try await $0.propose(RemindingShop.Sell(), idempotencyKey: "last") }
      try await cluster.advance(by: .seconds(2))
      let mails = try await cluster.withRetries { try await $0.read { Array($0.mails) } }
      try #require(!mails.isEmpty && mails == Array(8 - mails.count...7))
    }
  }

  @Test("the checks of a test cluster find each broken promise")
  func promises() {
    let timer = TimerID(time: 10, number: 0)
    let ids = (1...3).map { EventID(revision: $0, origin: 0, position: 0) }
    func ran(_ revision: UInt64, at time: UInt64) -> QueueActivity {
      .ran(field: "t", timer, ApplyContext(revision: revision, time: time))
    }
    var promises = QueuePromises()
    #expect(promises.check(ran(1, at: 9), in: nil)?.contains("early") == true)
    #expect(promises.check(ran(2, at: 10), in: nil) == nil && promises.check(ran(2, at: 10), in: nil) == nil)
    #expect(promises.check(ran(3, at: 11), in: nil)?.contains("twice") == true)
    #expect(promises.check(.sent(outbox: "o", [ids[0], ids[2], ids[0]]), in: nil) == nil)
    #expect(promises.check(.removed(outbox: "o", ids), in: nil)?.contains("never delivered") == true)
    #expect(promises.check(.sent(outbox: "o", ids), in: nil)?.contains("after the later") == true)
  }
}
