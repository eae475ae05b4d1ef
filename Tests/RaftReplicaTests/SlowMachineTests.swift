import Dispatch
import RaftCore
import RaftReplica
import RaftStore
import RaftTestSupport
import RaftTransport
import Synchronization
import Testing

@testable import RaftReplicaSupport

/// A place where a state machine waits until the test lets it continue.
private final class Gate: Sendable {
  private let arrivals = AsyncStream.makeStream(of: Void.self)
  private let permits = DispatchSemaphore(value: 0)
  private let hasOpened = Mutex(false)

  var wasOpened: Bool { hasOpened.withLock { $0 } }

  func pass() {
    arrivals.continuation.yield()
    permits.wait()
  }

  func awaitArrival() async { for await _ in arrivals.stream { return } }

  func open() {
    hasOpened.withLock { $0 = true }
    permits.signal()
  }
}

private enum SumQuery { case quick, slow, long, summarized }
private enum WithShortcuts {}
private typealias GatedSum = Gated<WithShortcuts>
/// It has nothing that an embedder's machine lacks.
private typealias PlainSum = Gated<Never>

/// A sum. The command 0 and the query `.slow` or `.long` wait at a gate.
private struct Gated<Kind>: StateMachine {
  typealias Query = SumQuery

  let gate = Gate()
  var value = 0

  mutating func apply(_ command: Int, at context: ApplyContext) -> Int {
    if command == 0 { gate.pass() }
    value += command
    return value
  }

  func read(_ query: Query) -> Int {
    if query == .slow || query == .long { gate.pass() }
    return value
  }

  func snapshot(into writer: inout SnapshotWriter) { writer.write(value) }
  mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    value = try reader.read()
  }

  static func cluster(of count: Int, options: ReplicaOptions = .steady) async throws
    -> [(replica: Replica<Self>, gate: Gate)]
  {
    let addresses = try reservedAddresses(count)
    var nodes: [(replica: Replica<Self>, gate: Gate)] = []
    for address in addresses {
      let machine = Self()
      nodes.append(
        (
          try await Replica.start(machine, at: address, peers: addresses, store: .memory(), options: options),
          machine.gate
        ))
    }
    _ = try await nodes[0].replica.ready()
    _ = try await nodes[0].replica.propose(1)
    for node in nodes { _ = try await node.replica.read(.quick) }
    return nodes
  }
}

extension Gated: MachineWithHooks where Kind == WithShortcuts {
  static var hooks: MachineHooks<Self> { MachineHooks(makeFastPaths: { SumShortcuts() }) }
}

private final class SumShortcuts: MachineFastPaths {
  var isAvailable = false
  private var value = 0

  func summarize(_ machine: borrowing GatedSum) { value = machine.value }
  func summarizeRarely(_ machine: borrowing GatedSum) {}
  func recall(_ query: SumQuery) -> Int? { query == .summarized ? value : nil }
  func readBriefly(
    _ machine: inout GatedSum, _ query: SumQuery, at moment: ReadContext,
    into result: inout Result<Int, ReplicaError>
  ) -> BoundedReadResult {
    guard query != .long else { return .tooLong }
    result = .success(machine.read(query))
    return .answered
  }
  func detach(
    _ machine: GatedSum, for query: GatedSum.Query, in view: MachineStateView?, as long: BackgroundQueryHandle
  )
    -> GatedSum
  {
    machine
  }
}

extension Replica<GatedSum> {
  /// Reads through the method that answers before it returns.
  fileprivate func readAtOnce(_ query: GatedSum.Query, after prelude: () -> Void = {}) -> Int? {
    loop.run {
      var value: Int?
      prelude()
      read(query, .stale, within: nil) { value = try? $0.get() }
      return value
    }
  }
}

