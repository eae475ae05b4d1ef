import RaftCore
import RaftSystem
import Testing

@testable import RaftKVMachine

@Suite("Stored strings, compared with a reference that only joins arrays")
struct StoredValueReferenceTests {
  private static let namespaces = ["default", "3", "shop", "a\0b", ""].map { Bytes($0.utf8) }
  /// Sizes around those at which bytes leave ``InlineBytes``, and at which the stores begin to share them.
  private static let keySizes = [0, 1, 114, 115, 121, 122, 1_100]
  private static let valueSizes = [0, 1, 116, 117, 118, 600, 998, 999, 1_013, 1_014, 5_000]

  /// The data and the events after some commands `SET`.
  private struct Reference {
    var records: [Bytes: Bytes] = [:]
    var events: [KeyEvent] = []

    /// Sets a key, and returns the size of its former record.
    mutating func set(_ key: Bytes, to value: Bytes, in namespace: Bytes, at revision: UInt64) -> Int {
      let escaped: Bytes = namespace.flatMap { $0 == 0 ? [0, 0xFF] : [$0] }
      let stored = Bytes([[0, 0, 0, 0, 1], escaped, [0, 1], key].joined())
      let version: Bytes = (0..<8).map { UInt8(truncatingIfNeeded: revision >> (8 * $0)) }
      let record = Bytes([[1, 1, 0], version, value].joined())
      let former = records.updateValue(record, forKey: stored)
      var event = KeyEvent(index: revision, namespace: namespace, key: key, content: .put(record: record))
      (event.command, event.isNew) = ("set", former == nil)
      events.append(event)
      return former?.count ?? 0
    }
  }

  private static func records(of keyspace: Keyspace) -> [Bytes: Bytes] {
    var records: [Bytes: Bytes] = [:]
    keyspace.backend.scan(from: StoredTable.values.prefix, to: StoredTable.values.end) {
      records[$0] = $1
      return true
    }
    return records
  }

  @Test("replies, charges, stored bytes, counts and history equal those of the reference", arguments: 1...4)
  func sameAsReference(seed: UInt64) throws {
    var random = RandomSource(seed: seed)
    var (keyspace, reference) = (Keyspace(time: 1_000), Reference())
    keyspace.history = ChangeHistory(bytesMax: 20_000, eventsMax: 20)
    for _ in 0..<150 {
      let (before, isTransaction) = (reference, Bool.random(using: &random))
      let namespace = try #require(Self.namespaces.randomElement(using: &random))
      keyspace.revision += 1
      if isTransaction { keyspace.beginTransaction() }
      for _ in 0..<2 {
        let key = Bytes(repeating: 0x6B, count: try #require(Self.keySizes.randomElement(using: &random)))
        let size = try #require(Self.valueSizes.randomElement(using: &random))
        let value = Bytes(repeating: .random(in: 0...255, using: &random), count: size)
        let formerBytes = reference.set(key, to: value, in: namespace, at: keyspace.revision)
        keyspace.meter = WorkMeter(ClusterSettings())
        let reply = CommandInterpreter.execute(
          [Bytes("SET".utf8), key, value], namespace: namespace, on: &keyspace)
        let (setUnits, undoUnits) = (8_064 + key.count + size, isTransaction ? formerBytes : 0)
        #expect(reply == .ok && keyspace.meter.units == setUnits + undoUnits)
        keyspace.meter = WorkMeter(ClusterSettings())
        let found = CommandInterpreter.execute([Bytes("GET".utf8), key], namespace: namespace, on: &keyspace)
        let getUnits = 4_875 + key.count + size
        #expect(found == .bulk(value) && keyspace.meter.units == getUnits)
      }
      if isTransaction {
        let isKept = Bool.random(using: &random)
        keyspace.endTransaction(isKept: isKept)
        if !isKept { reference = before }
      }
      try expectHistory(of: keyspace, toEndLike: reference.events, &random)
    }
    #expect(Self.records(of: keyspace) == reference.records)
    #expect(keyspace.counts.keys == reference.records.count)
    let bytes: Int = reference.records.reduce(0) { $0 + $1.key.count + $1.value.count }
    #expect(keyspace.counts.bytes == bytes)
    #expect(keyspace.history.forgottenThrough > 0 && keyspace.history.count >= 2)
  }

  private func expectHistory(of keyspace: Keyspace, toEndLike all: [KeyEvent], _ random: inout RandomSource)
    throws
  {
    let first = keyspace.history.forgottenThrough + 1
    let events = all.filter { $0.index >= first }
    #expect(keyspace.history.remembered(from: 0) == events)
    guard let event = events.randomElement(using: &random) else { return }
    let filter = KeyFilter(
      namespace: event.namespace ?? [], key: event.key, isPrefix: .random(using: &random))
    let query = ChangeQuery(filter: filter, position: HistoryPosition(index: first), bytesMax: .max)
    let page = try #require(keyspace.history.page(query, applied: keyspace.revision))
    #expect(page.items.map(\.event) == events.filter(filter.matches))
  }

  @Test("bytes are the same within the value and in an array", arguments: [0, 1, 127, 128, 129, 300])
  func filling(count: Int) {
    let expected = (0..<count).map { UInt8(truncatingIfNeeded: $0) }
    for spare in [0, 1, 200] {
      let bytes = InlineBytes(upTo: count + spare) { $0.append(expected) }
      #expect(bytes.array == expected && bytes.count == count && bytes.lend { $0.array } == expected)
    }
  }

  @Test("integers have the same text as in Swift", arguments: [0, 9, 10, -1, -100, Int64.max, Int64.min])
  func integerText(number: Int64) {
    #expect(NumberText.text(number) == Bytes(String(number).utf8))
    #expect(NumberText.integer(NumberText.text(number)) == number)
  }
}
