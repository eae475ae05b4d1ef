import RaftCore
import RaftStore
import Testing

@testable import struct RaftStore.DurableStore
@testable import enum RaftStore.ReplicaRecordKeys

@Suite("The durable store: snapshot chunks")
struct ChunkTests {
  private func founded(_ device: FaultyDevice) throws -> DurableStore<FaultyBackend> {
    var node = try WritingNode(device.store())
    try node.perform(.found, .append(5, after: entryID(1, 1), term: 2, commit: 6))
    var store = device.store(chunkBytesMax: 10)
    _ = try store.recover()
    return store
  }

  private func content(_ index: UInt64, _ count: Int) -> SnapshotContent {
    SnapshotContent(
      last: entryID(2, index),
      configuration: IndexedConfiguration(index: LogIndex(1), configuration: WritingNode.configuration),
      count: count)
  }

  private func pieces(on device: FaultyDevice) -> [Int] {
    device.data.pairs.compactMap { ReplicaRecordKeys.place(of: $0.key).map { Int($0.offset) } }
  }

  @Test("a snapshot is stored in chunks of limited length, however it arrives")
  func longChunks() throws {
    let device = FaultyDevice()
    var store = try founded(device)
    let saved = content(4, 35)
    try store.save(saved.snapshot, bytes: saved.bytes)
    #expect(pieces(on: device) == [0, 10, 20, 30])
    try store.retain(fingerprints: [])
    let received = content(9, 35)
    #expect(try store.receive(received.piece(0..<25), bytes: Bytes(received.bytes[..<25])))
    #expect(try store.receive(received.piece(25..<35), bytes: Bytes(received.bytes[25...])))
    #expect(pieces(on: device) == [0, 10, 20, 30, 0, 10, 20, 25])
  }

  @Test(
    "a transfer reads little more than it sends, and the longer chunks of 0.4 stay readable",
    arguments: [nil, 1 << 20])
  func transfer(writtenInChunksOf length: Int?) throws {
    let device = FaultyDevice()
    _ = try founded(device)
    let (saved, step) = (content(4, 3 << 19), RaftOptions().snapshotChunkBytes)
    var writer = device.store(chunkBytesMax: length)
    _ = try writer.recover()
    try writer.save(saved.snapshot, bytes: saved.bytes)
    var reader = device.store()
    _ = try reader.recover()
    let (before, fingerprint) = (device.visitedBytes, saved.snapshot.fingerprint)
    var sent = Bytes(saved.bytes.prefix(7))
    for offset in stride(from: 7, to: saved.bytes.count, by: step) {
      let count = min(step, saved.bytes.count - offset)
      sent += try #require(try reader.read(fingerprint: fingerprint, offset: UInt64(offset), count: count))
    }
    #expect(sent == saved.bytes)
    if length == nil { #expect(device.visitedBytes - before <= 2 * sent.count) }
  }

  @Test("reading a range does not read the data far before or after it")
  func rangesAreFound() throws {
    let device = FaultyDevice()
    var store = try founded(device)
    let content = content(4, 1000)
    try store.save(content.snapshot, bytes: content.bytes)
    for offset in stride(from: 0, to: 990, by: 3) {
      let visits = device.visits
      let bytes = try store.read(
        fingerprint: content.snapshot.fingerprint, offset: UInt64(offset), count: 10)
      #expect(bytes == Bytes(content.bytes[offset..<(offset + 10)]))
      #expect(device.visits - visits <= 3)
    }
  }

  @Test("orphaned chunks are removed at the next start")
  func strayChunks() throws {
    let device = FaultyDevice()
    var store = try founded(device)
    for index in [3, 4] as [UInt64] {
      let content = content(index, 25)
      try store.save(content.snapshot, bytes: content.bytes)
    }
    let received = content(9, 30)
    #expect(try store.receive(received.piece(0..<20), bytes: Bytes(received.bytes[..<20])))
    #expect(pieces(on: device).count == 3 + 3 + 2)
    let restarted = device.restarted()
    var next = restarted.store(chunkBytesMax: 10)
    #expect(try next.recover()?.snapshot?.last == entryID(2, 4))
    #expect(pieces(on: restarted) == [0, 10, 20])
    let kept = try next.read(fingerprint: content(4, 25).snapshot.fingerprint, offset: 0, count: 25)
    #expect(kept == content(4, 25).bytes)
  }
}
