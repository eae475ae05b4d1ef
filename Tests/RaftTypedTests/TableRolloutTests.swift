import RaftCore
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport
@testable import RaftTyped

@Suite("Tables beside older code, and mistakes in them")
struct TableRolloutTests {
  private struct Prices: CodableStateMachine {
    var sales = 0
    var prices: Table<String, Int> = ["tea": 2, "rum": 9]
    mutating func apply(_ price: Int, at context: ApplyContext) { prices["tea"] = price }
  }

  @Test(
    "below level 12, the initial rows of a new table leave a snapshot in the old form",
    arguments: TablePlace.Kind.allCases)
  func initialRows(kind: TablePlace.Kind) throws {
    var machine = CodableMachine(Prices(sales: 3))
    _ = machine.apply(.init(5), at: ApplyContext(revision: 1, time: 0))
    var writer = SnapshotWriter()
    writer.level = 11
    machine.snapshot(into: &writer)
    // Version 0.9 reads a number of chunks, those chunks, and nothing else.
    var reader = SnapshotReader(writer.writer.bytes)
    let chunks = try reader.readArray(of: Bytes.self)
    try reader.expectEnd()
    struct Former: Decodable { var sales: Int }
    #expect(try CodedBytes(Bytes(chunks.joined())).decode(Former.self).sales == 3)
    let place = try TablePlace(kind)
    var copy = try place.start(Prices())
    try copy.restore(from: writer.writer.bytes)
    try place.beginSave(&copy)()
    #expect(copy.state.prices == ["tea": 5, "rum": 9])
  }

  private struct OldNames: CodableStateMachine {
    var names: [String: Int] = [:]
    mutating func apply(_ name: String, at context: ApplyContext) {
      names[name] = names[name] == 2 ? nil : (names[name] ?? 0) + 1
    }
  }

  private struct NewNames: CodableStateMachine {
    static let version = 2
    static let convertedTables = ["names": 2]
    var names = Table<String, Int>()
    mutating func apply(_ name: String, at context: ApplyContext) {
      names[name] = names[name] == 2 ? nil : (names[name] ?? 0) + 1
    }
  }

  @Test(
    "a converted dictionary keeps the spellings of its keys until its version",
    arguments: TablePlace.Kind.allCases)
  func spellings(kind: TablePlace.Kind) throws {
    let (place, start) = (try TablePlace(kind), OldNames(names: ["e\u{301}": 1]))
    var (old, random) = (CodableMachine(start), RandomSource(seed: 1))
    var context = ApplyContext(revision: 1, time: 0)
    try place.store(start)
    for _ in 0..<4 {
      var new = try place.start(NewNames())
      for _ in 0..<8 {
        #expect(new.snapshotBytes() == old.snapshotBytes())
        #expect(
          new.state.names.keys.map(\.utf8.count).sorted() == old.state.names.keys.map(\.utf8.count).sorted())
        let name = ["e\u{301}", "\u{E9}", "a\u{308}", "\u{E4}"][Int(random.next() % 4)]
        _ = (old.apply(.init(name), at: context), new.apply(.init(name), at: context))
      }
      try place.beginSave(&new)()
    }
    var new = try place.start(NewNames())
    context.machineVersion = 2
    _ = new.apply(.init("o\u{308}"), at: context)
    #expect(new.state.names.keys.allSatisfy { $0.unicodeScalars.count == 1 } && !new.state.names.isEmpty)
  }

  @Test("a key of an unusable type is an error of the start, even if the table has initial rows")
  func unusableKey() async throws {
    struct Weights: CodableStateMachine {
      var names: Table<Double, String> = [0: "none", 0.5: "half"]
      func apply(_ command: Int, at context: ApplyContext) {}
    }
    #expect(Weights().names[0.5] == "half" && Weights().names.keys.sorted() == [0, 0.5])
    let error = await #expect(throws: ReplicaOptionsError.self) {
      try await Replica.start(Weights(), at: "127.0.0.1:0", store: .memory())
    }
    #expect(error?.description.contains("Weights.names can't be a table: a key must be") == true)
  }
}
