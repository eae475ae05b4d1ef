import Dispatch
import RaftCore
import RaftStore
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

extension DriverNetwork {
  /// Options with which a command of 2,000 bytes has 20 parts.
  fileprivate static var tinyParts: ReplicaOptions {
    var options = ReplicaOptions()
    (options.commandBytesMax, options.largeCommandBytesMax, options.requestBytesMax) = (100, 5_000, 150)
    return options
  }

  fileprivate mutating func addLarge(
    _ amount: Int, bytes: Int = 2_000, at position: Int, stamp: SessionStamp = .none,
    within ticks: UInt64 = 20_000
  ) -> UInt64 {
    drivers[position].advance(to: moment(at: position))
    let deadline = Deadline(ticks: Ticks(now + ticks))
    return drivers[position].core.submit(
      .command, session: stamp, level: 1, version: 1, deadline: deadline, encoded: nil
    ) {
      Register.Add(amount, padding: bytes - 8).encode(into: &$0)
    }
  }

  /// Delivers frames until `count` batches have arrived, and then no further ones.
  fileprivate mutating func deliver(batches count: Int) throws {
    for _ in 0..<count {
      try deliver { $2.header.kind != .batch }
      let place = try #require(frames.firstIndex { $0.frame.header.kind == .batch })
      let (from, to, frame) = frames.remove(at: place)
      drivers[to].receive(frame, from: drivers[from].id)
    }
    try deliver { $2.header.kind != .batch }
  }

  fileprivate var values: [Int] { drivers.map(\.applier.machine.value) }
  fileprivate var holdsParts: [Bool] { drivers.map { !$0.applier.chains.isEmpty } }
}

/// Calls `body` on a replica's loop, in the first turn in which the replica has applied an index.
private func whenApplied(
  _ index: LogIndex, by replica: Replica<Register>, _ body: @escaping @Sendable () -> Void
) {
  replica.loop.async {
    guard replica.currentStatus.appliedIndex >= index else { return whenApplied(index, by: replica, body) }
    body()
  }
}

@Suite("Commands that are larger than an entry", .realTime)
struct LargeCommandTests {
  private func cluster(_ options: ReplicaOptions = DriverNetwork.tinyParts) throws -> (
    DriverNetwork, Int, Int
  ) {
    var network = try DriverNetwork(3, options: options)
    let leader = try network.elect()
    try network.run(ticks: 20)
    return (network, leader, (leader + 1) % 3)
  }

  @Test("they run once and in order, and small writes pass them", arguments: [0, 1])
  func smallWritesPass(distance: Int) throws {
    var (network, leader, _) = try cluster()
    let origin = (leader + distance) % 3
    let tickets = [
      network.add(1, at: origin), network.addLarge(10, at: origin),
      network.addLarge(100, bytes: 134, at: origin),
    ]
    network.drivers[origin].flushRequests()
    let small = network.add(1_000, at: origin)
    try network.run(ticks: 30)
    #expect((tickets + [small]).map { network.ending($0, at: origin) } == ["1", "1011", "1111", "1001"])
    #expect(network.values == [1_111, 1_111, 1_111] && !network.holdsParts.contains(true))
    #expect(!network.drivers[origin].hasRequests && network.drivers[origin].core.largeWrites.isEmpty)
    #expect(network.drivers[origin].core.writes.bytes == 0)
  }

  @Test("their own node applies the command that it has, but only for its current chain")
  func knownCommand() throws {
    var (network, _, origin) = try cluster()
    // The two differ here only to show which one runs.
    func add(_ amount: Int, known: Int, at position: Int, within ticks: UInt64 = 1_000) -> UInt64 {
      var pieces = CommandChunks([Register.Add(amount, padding: 1_992).encoded()[...]])
      pieces.command = Register.Add(known)
      network.drivers[position].advance(to: network.moment(at: position))
      return network.drivers[position].core.submit(
        pieces, session: .none, level: 1, version: 1, deadline: Deadline(ticks: Ticks(network.now + ticks)))
    }
    let ticket = add(1, known: 2, at: origin)
    try network.run(ticks: 30)
    #expect(network.ending(ticket, at: origin) == "2" && network.values.sorted() == [1, 1, 2])
    #expect(!network.holdsParts.contains(true))

    // The first one ends as unknown. When it runs after all, the node is sending the last part of the second one.
    let late = add(10, known: 20, at: origin, within: 10)
    try network.deliver(batches: 19)
    var pieces = CommandChunks([Register.Add(100, padding: 192).encoded()[...]])
    pieces.command = Register.Add(200)
    _ = network.drivers[origin].core.submit(
      pieces, session: .none, level: 1, version: 1, deadline: Deadline(ticks: Ticks(.max)))
    network.now += 15
    network.drivers[origin].advance(to: network.moment(at: origin))
    for _ in 0..<2 { network.drivers[origin].flushRequests() }
    try network.run(ticks: 30)
    #expect(network.ending(late, at: origin) == "outcome unknown: the deadline passed")
    #expect(network.values.sorted() == [111, 111, 212])
  }

