// A store of your own: a replica that keeps everything in two plain files, with the suites that test such a store.

import Foundation
import RaftReplica
import RaftStore
import RaftStoreConformance

/// Bytes by key, in order: all of them in memory, and every change at the end of a file.
///
/// The file only grows. A store for real use would replace it now and then by one that holds what is left.
struct JournalStore: OrderedStore {
  private var pairs = MemoryBackend()
  private let file: FileHandle

  init(at path: String) throws {
    let content = FileManager.default.contents(atPath: path) ?? Data()
    if content.isEmpty { try Data().write(to: URL(fileURLWithPath: path)) }
    file = try FileHandle(forUpdating: URL(fileURLWithPath: path))
    var reader = ByteReader(Bytes(content))
    var sound: UInt64 = 0
    while let record = try? reader.readBytes(), let checksum = try? reader.readUInt32(),
      checksum == Checksum.crc32c(record)
    {
      pairs.apply(try Self.batch(in: record))
      sound = UInt64(reader.offset)
    }
    // A crash may have cut the last record off. Nobody was told that it was there.
    try file.truncate(atOffset: sound)
    try file.seek(toOffset: sound)
  }

  func get(_ key: Bytes) -> Bytes? { pairs.get(key) }

  func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) {
    pairs.scan(from: lower, to: upper, visit)
  }

  mutating func apply(_ batch: WriteBatch) throws(StoreError) {
    var record = ByteWriter()
    for operation in batch.operations {
      switch operation {
      case .put(let key, let value): record.writeFields(0, key, value)
      case .delete(let key): record.writeFields(1, key, [])
      case .deleteRange(let lower, let upper): record.writeFields(2, lower, upper)
      }
    }
    var writer = ByteWriter()
    writer.write(record.bytes)
    writer.write(Checksum.crc32c(record.bytes))
    do { try file.write(contentsOf: Data(writer.bytes)) } catch { throw .failed("\(error)") }
    pairs.apply(batch)
  }

  private static func batch(in record: Bytes) throws(MalformedBytes) -> WriteBatch {
    var (batch, reader) = (WriteBatch(), ByteReader(record))
    while reader.remaining > 0 {
      let (kind, first, second) = (try reader.readUInt8(), try reader.readBytes(), try reader.readBytes())
      switch kind {
      case 0: batch.put(second, for: first)
      case 1: batch.delete(first)
      default: batch.deleteRange(from: first, to: second)
      }
    }
    return batch
  }

  func sync() throws(StoreError) {
    do { try file.synchronize() } catch { throw .failed("\(error)") }
  }

  func flush() throws(StoreError) { try sync() }
  func checkpoint() -> MemoryBackend { pairs }
}

extension ByteWriter {
  fileprivate mutating func writeFields(_ kind: UInt8, _ first: Bytes, _ second: Bytes) {
    write(kind)
    write(first)
    write(second)
  }
}

/// The log and the snapshots of a replica, in a folder.
@Sendable func openStore(in folder: String) throws -> DurableStore<JournalStore> {
  try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
  return DurableStore(
    consensus: try JournalStore(at: "\(folder)/log"), data: try JournalStore(at: "\(folder)/snapshots"))
}

struct Counter: StateMachine {
  var value = 0
  mutating func apply(_ amount: Int, at context: ApplyContext) -> Int {
    value += amount
    return value
  }
  func read(_ query: Void) -> Int { value }
  func snapshot(into writer: inout SnapshotWriter) { writer.write(value) }
  mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    value = try reader.read()
  }
}

// RaftBringYourOwnStore FOLDER PORT
let words = CommandLine.arguments.dropFirst()
let folder = words.first ?? "own-store"

// What a test of your store does, for many seeds.
let trial = "\(folder)/trial"
try? FileManager.default.removeItem(atPath: trial)
let faults =
  LogStoreConformance(seed: 1).faults { try openStore(in: trial) }
  + OrderedStoreConformance(seed: 1).faults(of: try JournalStore(at: "\(trial)/pairs"))
print("faults of the store: \(faults)")

let replica = try await Replica.start(
  Counter(), at: "127.0.0.1:\(words.dropFirst().first ?? "5000")",
  store: .custom(.durable) { try openStore(in: folder) })
try await replica.ready()
print("runs on this store: \(try await replica.propose(1))")
await replica.stop()
