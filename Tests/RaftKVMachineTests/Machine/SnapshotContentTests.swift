import RaftCore
import RaftStateMachine
import RaftStore
import Testing

@testable import RaftKVMachine

@Suite("Untrusted snapshots of the key-value store")
struct SnapshotContentTests {
  private static let namespace = Bytes("default".utf8)
  private static let key = KeyLayout.storedKey(namespace: namespace, key: [7])
  private static let later = KeyLayout.storedKey(namespace: namespace, key: [8])

  private static func restored(_ pairs: [(Bytes, Bytes)]) throws -> KeyValueMachine {
    var writer = SnapshotWriter()
    for (key, value) in pairs {
      writer.write(true)
      writer.write(key)
      writer.write(value)
    }
    writer.write(false)
    var machine = KeyValueMachine()
    var reader = SnapshotReader(writer.writer.bytes)
    try machine.restore(from: &reader)
    return machine
  }

  private static func number(_ value: UInt64) -> Bytes {
    (0..<8).map { UInt8(truncatingIfNeeded: value >> UInt64(8 * $0)) }
  }

  @Test("key counts and expiries are computed from the values, whatever the snapshot says")
  func derivedTables() throws {
    let value = StoredValue(kind: .string, payload: [1], expiry: 5_000).encoded
    var machine = try Self.restored([
      (Self.key, value), (ExpiryIndex.key(at: 1, of: Self.later), []),
      (ExpiryIndex.key(at: 2, of: [0, 0, 0, 0, 1]), []),
      (NamespaceKeyCounts.key(of: Self.namespace), Self.number(UInt64(Int64.max))),
      (StoredTable.time.prefix, Self.number(4_000)),
    ])
    #expect(machine.keyspace.count(namespace: Self.namespace) == 1)
    #expect(machine.keyspace.nextExpiry == 5_000)
    let put = KeyValueCommand.put(namespace: Self.namespace, key: [9], value: Bytes("1".utf8))
    _ = machine.apply(put, at: ApplyContext(revision: 9, time: 4_000))
    #expect(machine.keyspace.count(namespace: Self.namespace) == 2)
    _ = machine.apply(.tick, at: ApplyContext(revision: 10, time: 5_000))
    #expect(machine.keyspace.count(namespace: Self.namespace) == 1)
    #expect(machine.keyspace.nextExpiry == nil)
  }

  @Test("a snapshot that no sequence of commands could produce is rejected")
  func refused() {
    let value = StoredValue(kind: .string, payload: [1]).encoded
    let filter = StoredValue(kind: .bloomFilter, payload: Bytes(repeating: 0xFF, count: 99)).encoded
    let json = StoredValue(kind: .json, payload: Bytes("{\"a\":".utf8)).encoded
    #expect(throws: Never.self) { try Self.restored([(Self.key, value), (Self.later, value)]) }
    let bad: [[(Bytes, Bytes)]] = [
      [(Self.later, value), (Self.key, value)], [(Self.key, value), (Self.key, value)], [(Self.key, [])],
      [(Self.key, [1, 9] + value.dropFirst(2))], [(Self.key, filter)], [(Self.key, json)], [([], [])],
      [(Self.key.dropLast(2), value)], [(StoredTable.time.prefix, [1])],
      [(StoredTable.time.prefix, Self.number(.max))],
      [([0, 0, 0, 0, 9], value)],
    ]
    for pairs in bad { #expect(throws: MalformedBytes.self, "\(pairs)") { try Self.restored(pairs) } }
  }

  @Test("a value longer than a snapshot chunk is read, and one with a false length is rejected")
  func pieces() throws {
    let value = Bytes(repeating: 7, count: 50_000)
    for length in [UInt32(value.count), .max] {
      var writer = ByteWriter()
      writer.write(length)
      writer.writeRaw(value)
      let bytes = writer.bytes
      let source = SnapshotChunkReader(bytes: UInt64(bytes.count)) { offset, count in
        Bytes(bytes[Int(offset)..<(Int(offset) + count)])
      }
      var reader = SnapshotReader(source)
      let read = try? reader.read(Bytes.self)
      #expect((read == value) == (length != .max))
    }
  }

  @Test(
    "shared values are read wherever the chunks end, and a truncated one is rejected",
    arguments: [0, 1 << 20 - 6, 1 << 20 - 4, 1 << 20 - 3, 3 << 20])
  func sharedValues(length: Int) {
    let values = [Bytes(repeating: 7, count: length), [1, 2, 3], Bytes(repeating: 8, count: 1 << 20)]
    var writer = ByteWriter()
    for value in values { writer.write(value) }
    let bytes = writer.bytes
    for missing in [0, 1] {
      let source = SnapshotChunkReader(bytes: UInt64(bytes.count - missing)) { offset, count in
        Bytes(bytes[Int(offset)..<(Int(offset) + count)])
      }
      var reader = SnapshotReader(source)
      let read = values.compactMap { _ in try? reader.readShared() }
      #expect(read.count == 3 - missing)
      #expect(zip(read, values).count { compare($0, $1) != 0 } == 0)
    }
  }
}
