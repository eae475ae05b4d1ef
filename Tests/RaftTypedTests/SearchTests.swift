import Foundation
import RaftTestCluster
import RaftTestSupport
import Testing

@testable import RaftReplicaSupport

@Suite("The test cluster's search, and its checks at the end")
struct SearchTests {
  private func search(_ bug: Shop.Bug?, seeds: ClosedRange<UInt64>, faults: TestFaults = .all) async throws {
    try await TestCluster.search(Shop.Orders(), seeds: seeds, faults: faults) {
      try await Shop(with: bug, on: $0).test()
    }
  }

  @Test(
    "a usual bug is found within 50 seeds, and its seed repeats the failure", .long,
    arguments: [
      (Shop.Bug.blindRetry, "an order ran twice"), (.effectWithoutKey, "a mail was sent twice"),
      (.timerInMemory, "an order never expired"), (.ignoredChangesMissed, "a cache is wrong"),
      (.readThenChanges, "a cache is wrong"),
    ])
  func bugs(_ bug: Shop.Bug, _ symptom: String) async throws {
    let error = try await #require(throws: TestClusterError.self) { try await search(bug, seeds: 1...50) }
    #expect((error.underlyingError as? Shop.Symptom)?.text == symptom, "\(error)")
    #expect(error.description.hasPrefix("seed \(error.seed): ") && error.description.contains(symptom))
    #expect(error.faults.count > 1 && error.faults.allSatisfy(error.description.contains))
    let again = await #expect(throws: TestClusterError.self) {
      try await search(bug, seeds: error.seed...error.seed)
    }
    #expect(again?.description == error.description)
    // Each of these bugs needs a fault.
    try await search(bug, seeds: error.seed...error.seed, faults: [])
  }

  @Test("delays of tasks alone lose a change between read and changes")
  func race() async throws {
    let error = await #expect(throws: TestClusterError.self) {
      try await search(.readThenChanges, seeds: 1...50, faults: .taskDelays)
    }
    #expect(error?.underlyingError is Shop.Symptom)
  }

  @Test("the correct program passes every seed", .long)
  func correct() async throws {
    let count = ProcessInfo.processInfo.environment["RAFTNODE_SEARCH_SEEDS"].flatMap { UInt64($0) } ?? 50
    try await search(nil, seeds: 1...count)
  }

  @Test("faults end after half of the time limit, and settle starts a node that the test has stopped")
  func ending() async throws {
    let error = await #expect(throws: TestClusterError.self) {
      try await TestCluster.search(Ledger(), seeds: 1...1, timeLimit: .seconds(10)) { cluster in
        try await cluster.advance(by: .seconds(6))
        await cluster[1].stop()
        try await cluster.settle()
        throw Shop.Symptom(text: "\(try await cluster[1].propose(.add("a")) ?? 0)")
      }
    }
    #expect((error?.underlyingError as? Shop.Symptom)?.text == "1")
    #expect(error?.faults.contains { $0.hasPrefix("6.") && $0.hasSuffix("all faults end") } == true)
  }

  // MARK: - Replicas that differ

  private struct Dice: CodableStateMachine {
    var last = 0
    mutating func apply(_ command: Int, at context: ApplyContext) { last = .random(in: 0 ... .max) }
  }

  /// Writes its set in the set's own order. If `isOrdered`, that order is part of the state instead.
  private struct Bag: StateMachine {
    var isOrdered = false
    var numbers: Set<Int> = []
    var order: [Int] = []

    mutating func apply(_ count: Int, at context: ApplyContext) -> Int {
      numbers = Set(0..<count)
      order = Array(numbers)
      return count
    }

    func read(_ query: Void) {}
    func snapshot(into writer: inout SnapshotWriter) {
      writer.write(contentsOf: isOrdered ? order : Array(numbers))
    }

    mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
      order = try reader.readArray()
      numbers = Set(order)
    }
  }

  @Test("replicas with different states fail a run and a search, unless the options turn checks off")
  func divergence() async throws {
    let errors = [
      await #expect(throws: TestClusterError.self) {
        try await TestCluster.run(Dice()) { try await $0[0].propose(1) }
      },
      await #expect(throws: TestClusterError.self) {
        try await TestCluster.search(Dice(), seeds: 1...1) {
          try await $0.withRetries { try await $0.propose(1) }
        }
      },
    ]
    for error in errors { #expect(error?.description.contains("the states differ first at 'last'") == true) }
    var options = ReplicaOptions()
    options.checksCodableMachine = false
    try await TestCluster.run(Dice(), options: options) { try await $0[0].propose(1) }
  }

  @Test("the order of a set is a difference in the state, but not in a snapshot")
  func orderOfSets() async throws {
    #expect(try await TestCluster.run(Bag()) { try await $0[0].propose(100) } == 100)
    let error = await #expect(throws: TestClusterError.self) {
      try await TestCluster.run(Bag(isOrdered: true)) { try await $0[0].propose(100) }
    }
    #expect(error?.description.contains("their snapshots differ") == true)
  }

  // MARK: - Real time

  @Test(
    "a worker that sleeps in real time fails the test, which names the clock",
    .linux(for: "the timers of Task.sleep"))
  func realSleep() async throws {
    @Sendable func test(_ cluster: TestCluster<CodableReplica<Ledger>>, seconds: Int) async throws {
      cluster.onEachNode { _, _ in try? await Task.sleep(for: .seconds(5)) }
      try await cluster.advance(by: .seconds(seconds))
    }
    let errors = [
      await #expect(throws: TestClusterError.self) {
        try await TestCluster.run(Ledger(), nodes: 1) { try await test($0, seconds: 6) }
      },
      await #expect(throws: TestClusterError.self) {
        try await TestCluster.search(Ledger(), nodes: 1, faults: []) { try await test($0, seconds: 1) }
      },
    ]
    for error in errors {
      #expect(
        error?.description.contains("on a real clock, as with Task.sleep") == true
          && error?.description.contains("cluster.clock") == true)
    }
  }

  @Test("a timeout in real time that is cancelled before it is due does no harm")
  func cancelledTimeout() async throws {
    let count = try await TestCluster.run(Ledger(), nodes: 1) { cluster in
      let timeout = Task(executorPreference: cluster.executor) { try await Task.sleep(for: .seconds(60)) }
      let count = try await cluster[0].propose(.add("a"))
      timeout.cancel()
      try await cluster.advance(by: .seconds(61))
      return count
    }
    #expect(count == 1)
  }
}
