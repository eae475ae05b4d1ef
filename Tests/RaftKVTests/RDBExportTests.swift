import RaftCore
import RaftKV
import RaftKVMachine
import RaftKVSupport
import Testing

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
}
