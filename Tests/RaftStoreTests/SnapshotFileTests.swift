import Foundation
import RaftCore
import RaftStore
import RaftTestSupport
import Testing

@Suite("A snapshot in its own file")
struct SnapshotFileTests {
  private let folder: TestDirectory
  private var path: String { folder.path + "/snapshot" }

  init() throws { folder = try TestDirectory() }

  private func head(of content: Bytes) -> SnapshotFile.Head {
    SnapshotFile.Head(
      last: entryID(3, 77), cluster: ClusterID(5), bytes: UInt64(content.count),
      fingerprint: SnapshotFingerprint(of: content).value, takenAt: 1_700_000_000_000)
  }

  private func content(_ count: Int) -> Bytes {
    (0..<count).map { UInt8(truncatingIfNeeded: $0 &* 7 &+ $0 >> 9) }
  }

  private func save(_ content: Bytes, pieces: Int) throws {
    let writer = try SnapshotFileWriter(path, head(of: content))
    for start in stride(from: 0, to: content.count, by: pieces) {
      try writer.add(Bytes(content[start..<min(content.count, start + pieces)]))
    }
    try writer.finish()
  }

  @Test(
    "returns what was written, whatever pieces it arrived in", arguments: [0, 1, 1_000, 1 << 20, 2_500_000])
  func roundTrip(_ count: Int) throws {
    let content = content(count)
    try save(content, pieces: 300_001)
    #expect(try SnapshotFile.verify(path) == head(of: content))
    let reader = try SnapshotFileReader(path)
    var read: Bytes = []
    while let piece = try reader.next() { read += piece }
    #expect(read == content)
    #expect(try FileManager.default.contentsOfDirectory(atPath: folder.path) == ["snapshot"])
  }

  @Test("is rejected if any byte is changed, or if it is truncated or too long", .tags(.slow))
  func damage() throws {
    try save(content(300), pieces: 100)
    let whole = try Data(contentsOf: URL(filePath: path))
    for position in whole.indices {
      var damaged = whole
      damaged[position] ^= 0x20
      try damaged.write(to: URL(filePath: path))
      #expect(throws: StoppedNodeDirectoryError.self, "byte \(position)") { try SnapshotFile.verify(path) }
    }
    for length in 0..<whole.count {
      try whole.prefix(length).write(to: URL(filePath: path))
      #expect(throws: StoppedNodeDirectoryError.self, "\(length) bytes") { try SnapshotFile.verify(path) }
    }
    try (whole + Data([0])).write(to: URL(filePath: path))
    #expect(throws: StoppedNodeDirectoryError.self) { try SnapshotFile.verify(path) }
    try whole.write(to: URL(filePath: path))
    #expect(try SnapshotFile.verify(path).bytes == 300)
  }

  @Test("gets its name only when complete, and replaces no other file")
  func unfinished() throws {
    let content = content(5_000)
    do {
      let writer = try SnapshotFileWriter(path, head(of: content))
      try writer.add(Bytes(content.dropLast()))
      #expect(try FileManager.default.contentsOfDirectory(atPath: folder.path) == ["snapshot.partial"])
      #expect(throws: StoppedNodeDirectoryError.self) { try writer.finish() }
    }
    #expect(try FileManager.default.contentsOfDirectory(atPath: folder.path) == [])
    try save(content, pieces: 5_000)
    #expect(throws: StoppedNodeDirectoryError.self) { try SnapshotFileWriter(path, head(of: content)) }
    #expect(try SnapshotFile.verify(path).bytes == 5_000)
  }

  @Test("replaces the draft of a killed process, but no link and no draft that is being written")
  func drafts() throws {
    let content = content(5_000)
    let draft = path + ".partial"
    try "left behind".write(toFile: draft, atomically: true, encoding: .utf8)
    do {
      let writer = try SnapshotFileWriter(path, head(of: content))
      #expect(
        throws: StoppedNodeDirectoryError.failed("the file \(draft) is being written by another process")
      ) {
        try SnapshotFileWriter(path, head(of: content))
      }
      try writer.add(content)
      try writer.finish()
    }
    #expect(try SnapshotFile.verify(path).bytes == 5_000)
    try FileManager.default.removeItem(atPath: path)

    let victim = folder.path + "/victim"
    try "precious".write(toFile: victim, atomically: true, encoding: .utf8)
    try FileManager.default.createSymbolicLink(atPath: draft, withDestinationPath: victim)
    #expect {
      try save(content, pieces: 5_000)
    } throws: {
      "\($0)".contains("\(draft) is a link")
    }
    #expect(try String(contentsOfFile: victim, encoding: .utf8) == "precious")
  }

  @Test("becomes a complete folder, and if interrupted, leaves nothing from which a node could start")
  func restored() throws {
    let identity = NodeIdentity(node: NodeID(4), cluster: ClusterID(8), address: "127.0.0.1:4")
    let volume = folder.path + "/volume"
    let applied = entryID(3, 77)
    try RestoredVolumeBuilder.make(at: volume, last: applied, identity) {
      $0.put([1], for: [2])
      return 5
    }
    let report = try OfflineVolumeChecker.report(on: volume) { _ in applied }
    #expect(report.defects == [])
    #expect(report.identity == identity)
    #expect(report.base == applied)
    #expect(report.configuration?.configuration.voters == [NodeID(4)])
    #expect(report.configuration?.configuration.level == 5)
    let again = #expect(throws: StoppedNodeDirectoryError.self) {
      try RestoredVolumeBuilder.make(at: volume, last: applied, identity) { _ in 5 }
    }
    #expect(again?.description.contains("is not empty") == true)

    let broken = folder.path + "/broken"
    #expect(throws: StoppedNodeDirectoryError.self) {
      try RestoredVolumeBuilder.make(at: broken, last: applied, identity) { state throws(StoreError) in
        state.put([1], for: [2])
        state.spill()
        throw .failed("the power fails")
      }
    }
    var store = try Volume.open(VolumeOptions(path: broken), keepsState: true)
    #expect(try store.recover() == nil)
    #expect(try store.identity() == nil)
  }
}