  @Test("a change of leader after any part neither loses nor repeats them", arguments: [1, 7, 19, 20])
  func leaderChanges(parts: Int) throws {
    var (network, leader, origin) = try cluster()
    let ticket = network.addLarge(5, at: origin)
    try network.deliver(batches: parts - 1)
    // The next part reaches the leader and the third node, but its origin doesn't learn of that.
    var isTaken = false
    try network.deliver { from, to, frame in
      guard frame.header.kind == .batch else { return to != origin && from != origin }
      defer { isTaken = true }
      return !isTaken
    }
    _ = try network.elect(among: [0, 1, 2].filter { $0 != leader })
    try network.run(ticks: 60)
    #expect(network.ending(ticket, at: origin) == "5")
    #expect(network.values == [5, 5, 5])
  }

  @Test("the parts of a silent node expire by log time, and its last part then runs nothing and starts over")
  func expiry() throws {
    var (network, leader, origin) = try cluster()
    let ticket = network.addLarge(5, at: origin)
    try network.deliver(batches: 3)
    #expect(network.holdsParts == [true, true, true])
    for (ticks, isHeld) in [(5_900, true), (200, false)] {
      try network.run(ticks: ticks) { $0 != origin && $1 != origin }
      _ = network.add(0, at: leader)
      try network.run(ticks: 2) { $0 != origin && $1 != origin }
      #expect(network.holdsParts[leader] == isHeld)
    }
    network.reconnect(origin, to: leader)
    try network.run(ticks: 100)
    #expect(network.ending(ticket, at: origin) == "5")
    #expect(network.values == [5, 5, 5] && !network.holdsParts.contains(true))
  }

  @Test("one that ends before its last part never runs, and the next replaces its parts")
  func deadline() throws {
    var (network, _, origin) = try cluster()
    let first = network.addLarge(5, at: origin, within: 10)
    try network.deliver(batches: 3)
    network.now += 15
    let second = network.addLarge(70, at: origin)
    try network.run(ticks: 30)
    #expect(network.ending(first, at: origin) == "not executed: the deadline passed")
    #expect(network.ending(second, at: origin) == "70" && !network.holdsParts.contains(true))
  }

  @Test("a node that is short of memory rejects them, and the replicas free their parts at once")
  func shedding() throws {
    var (network, _, origin) = try cluster(ReplicaOptions())
    let pieces = CommandChunks([Bytes(repeating: 0, count: 8 << 20)[...]])
    let ticket = network.drivers[origin].core.submit(
      pieces, session: .none, level: 1, version: 1, deadline: Deadline(ticks: Ticks(.max)))
    try network.deliver(batches: 8)
    #expect(network.drivers[origin].applier.chains.bytes >= 2 << 20)
    network.drivers[origin].shedMemory()
    try network.run(ticks: 30)
    #expect(network.ending(ticket, at: origin) == "\(ReplicaError.notExecuted(.busy))")
    #expect(network.drivers.map(\.applier.chains.bytes) == [1, 1, 1] && network.values == [0, 0, 0])
  }

  @Test("only the last part counts for a session")
  func sessions() throws {
    var (network, _, origin) = try cluster()
    _ = network.drivers[origin].submit(.openSession, session: .none, operation: [], deadline: Ticks(.max))
    try network.run(ticks: 3)
    let stamp = SessionStamp(
      session: network.drivers[origin].applier.revision.number, sequence: 1, lowestUnacknowledged: 1)
    let tickets = (0..<3).map { network.addLarge(5, at: $0, stamp: stamp) }
    try network.run(ticks: 30)
    #expect((0..<3).map { network.ending(tickets[$0], at: $0) } == ["5", "5", "5"])
    #expect(network.values == [5, 5, 5])
  }

  @Test("a whole that can't be decoded is rejected, and stops no replica")
  func unreadable() throws {
    var (network, _, origin) = try cluster()
    let ticket = network.drivers[origin].submit(
      .command, session: .none, operation: Bytes(repeating: 7, count: 900), deadline: Ticks(.max))
    let next = network.addLarge(1, at: origin)
    try network.run(ticks: 30)
    #expect(network.ending(ticket, at: origin) == "\(ReplicaError.notExecuted(.unreadable))")
    #expect(network.ending(next, at: origin) == "1" && network.values == [1, 1, 1])
  }

  @Test("they have their own limits")
  func limits() throws {
    var (network, _, origin) = try cluster()
    let tickets = [5_001, 5_000, 5_000, 200].map { network.addLarge(1, bytes: $0, at: origin) }
    try network.run(ticks: 60)
    let (tooLarge, busy) = ("\(ReplicaError.notExecuted(.tooLarge))", "\(ReplicaError.notExecuted(.busy))")
    #expect(tickets.map { network.ending($0, at: origin) } == [tooLarge, "1", "2", busy])

    var options = ReplicaOptions()
    #expect(options.largeCommandBytesMax > 128 << 20)
    options.commandBytesMax = 1_000
    #expect(options.largeCommandBytesMax == 1_000)
  }

