import RaftTestCluster
import RaftTestSupport
import Testing

@testable import RaftClient
@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("A client of replicas")
struct ReplicaClientTests {
  private typealias Ledger = Remote.Ledger
  private typealias Note = Remote.Note
  private typealias Notes = Remote.Notes

  @Test("gets the replies and refusals of a replica")
  func replies() async throws {
    try await TestCluster.run(Ledger()) { cluster in
      let client = try await cluster.connect()
      #expect(try await client.read(Remote.LastNote()) == nil)
      #expect(try await client.propose(Remote.Deposit(to: 1, amount: 7)) == 7)
      try await client.propose(Remote.Transfer(from: 1, to: 2, amount: 5))
      #expect(try await client.read(Remote.Balance(of: 1)) == 2)
      #expect(try await client.read(Remote.Balance(of: 2), .stale) == 5)
      #expect(try await cluster[1].read(Remote.Balance(of: 2)) == 5)
      await #expect(throws: Remote.LedgerError.overdrawn) {
        try await client.propose(Remote.Transfer(from: 1, to: 2, amount: 5))
      }
      await #expect(throws: Remote.LedgerError.noAccount) { try await client.read(Remote.Balance(of: 3)) }
      await #expect(throws: Remote.LedgerError.noAccount) { try await cluster[0].read(Remote.Balance(of: 3)) }
      await #expect(throws: Remote.NegativeAmount()) {
        try await client.propose(Remote.Deposit(to: 1, amount: -1))
      }
      await #expect(throws: Remote.NegativeAmount()) { try await client.read(Notes(from: -1)) }
      await #expect(throws: Remote.NegativeAmount()) { try await cluster[0].read(Notes(from: -1)) }
      await client.close()
      await #expect(throws: ReplicaError.notExecuted(.stopping)) {
        try await client.propose(Note(text: "late"))
      }
    }
  }

  private struct Mailer: TypedStateMachine {
    static let commands: [any TypedCommand<Mailer>.Type] = [Mail.self]
    var events = Outbox<Int>()
  }

  private struct Mail: TypedCommand {
    static let name = "mail"

    func apply(to mailer: inout Mailer, at context: ApplyContext) {
      mailer.events.limit = 1
      mailer.events.append(1)
    }
  }

  @Test("gets the error of a full outbox")
  func fullOutbox() async throws {
    try await TestCluster.run(Mailer(), nodes: 1) { cluster in
      let client = try await cluster.connect()
      try await client.propose(Mail())
      await #expect(throws: OutboxFullError.self) { try await client.propose(Mail()) }
    }
  }

  @Test("shares idempotency keys with replicas and other clients")
  func keys() async throws {
    try await TestCluster.run(Ledger()) { cluster in
      let (one, other) = (try await cluster.connect(), try await cluster.connect())
      #expect(try await one.propose(Note(text: "a"), idempotencyKey: "k") == 0)
      #expect(try await other.propose(Note(text: "a"), idempotencyKey: "k") == 0)
      #expect(try await cluster[2].propose(Note(text: "a"), idempotencyKey: "k") == 0)
      await #expect(throws: IdempotencyKeyError.reused) {
        try await one.propose(Note(text: "b"), idempotencyKey: "k")
      }
      await #expect(throws: IdempotencyKeyError.empty) {
        try await one.propose(Note(text: "b"), idempotencyKey: "")
      }
      #expect(try await one.read(Notes()) == ["a"])
    }
  }

  @Test("sends large commands up to the replicas' limit", arguments: [nil, "key"])
  func largeCommands(key: String?) async throws {
    var options = ReplicaOptions()
    (options.commandBytesMax, options.largeCommandBytesMax) = (30_000, 100_000)
    try await TestCluster.run(Ledger(), options: options) { cluster in
      let client = try await cluster.connect()
      let text = String(repeating: "x", count: 90_000)
      for count in [110_000, 200_000] {
        await #expect(throws: ReplicaError.notExecuted(.tooLarge)) {
          try await client.propose(Note(text: String(repeating: "y", count: count)), idempotencyKey: key)
        }
      }
      #expect(try await client.propose(Note(text: text), idempotencyKey: key) == 0)
      #expect(try await client.read(Notes()) == [text])
    }
  }

  @Test("sends the calls of many tasks together, within the session's window")
  func pipelining() async throws {
    var options = ReplicaOptions()
    options.sessionOutcomesMax = 50
    try await TestCluster.run(Ledger(), options: options) { cluster in
      let client = try await cluster.connect()
      let before = await cluster[0].status().lastIndex.rawValue
      let positions = try await withThrowingTaskGroup(of: Int.self) { group in
        for number in 0..<200 {
          group.addTask {
            _ = try await client.read(Remote.LastNote())
            return try await client.propose(Note(text: "\(number)"))
          }
        }
        return try await group.reduce(into: []) { $0.append($1) }
      }
      #expect(positions.sorted() == Array(0..<200))
      #expect(await cluster[0].status().lastIndex.rawValue - before < 100)
    }
  }

  @Test("runs a command once if its replica fails at any moment", arguments: [false, true])
  func failover(isCrash: Bool) async throws {
    try await TestCluster.run(Ledger()) { cluster in
      let client = try await cluster.connect()
      for step in 0..<6 {
        let leader = try await cluster.leader()
        #expect(try await client.propose(Note(text: "before")) == 2 * step)
        async let position = client.propose(Note(text: "during"))
        try await cluster.advance(by: .microseconds(100 << step))
        if isCrash { cluster.crash(leader) } else { cluster.partition([leader]) }
        #expect(try await position == 2 * step + 1)
        try await cluster.settle()
      }
      #expect(try await client.read(Notes()).count == 12)
    }
  }

  @Test("says whether a command that has failed may have run")
  func outcomes() async throws {
    try await TestCluster.run(Ledger()) { cluster in
      let client = try await cluster.connect(timeout: .seconds(2))
      try await client.propose(Note(text: "first"))
      let leader = try await cluster.leader()
      for node in cluster.indices where node != leader { cluster.crash(node) }
      let sent = await #expect(throws: ReplicaError.self) { try await client.propose(Note(text: "sent")) }
      #expect(sent?.mayHaveRun == true)
      await #expect(throws: ReplicaError.notExecuted(.noLeader)) {
        try await client.propose(Note(text: "held"))
      }
      await #expect(throws: ReplicaError.notExecuted(.noLeader)) { try await client.read(Notes()) }
      cluster.crash(leader)
      try await cluster.advance(by: .seconds(1))
      await #expect(throws: ReplicaError.notExecuted(.noLeader)) {
        try await client.propose(Note(text: "unsent"))
      }
      let error = await #expect(throws: ReplicaClientError.self) {
        try await cluster.connect(timeout: .seconds(1))
      }
      #expect(error?.reason == .unreachable)
      try await cluster.settle()
      #expect(try await client.read(Notes()).filter { $0 != "sent" } == ["first"])
    }
  }

  @Test("ends a call when its task is cancelled")
  func cancellation() async throws {
    try await TestCluster.run(Ledger()) { cluster in
      let client = try await cluster.connect()
      try await client.propose(Note(text: "first"))
      cluster.partition([0], [1], [2])
      let write = Task(executorPreference: cluster.executor) {
        try await client.propose(Note(text: "cancelled"))
      }
      let read = Task(executorPreference: cluster.executor) { try await client.read(Notes()) }
      try await cluster.advance(by: .milliseconds(100))
      let start = cluster.clock.now
      write.cancel()
      read.cancel()
      await #expect(throws: ReplicaError.unknown(.deadline)) { try await write.value }
      await #expect(throws: ReplicaError.notExecuted(.deadline)) { try await read.value }
      #expect(start.duration(to: cluster.clock.now) < .milliseconds(60))
    }
  }

  @Test("doesn't send a query to a third replica after two have crashed with it")
  func crashingQuery() async throws {
    try await TestCluster.run(Ledger()) { cluster in
      let (client, leader) = (try await cluster.connect(), try await cluster.leader())
      try await client.propose(Note(text: "first"))
      cluster.partition([0], [1], [2])
      let start = cluster.clock.now
      let read = Task(executorPreference: cluster.executor) { try await client.read(Notes()) }
      for node in [leader, (leader + 1) % 3] {
        try await cluster.advance(by: .milliseconds(200))
        cluster.crash(node)
      }
      await #expect(throws: ReplicaError.notExecuted(.noLeader)) { try await read.value }
      #expect(start.duration(to: cluster.clock.now) < .seconds(1))
    }
  }

  @Test("returns to a leader that it has left, but only if that has answered", arguments: [false, true])
  func followingLeader(hasAnswered: Bool) {
    var (nodes, view) = (NodeSelector(["a:1", "b:1", "c:1"]), ClusterView())
    (view.leader, view.term) = ("b:1", Term(2))
    nodes.followLeader(in: view)
    #expect(nodes.current == "b:1")
    if hasAnswered { nodes.noteAnswerOfLeader() }
    nodes.leave("b:1")
    nodes.followLeader(in: view)
    #expect(nodes.current == "c:1")
    nodes.noteSuccess()
    nodes.followLeader(in: view)
    #expect(nodes.current == (hasAnswered ? "b:1" : "c:1"))
  }

  @Test("opens another session when the cluster has dropped its own")
  func expiredSession() async throws {
    var options = ReplicaOptions()
    options.sessionsMax = 1
    try await TestCluster.run(Ledger(), options: options) { cluster in
      let clients = [try await cluster.connect(), try await cluster.connect()]
      for number in 0..<4 {
        #expect(try await clients[number % 2].propose(Note(text: "\(number)")) == number)
      }
    }
  }

  @Test("follows a switch of sites, and a failover, and never returns to the replaced site")
  func sites() async throws {
    try await TestCluster.run(Ledger(), sites: TestSites(["main": 1, "west": 1])) { cluster in
      let client = try await cluster.connect(timeout: .seconds(5))
      try await client.propose(Note(text: "main"))
      try await cluster.switchSite(to: "west")
      try await client.propose(Note(text: "west"))
      try await cluster.advance(by: .seconds(2))
      cluster.partition([0], [1])
      cluster.crash(1)
      async let position = client.propose(Note(text: "failover"), timeout: .seconds(60))
      try await cluster[0].failOver()
      #expect(try await position == 2)
      // The former site runs again, and hasn't heard of the failover.
      cluster.crash(0)
      try await cluster.restart(1)
      #expect(try await cluster.withRetries { try await $0.read(Notes()) } == ["main", "west"])
      await #expect(throws: ReplicaError.notExecuted(.noLeader)) { try await client.read(Notes()) }
      try await cluster.restart(0)
      #expect(try await client.read(Notes()) == ["main", "west", "failover"])
    }
  }

  @Test("is refused as a stranger, with the step that helps")
  func stranger() async throws {
    var options = ReplicaOptions()
    options.trustedNetworks = ["192.0.2.0/24"]
    try await TestCluster.run(Ledger(), options: options) { cluster in
      let error = await #expect(throws: ReplicaClientError.self) { try await cluster.connect() }
      #expect(error?.reason == .refused)
      #expect(error?.description.contains("add 10.0.0.4 to trustedNetworks") == true)
      #expect(await cluster[0].status().refusedAddresses == ["10.0.0.4"])
    }
  }

  /// Lets several tasks append unique notes, and checks each reply and each error against the final state.
  private static func checkPromises(_ cluster: TestCluster<CodableReplica<Ledger>>) async throws {
    let clients = [try await cluster.connect(timeout: .seconds(4)), try await cluster.connect()]
    let results = try await withThrowingTaskGroup(of: [(String, Result<Int, ReplicaError>)].self) { group in
      for task in 0..<4 {
        group.addTask {
          var results: [(String, Result<Int, ReplicaError>)] = []
          for step in 0..<10 {
            let text = "\(task).\(step)"
            do {
              let position = try await clients[task % 2].propose(
                Note(text: text), idempotencyKey: task == 3 ? text : nil)
              results.append((text, .success(position)))
              if let seen = try? await clients[step % 2].read(Notes(from: position)) {
                try #require(seen.first == text)
              }
            } catch let error as ReplicaError {
              results.append((text, .failure(error)))
            }
          }
          return results
        }
      }
      return try await group.reduce(into: []) { $0 += $1 }
    }
    try await cluster.settle()
    let notes = try await clients[1].read(Notes())
    try #require(!notes.isEmpty && Set(notes).count == notes.count)
    for (text, result) in results {
      switch result {
      case .success(let position): try #require(notes.firstIndex(of: text) == position)
      case .failure(let error): try #require(error.mayHaveRun || !notes.contains(text))
      }
    }
  }

  @Test("keeps its promises under random faults")
  func search() async throws { try await TestCluster.search(Ledger(), seeds: 1...3, Self.checkPromises) }

  @Test(
    "keeps its promises under many random faults, also if sessions expire", .long, arguments: [10_000, 1])
  func longSearch(sessionsMax: Int) async throws {
    var options = ReplicaOptions()
    options.sessionsMax = sessionsMax
    try await TestCluster.search(Ledger(), seeds: 4...60, options: options, Self.checkPromises)
  }

  @Test("a test cluster notices broken promises")
  func audit() {
    var failures: [String] = []
    let audit = ClientAudit { failures.append($0) }
    let (client, one, other) = (audit.addClient(), audit.addProcess(), audit.addProcess())
    func stamp(_ session: UInt64, _ sequence: UInt64) -> SessionStamp {
      SessionStamp(session: session, sequence: sequence, lowestUnacknowledged: sequence, owner: 9)
    }
    func run(_ stamp: SessionStamp, at revision: UInt64, in cluster: UInt64) -> ClientAudit.Run {
      .init(stamp: stamp, revision: revision, cluster: ClusterID(cluster), command: "c")
    }
    for session: UInt64 in [1, 2] { client.didNumber(call: 1, as: stamp(session, 1)) }
    one(run(stamp(1, 1), at: 10, in: 1))
    other(run(stamp(1, 1), at: 10, in: 1))
    audit.addProcess()(run(stamp(1, 1), at: 11, in: 2))
    #expect(failures == [])
    one(run(stamp(2, 1), at: 12, in: 1))
    client.didNumber(call: 2, as: stamp(2, 2))
    client.didRuleOut(call: 2)
    one(run(stamp(2, 2), at: 13, in: 1))
    #expect(
      failures == [
        "a client's command has run twice, at revisions 10 and 12: c",
        "a client has ruled out a command that has run, at revision 13: c",
      ])
  }
}
