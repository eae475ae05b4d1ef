import Dispatch
import RaftServer
import RaftStore
import RaftTestSupport
import RaftTransport
import Synchronization
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("The start and the end of a replica", .realTime, .serialized, .timeLimit(.minutes(2)))
struct LifetimeTests {
  /// `@unchecked Sendable`, as in a program that silences the compiler.
  private final class Sum: CodableStateMachine, @unchecked Sendable {
    var value = 0
    func apply(_ amount: Int, at context: ApplyContext) { value += amount }
  }

  private struct Sums: CodableStateMachine {
    var byName = ["a": [Sum()]]
    func apply(_ amount: Int, at context: ApplyContext) { byName["a"]?[0].value += amount }
  }

  private struct Stuck: CodableStateMachine {
    static let hasBegun = Mutex<AsyncStream<Void>.Continuation?>(nil)
    static let gate = DispatchSemaphore(value: 0)

    func apply(_ command: Bool, at context: ApplyContext) {
      guard let begun = Self.hasBegun.withLock({ $0.take() }) else { return }
      begun.finish()
      Self.gate.wait()
    }
  }

  @Test("a Codable machine that is a class is refused")
  func classMachine() async throws {
    let error = await #expect(throws: ReplicaOptionsError.self) {
      try await Replica.start(Sum(), at: reservedAddress(), store: .memory())
    }
    #expect(error?.description.hasPrefix("Sum is a class") == true)
  }

  @Test("later commands don't reach the snapshot of a struct that holds objects")
  func heldObjects() throws {
    let applier = Applier(CodableMachine(Sums()), options: ReplicaOptions())
    let (before, frozen) = (applier.snapshot(), try #require(applier.frozen()).applier)
    applier.machine.state.apply(3, at: ApplyContext(revision: 1, time: 1))
    #expect(frozen.snapshot() == before && applier.snapshot() != before)
  }

  @Test("default sizes shrink with the memory, and chosen ones stay")
  func sizes() async throws {
    var options = ReplicaOptions()
    options.snapshotBytes = 100 << 20
    _ = BufferLimits.fit(&options, .memory(), memory: 256 << 20)
    #expect(
      [Int(options.logBytesMax), options.stateBytes, options.snapshotBytes].map { $0 >> 20 } == [32, 4, 100])
    let replica = try await Ledger.cluster(of: 1)[0]
    #expect(replica.host.options.areBuffersFitted)
    await replica.stop()
  }

  @Test("on a small disk, fewer entries may wait to be applied", arguments: [(256, 8), (4_096, 64)])
  func unapplied(diskMebibytes: Int, mebibytes: Int) {
    var options = ReplicaOptions()
    BufferLimits(memory: 1 << 30, disk: UInt64(diskMebibytes) << 20).fit(&options)
    #expect(options.raft.unappliedBytesMax == mebibytes << 20)
  }

  @Test("a released replica gives up its threads, port and folder", arguments: [false, true])
  func released(isStopped: Bool) async throws {
    let (folder, key) = (try TemporaryDirectory(), try ClusterKey())
    defer { folder.remove() }
    func start(at address: String, among peers: [String]) async throws -> CodableReplica<Ledger> {
      var options = ReplicaOptions.steady
      (options.servesOperators, options.handoverMilliseconds) = (true, 100)
      return try await Replica.start(
        Ledger(), at: address, peers: peers, store: .folder("\(folder.path)/\(address)"), options: options,
        security: TransportSecurity(key.context(hosts: ["127.0.0.1"])))
    }
    var replicas = try await startCluster(of: 2, start)
    try await replicas[0].propose(.add("a"))
    let addresses = replicas.map(\.address)
    // Whatever owns a thread of a replica also holds its loop.
    let areGone = replicas.map { replica in { [weak loop = replica.loop] in loop == nil } }
    if isStopped { for replica in replicas { await replica.stop() } }
    replicas = []
    try eventually("the loops have ended", within: 20, holds: { areGone.allSatisfy { $0() } })
    try await start(at: addresses[0], among: addresses).stop()
  }

  @Test("a stop with a timeout doesn't wait for a command that hangs", arguments: [false, true])
  func hangingCommand(isCancelled: Bool) async throws {
    let (folder, address) = (try TemporaryDirectory(), try reservedAddress())
    defer { folder.remove() }
    let replica = try await Replica.start(Stuck(), at: address, store: .folder(folder.path))
    try await replica.ready()
    let (beginning, begun) = AsyncStream.makeStream(of: Void.self)
    Stuck.hasBegun.withLock { $0 = begun }
    let write = Task { try await replica.propose(true) }
    for await _ in beginning {}
    let stopping = Task { await replica.stop(timeout: isCancelled ? .seconds(3_600) : .zero) }
    if isCancelled { stopping.cancel() }
    await stopping.value
    await #expect(throws: ReplicaError.unknown(.stopping)) { try await write.value }
    Stuck.gate.signal()
    await replica.stop()
    try await Replica.start(Stuck(), at: address, store: .folder(folder.path)).stop()
  }
}
