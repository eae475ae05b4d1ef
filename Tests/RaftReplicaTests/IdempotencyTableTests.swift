import RaftCore
import RaftStore
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("The table of idempotency keys")
struct IdempotencyTableTests {
  private static let recordBytes = IdempotencyTable.recordBytes(at: FeatureLevel.highest)

  /// Returns the stamp for a table of three keys, which stay for 10 to 100 ms.
  private func stamp(_ key: Int, command: UInt8 = 0, keys: Int = 3) -> IdempotentCommandPrefix {
    IdempotentCommandPrefix(
      key: "\(key)", command: [command], retention: 10...100, bytesMax: keys * Self.recordBytes)
  }

  @discardableResult
  private func run(
    _ stamp: IdempotentCommandPrefix, at time: UInt8, on table: inout IdempotencyTable,
    in state: MachineState? = nil
  )
    -> IdempotencyTable.Verdict
  {
    let verdict = table.judge(stamp, at: UInt64(time), level: FeatureLevel.highest, in: state)
    if verdict == .execute { table.remember([time], for: stamp, at: UInt64(time), in: state) }
    return verdict
  }

  private func bytes(of table: IdempotencyTable) -> Bytes {
    var writer = SnapshotWriter()
    table.encode(into: &writer)
    return writer.writer.bytes
  }

  @Test("a key answers until its longest time is over, however many have expired before it")
  func expiry() {
    var table = IdempotencyTable()
    for key in 0..<200 { run(stamp(key, keys: 500), at: 1, on: &table) }
    #expect(run(stamp(199, keys: 500), at: 100, on: &table) == .answer([1]))
    #expect(run(stamp(199, command: 1, keys: 500), at: 100, on: &table) == .reused)
    #expect(run(stamp(199, command: 1, keys: 500), at: 101, on: &table) == .execute)
    // These remove the expired record of that key, which must leave the new one alone.
    for key in 200..<204 { run(stamp(key, keys: 500), at: 102, on: &table) }
    #expect(table.count == 5)
    #expect(run(stamp(199, command: 1, keys: 500), at: 103, on: &table) == .answer([101]))
  }

  @Test("a full table forgets its oldest key, but rejects a new one rather than forget a young one")
  func limit() {
    var table = IdempotencyTable()
    for key in 0..<3 { run(stamp(key), at: UInt8(key), on: &table) }
    #expect(run(stamp(3), at: 9, on: &table) == .full)
    #expect(run(stamp(0), at: 9, on: &table) == .answer([0]))
    #expect(run(stamp(3), at: 10, on: &table) == .execute)
    #expect(run(stamp(1), at: 10, on: &table) == .answer([1]))
    #expect(table.count == 3)
  }

  @Test("the size of outcomes changes neither which commands run nor what replicas compare")
  func longOutcomes() throws {
    var (short, long) = (IdempotencyTable(), IdempotencyTable())
    let (state, outcome) = (MachineState(MemoryDevice(), generation: 1), Bytes(repeating: 7, count: 80))
    for key in 0..<20 {
      let (next, time) = (stamp(key), UInt8(5 * key))
      let verdict = long.judge(next, at: UInt64(time), level: FeatureLevel.highest, in: state)
      #expect(run(next, at: time, on: &short) == verdict)
      long.remember(outcome, for: next, at: UInt64(time), in: state)
    }
    var loaded = IdempotencyTable()
    try loaded.load(from: state)
    #expect(long.outcomeBytes == 160 && bytes(of: loaded) == bytes(of: long))
    #expect(run(stamp(17), at: 99, on: &long) == .answer([]))
    #expect(run(stamp(18), at: 99, on: &long) == .answer(outcome))
    (short.omitsOutcomes, long.omitsOutcomes) = (true, true)
    #expect(bytes(of: short) == bytes(of: long))
  }

  @Test("a snapshot and a stored state have the same keys, and a missing record is noticed")
  func storing() throws {
    var table = IdempotencyTable()
    let state = MachineState(MemoryDevice(), generation: 1)
    for key in 0..<20 { run(stamp(key), at: UInt8(5 * key), on: &table, in: state) }
    var loaded = IdempotencyTable()
    try loaded.load(from: state)
    var restored = IdempotencyTable()
    var reader = SnapshotReader(bytes(of: table))
    try restored.restore(from: &reader, in: nil)
    for var copy in [loaded, restored] {
      #expect(bytes(of: copy) == bytes(of: table) && copy.count == table.count)
      #expect(run(stamp(18), at: 99, on: &copy) == .answer([90]))
    }
    state.setOwn(nil, for: [6, 0, 0, 0, 0, 0, 0, 0, 18])
    var damaged = IdempotencyTable()
    #expect(throws: MalformedBytes.self) { try damaged.load(from: state) }
  }

  @Test("below level 9, a replica stops before an entry with a key")
  func level() throws {
    var writer = ByteWriter()
    writer.beginBatch()
    writer.writeOperation(.keyedCommand, .none) {
      stamp(1).encode(into: &$0)
      CodableMachine<Ledger>.Command(.clear).encode(into: &$0)
    }
    var applier = Applier(CodableMachine(Ledger()), options: ReplicaOptions())
    let id = EntryID(term: Term(1), index: LogIndex(1))
    try applier.begin(Entry(id: id, content: .payload(writer.bytes), bytes: UInt32(writer.count)))
    let error = #expect(throws: MalformedBytes.self) { _ = try applier.next() }
    #expect(error?.description.contains("an idempotency key is not allowed at feature level 1") == true)
  }
}
