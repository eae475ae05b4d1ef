import RaftTestCluster
import RaftTestSupport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("Many commands in one call, and many callers")
struct BulkProposalTests {
  private struct Numbers: TypedStateMachine {
    static let commands: [any TypedCommand<Numbers>.Type] = [Append.self]
    var numbers: [Int] = []
  }

  private enum Refusal: Error, Codable { case negative }

  private struct Append: TypedCommand {
    static let name = "append"
    var number: Int
    var padding: Bytes = []
    /// Encoding fails for NaN, and decoding for infinity.
    var weight = Weight(value: 0)

    func apply(to state: inout Numbers, at context: ApplyContext) throws(Refusal) -> Int {
      guard number >= 0 else { throw .negative }
      state.numbers.append(number)
      return state.numbers.count
    }
  }

  private struct Weight: Codable {
    var value: Double

    init(value: Double) { self.value = value }

    init(from decoder: any Decoder) throws {
      value = try Double(from: decoder)
      if value.isInfinite { throw Refusal.negative }
    }

    func encode(to encoder: any Encoder) throws {
      if value.isNaN { throw Refusal.negative }
      try value.encode(to: encoder)
    }
  }

  private struct Unlisted: TypedCommand {
    static let name = "unlisted"
    func apply(to state: inout Numbers, at context: ApplyContext) {}
  }

  private static func texts<Reply>(_ results: [Result<Reply, any Error>]) -> [String] {
    results.map { result in
      switch result {
      case .success(let reply): "\(reply)"
      case .failure(let error as ReplicaError): error.reason.rawValue + (error.mayHaveRun ? "?" : "")
      case .failure(let error as IdempotencyKeyError): error == .reused ? "reused" : "key"
      case .failure(let error): error is ReplicaOptionsError ? "unlisted" : "\(error)"
      }
    }
  }

  /// Options under which a call has groups of four commands.
  private static var small: ReplicaOptions {
    var options = ReplicaOptions()
    options.requestsMax = 16
    return options
  }

  @Test("each command has its own reply or error, in order, at any replica and beyond the limit of requests")
  func replies() async throws {
    try await TestCluster.run(Numbers(), options: Self.small) { cluster in
      for index in cluster.indices {
        let odd = [Double.nan, .infinity].map { Append(number: 99, weight: Weight(value: $0)) }
        let commands = [Append(number: 0), Append(number: -1)] + odd + (1..<20).map { Append(number: $0) }
        let counts = (1...20).map { "\(20 * index + $0)" }
        #expect(
          Self.texts(await cluster[index].propose(contentsOf: commands))
            == [counts[0], "negative", "unreadable", "unreadable"] + counts.dropFirst())
      }
      let numbers = try await cluster[0].read { $0.numbers }
      #expect(numbers == (0..<60).map { $0 % 20 })
      #expect(await cluster[0].propose(contentsOf: [Append]()).isEmpty)
      #expect(Self.texts(await cluster[0].propose(contentsOf: [Unlisted()])) == ["unlisted"])
    }
  }

  @Test("a retry with the same key runs only the commands that haven't run")
  func retries() async throws {
    try await TestCluster.run(Numbers(), options: Self.small) { cluster in
      func propose(_ numbers: [Int], at index: Int, key: String = "k") async -> [String] {
        Self.texts(
          await cluster[index].propose(contentsOf: numbers.map { Append(number: $0) }, idempotencyKey: key))
      }
      #expect(await propose([7, 7, -1], at: 0) == ["1", "2", "negative"])
      #expect(await propose([7, 7, -1, 7, 7, 7], at: 1) == ["1", "2", "negative", "3", "4", "5"])
      #expect(await propose([7, 8], at: 2) == ["1", "reused"])
      #expect(await propose([7, 8], at: 2, key: "") == ["key", "key"])
      let count = try await cluster[0].propose(Append(number: 7), idempotencyKey: "k")
      #expect(count == 6)
    }
  }

  @Test("once a group has failed, no later command is proposed")
  func outage() async throws {
    try await TestCluster.run(Numbers(), options: Self.small) { cluster in
      let leader = try await cluster.leader()
      try await cluster[leader].propose(Append(number: 0))
      for index in cluster.indices where index != leader { cluster.crash(index) }
      let results = await cluster[leader].propose(
        contentsOf: (1...9).map { Append(number: $0) }, timeout: .milliseconds(50))
      #expect(Self.texts(results) == (1...9).map { $0 <= 4 ? "deadline?" : "deadline" })
    }
  }

  @Test("a command that is larger than an entry gets its reply too")
  func large() async throws {
    var options = ReplicaOptions()
    (options.commandBytesMax, options.largeCommandBytesMax) = (4 << 10, 1 << 20)
    try await TestCluster.run(Numbers(), nodes: 1, options: options) { cluster in
      let commands = [Append(number: 1), Append(number: 2, padding: Bytes(repeating: 1, count: 20 << 10))]
      for (key, replies) in [(nil, ["1", "2"]), ("k", ["3", "4"]), ("k", ["3", "4"])] as [(String?, [String])]
      {
        #expect(Self.texts(await cluster[0].propose(contentsOf: commands, idempotencyKey: key)) == replies)
      }
    }
  }

  @Test(
    "a cancelled call ends, and those of its commands that never left the node never run", .tags(.slow),
    .realTime)
  func cancelled() async throws {
    var options = ReplicaOptions.steady
    (options.requestTimeout, options.requestsMax) = (.seconds(3_600), 16)
    let replicas = try await Ledger.cluster(of: 3, options: options)
    for replica in replicas.dropFirst() { await replica.stop(timeout: .milliseconds(100)) }
    await awaitStatus(of: replicas[0]) { $0.leaderAddress == nil }
    let task = Task { await replicas[0].propose(contentsOf: (0..<9).map { Ledger.Command.add("\($0)") }) }
    while await replicas[0].metrics().pendingWrites < 4 { await Task.yield() }
    task.cancel()
    #expect(Self.texts(await task.value) == Array(repeating: "deadline", count: 9))
    #expect(await replicas[0].metrics().pendingWrites == 0)
    await replicas[0].stop()
  }

  @Test("each of many tasks gets its own replies, however long the others go on", .realTime)
  func manyTasks() async throws {
    let replicas = try await Ledger.cluster(of: 3)
    let replies = try await withThrowingTaskGroup(of: [(String, Int?)].self) { group in
      for task in 0..<40 {
        group.addTask {
          var replies: [(String, Int?)] = []
          for word in (0...task % 7).map({ "\(task).\($0)" }) {
            replies.append((word, try await replicas[task % 2].propose(.add(word))))
          }
          return replies
        }
      }
      return try await group.reduce([], +)
    }
    let words = try await replicas[2].read { $0.words }
    #expect(
      words.count == replies.count
        && replies.allSatisfy { word, count in count.map { words[$0 - 1] } == word })
    for replica in replicas { await replica.stop() }
  }

  @Test("only a short batch waits for callers", arguments: [100, 20_000])
  func gathering(bytes: Int) {
    var writes = PendingClientWrites(node: NodeID(1), run: 1, queueBytes: 1 << 20)
    _ = writes.add(
      .command, .none, ticket: 1, deadline: Deadline(ticks: Ticks(9)), bytesMax: 1 << 20,
      isReadable: { _ in true },
      { $0.writeRaw(Bytes(repeating: 1, count: bytes)) })
    #expect(!writes.isGathering(at: Ticks(1)))
    writes.awaitsCallers = true
    #expect(writes.isGathering(at: Ticks(1)) == (bytes == 100))
  }
}