@Suite("Replicas whose state machine is slow", .realTime, .timeLimit(.minutes(1)))
struct SlowMachineTests {
  @Test("during a command, the node reports, keeps deadlines and stores entries; observers miss nothing")
  func slowCommand() async throws {
    let (replica, gate) = try await GatedSum.cluster(of: 1)[0]
    var changes = replica.changes().makeAsyncIterator()
    async let slow = replica.propose(0)
    await gate.awaitArrival()
    let before = await replica.status()
    // If the loop is paused, the deadline can pass before the command enters the log.
    var ending: ReplicaError?
    repeat {
      ending = await #expect(throws: ReplicaError.self) {
        try await replica.propose(10, timeout: .milliseconds(60))
      }
    } while ending == ReplicaError.notExecuted(.deadline) && !Task.isCancelled
    #expect(ending == ReplicaError.unknown(.deadline))
    await #expect(throws: ReplicaError.notExecuted(.deadline)) {
      try await replica.read(.quick, timeout: .milliseconds(60))
    }
    await #expect(throws: ReplicaError.notExecuted(.deadline)) {
      try await replica.read(.quick, .stale, timeout: .milliseconds(60))
    }
    #expect(await replica.status().commitIndex > before.commitIndex)
    #expect(replica.readAtOnce(.summarized) == 1)
    let (held, hold) = AsyncStream.makeStream(of: Bool.self)
    replica.loop.run { replica.holdSnapshot { hold.yield((try? $0.get()) != nil) } }
    #expect(replica.readAtOnce(.quick, after: gate.open) == 1)
    #expect(try await slow == 1)
    #expect(try await [changes.next()?.outcome, changes.next()?.outcome] == [1, 11])
    #expect(await held.first { _ in true } == true)
    await replica.stop()
  }

  @Test("a replica that stops during a command waits for it before it closes its store")
  func stop() async throws {
    var options = ReplicaOptions()
    options.handoverMilliseconds = 20
    let (replica, gate) = try await GatedSum.cluster(of: 1, options: options)[0]
    let slow = Task { try await replica.propose(0) }
    await gate.awaitArrival()
    let hasWaited = Task<Bool, Never> {
      await replica.stop()
      return gate.wasOpened
    }
    await #expect(throws: ReplicaError.unknown(.stopping)) { try await slow.value }
    // A stop that doesn't wait for the command would end in this time.
    try await Task.sleep(for: .milliseconds(300))
    gate.open()
    #expect(await hasWaited.value)
  }

  @Test("long reads see the state of their beginning, delay nobody, and take turns")
  func longReads() async throws {
    let (replica, gate) = try await GatedSum.cluster(of: 1)[0]
    let first = Task { try await replica.read(.long) }
    await gate.awaitArrival()
    #expect(try await replica.propose(1) == 2)
    let others = (0..<4).map { _ in Task { try await replica.read(.long) } }
    await gate.awaitArrival()
    #expect(try await replica.read(.quick) == 2)
    for _ in 0..<5 { gate.open() }
    #expect(try await first.value == 1)
    for other in others { #expect(try await other.value == 2) }
    await replica.stop()
  }
}

@Suite("A cluster whose state machines are slow", .long, .realTime, .timeLimit(.minutes(1)))
struct SlowClusterTests {
  @Test("a command or a query of five seconds causes no election and no error", arguments: [true, false])
  func fiveSeconds(isCommand: Bool) async throws {
    var options = ReplicaOptions()
    (options.electionMilliseconds, options.requestMilliseconds) = (1_500, 4_500)
    let nodes = try await PlainSum.cluster(of: 3, options: options)
    let leader = try #require(nodes.first { $0.replica.isLeader })
    let term = await leader.replica.status().term
    let slow = Task { try await isCommand ? leader.replica.propose(0) : leader.replica.read(.slow) }
    await leader.gate.awaitArrival()
    let others = nodes.map { node in Task { try await node.replica.propose(1) + node.replica.read(.quick) } }
    try await Task.sleep(for: .seconds(5))
    for node in nodes { node.gate.open() }
    #expect(try await slow.value == 1)
    for other in others { #expect(try await other.value >= 4) }
    for node in nodes { #expect(await node.replica.status().term == term) }
    for node in nodes { await node.replica.stop() }
  }
}