  @Test("their parts cause no flush, and stay in the store's log until there is one")
  func unflushedParts() throws {
    var options = DriverNetwork.tinyParts
    (options.logEntriesMax, options.snapshotBytes, options.stateBytes) = (2, 500, 500)
    var (network, leader, origin) = try cluster(options)
    let flushed = network.drivers[leader].appliedIndex
    network.drivers[leader].core.disk.flushed = flushed
    for bytes in [0, 2_000] { network.drivers[leader].core.disk.note(changes: bytes, parts: bytes) }
    _ = network.addLarge(5, at: origin)
    try network.deliver(batches: 7)
    let base = network.drivers[leader].node.baseIndex
    #expect(base > flushed && !network.drivers[leader].core.disk.isFlushing)
    #expect(network.stores[leader].recover()?.base.index == flushed)
    network.drivers[leader].core.didFlush(through: network.drivers[leader].appliedIndex)
    try network.serve(leader)
    #expect(network.stores[leader].recover()?.base.index == base)
  }

  @Test("snapshots and stored states hold the parts")
  func snapshots() throws {
    var (network, leader, origin) = try cluster()
    #expect(network.drivers[leader].applier.snapshot().first == 0x80 | FeatureLevel.highest)
    _ = network.addLarge(5, at: origin)
    try network.deliver(batches: 7)
    let half = network.drivers[leader].applier
    try network.deliver()
    let rest = try #require(
      network.drivers[leader].node.entries(
        after: half.last.index, through: network.drivers[leader].appliedIndex))
    let blank = Applier(Register(), options: DriverNetwork.tinyParts)
    var restored = try blank.restored(from: half.snapshot(), last: half.last)
    #expect(restored.snapshot() == half.snapshot())
    for entry in rest { restored.apply(entry) }
    #expect(restored.machine.value == 5 && restored.snapshot() == network.drivers[leader].applier.snapshot())

    let state = MachineState(MemoryDevice(), generation: 1)
    var (writer, stored, loaded) = (SnapshotWriter(), LargeCommandAssembler(), LargeCommandAssembler())
    half.chains.encode(into: &writer)
    var reader = SnapshotReader(writer.writer.bytes)
    try stored.restore(from: &reader, in: state)
    try state.flush()
    try loaded.load(from: state)
    var again = SnapshotWriter()
    loaded.encode(into: &again)
    #expect(again.writer.bytes == writer.writer.bytes && again.count > 700)
    loaded.expire(at: .max, in: state)
    #expect(state.isEmpty)
  }

  @Test("the sessions that hold the most are closed when all outcomes together exceed their limit")
  func outcomesAreBounded() {
    var table = SessionTable(sessionsMax: 10, outcomesMax: 100)
    let outcome = Bytes(repeating: 0, count: 1 << 20)
    func run(_ session: UInt64, _ sequence: UInt64, acknowledges: Bool) -> Bool {
      let stamp = SessionStamp(
        session: session, sequence: sequence, lowestUnacknowledged: acknowledges ? sequence : 1)
      guard case .execute = table.judge(stamp, at: LogIndex(sequence)) else { return false }
      table.remember(outcome, for: stamp)
      table.shed()
      return true
    }
    for id in 1...2 as ClosedRange<UInt64> { table.open(id, at: .zero) }
    let runs = (1...50 as ClosedRange<UInt64>).map {
      (run(1, $0, acknowledges: true), run(2, $0, acknowledges: false))
    }
    #expect(runs.count { $0.0 } == 50 && runs.count { $0.1 } == 31)
  }

  @Test("real replicas that lose their leader in the middle run the command once")
  func realReplicas() async throws {
    var options = ReplicaOptions.steady
    (options.commandBytesMax, options.largeCommandBytesMax) = (1_000, 1 << 20)
    // The leader stops without handing over.
    options.handoverMilliseconds = 1
    let cluster = try await LocalCluster(3, options: options)
    let leader = try await cluster.leader()
    let others = [cluster.replicas[(leader + 1) % 3], cluster.replicas[(leader + 2) % 3]]
    _ = try await others[0].propose(Register.Add(0), timeout: .seconds(60))
    // The origin waits in the middle. Otherwise, the command could end while this task is paused.
    let (arrivals, arrival) = AsyncStream.makeStream(of: Void.self)
    let mayContinue = DispatchSemaphore(value: 0)
    whenApplied(LogIndex(20), by: others[0]) {
      arrival.finish()
      mayContinue.wait()
    }
    async let outcome = others[0].propose(Register.Add(5, padding: 1_000_000), timeout: .seconds(60))
    for await _ in arrivals {}
    do {
      defer { mayContinue.signal() }
      let between = try await others[1].propose(Register.Add(0), timeout: .seconds(60))
      #expect(between == 0)
    }
    await cluster.replicas[leader].stop()
    #expect(try await outcome == 5)
    for replica in others { #expect(try await replica.read((), timeout: .seconds(60)).value == 5) }
    await cluster.stop()
  }
}
