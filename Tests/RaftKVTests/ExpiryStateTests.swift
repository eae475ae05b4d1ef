import RaftCore
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftKV
@testable import RaftKVMachine
@testable import RaftReplica

@Suite("Expiry as replicated state", .realTime)
struct ExpiryStateTests {
  private static let namespace = Bytes("default".utf8)

  private var index: UInt64 = 0
  private var machine = KeyValueMachine()

  private mutating func apply(_ command: KeyValueCommand, at time: UInt64) {
    index += 1
    _ = machine.apply(command, at: ApplyContext(revision: index, time: time))
  }

  private mutating func put(_ key: String, for milliseconds: UInt64?, at time: UInt64) {
    apply(
      .change([
        KeyChange(
          namespace: Self.namespace, key: Bytes(key.utf8),
          action: .put(Bytes("1".utf8), milliseconds: milliseconds))
      ]), at: time)
  }

  private func isThere(_ key: String, _ machine: KeyValueMachine) -> Bool {
    machine.read(.get(namespace: Self.namespace, key: Bytes(key.utf8))) != .value(nil)
  }

  private func snapshot(of machine: KeyValueMachine) -> Bytes {
    var writer = SnapshotWriter()
    machine.snapshot(into: &writer)
    return writer.writer.bytes
  }

  /// Another replica that starts from a snapshot.
  private func restored(_ bytes: Bytes) throws -> KeyValueMachine {
    var other = KeyValueMachine()
    var reader = SnapshotReader(bytes)
    try other.restore(from: &reader)
    return other
  }

  @Test("expired keys stay gone after a snapshot or restart, even before they are removed")
  mutating func snapshots() throws {
    put("k", for: 1_000, at: 5_000)
    var before = try restored(snapshot(of: machine))
    #expect(isThere("k", before))
    // A plain put doesn't remove any expired keys.
    apply(.put(namespace: Self.namespace, key: [0], value: Bytes("0".utf8)), at: 6_000)
    #expect(!isThere("k", machine))
    #expect(machine.keyspace.count(namespace: Self.namespace) == 2)
    for copy in [try restored(snapshot(of: machine)), KeyValueMachine(backend: machine.keyspace.backend)] {
      var copy = copy
      #expect(!isThere("k", copy))
      // Another leader's clock is behind.
      _ = copy.apply(.tick, at: ApplyContext(revision: 9, time: 5_500))
      #expect(!isThere("k", copy))
      #expect(copy.keyspace.time == 6_000)
    }
    _ = before.apply(.tick, at: ApplyContext(revision: 2, time: 6_000))
    #expect(!isThere("k", before))
  }

  @Test("expired keys are removed gradually: a thousand per tick, four per write, equally on every replica")
  mutating func slices() throws {
    for number in 0..<2_500 { put("k\(number)", for: 1_000, at: 5_000) }
    var other = try restored(snapshot(of: machine))
    func count(_ machine: KeyValueMachine) -> Int { machine.keyspace.count(namespace: Self.namespace) }
    var left = 2_500
    for (command, removed) in [
      (KeyValueCommand.tick, 1_000), (.change([]), 4), (.run([]), 4), (.tick, 1_000), (.tick, 492),
      (.tick, 0),
    ] {
      apply(command, at: 6_000)
      _ = other.apply(command, at: ApplyContext(revision: index, time: 6_000))
      left -= removed
      #expect(count(machine) == left)
      #expect(snapshot(of: other) == snapshot(of: machine))
    }
    #expect(machine.keyspace.nextExpiry == nil)
  }

  @Test("the clock and the runner of backups may outlive their replica")
  func withoutReplica() async throws {
    let port = try ReservedPort()
    var replica: KeyValueReplica? = try await Replica.start(
      KeyValueMachine(), at: port.address, store: .memory())
    weak let released = replica
    let (loop, duties) = try #require(
      replica.map { ($0.loop, (ExpiryClock(of: $0), BackupRunner(of: $0) { _, _ in })) })
    await replica.take()?.stop()
    // By then, the timers of both have fired.
    await withCheckedContinuation { done in loop.async { loop.schedule(after: 300) { done.resume() } } }
    #expect(released == nil)
    withExtendedLifetime((duties, port)) {}
  }
}
