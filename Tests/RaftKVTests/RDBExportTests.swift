import RaftCore
import RaftKV
import RaftKVExport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Exports")
struct RDBExportTests {
  @Test(
    "find the keys of a snapshot that was taken in the middle of a large command, and has idempotency keys")
  func parts() throws {
    var writer = ByteWriter()
    writer.write(UInt8(0xC9))
    // The last entry, the time and the revision, no sessions, and one chain with one part.
    for number: UInt64 in [1, 2, 3 | 1 << 63, 4, 0, 1, 7, 8, 9, 1] { writer.write(number) }
    writer.write(Bytes("part".utf8))
    // One idempotency key, which the flag in the time announces.
    for number: UInt64 in [1, 2, 3, 4, 5, 6] { writer.write(number) }
    writer.write(Bytes("outcome".utf8))
    writer.write(UInt8(1))
    writer.write(KeyLayout.storedKey(namespace: Bytes("default".utf8), key: Bytes("key".utf8)))
    writer.write(StoredValue(kind: .string, payload: Bytes("value".utf8)).encoded)
    writer.write(UInt8(0))
    let snapshot = writer.bytes
    var file = Bytes()
    let export = try RDBExport(
      try IndexedSnapshotFile(next: { $0 == 0 ? snapshot : [] }), output: { file += $0 })
    #expect(export.keys == 1)
    #expect(String(decoding: file, as: UTF8.self).contains("\u{3}key\u{5}value"))
  }

  @Test("an export has the members of buckets, and the loose ones")
  func buckets() throws {
    let pair = try LayoutPair.filled("zset", size: 400, level: 10, member: LayoutPair.mixedMember)
    let files = try [pair.old, pair.new].map { log in
      // The level, the last entry, the time, and no sessions.
      let snapshot: Bytes = [8] + Bytes(repeating: 0, count: 32) + log.snapshot
      var file = Bytes()
      _ = try RDBExport(try IndexedSnapshotFile(next: { $0 == 0 ? snapshot : [] }), output: { file += $0 })
      // The order differs, and with it the checksum.
      return file.dropLast(8).sorted()
    }
    let isSame = files[0] == files[1]
    #expect(isSame && pair.collection?.buckets.looseCount ?? 0 > 0)
  }
}
