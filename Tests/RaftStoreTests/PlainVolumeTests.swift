import Foundation
import RaftCore
import RaftStore
import Testing

@Suite("A volume of plain files, and the move to it")
struct PlainVolumeTests {
  private let folder: TestDirectory
  private var path: String { folder.path + "/volume" }
  private let files = FileManager.default
  private let identity = NodeIdentity(node: NodeID(1), cluster: ClusterID(9), address: "127.0.0.1:1")

  init() throws { folder = try TestDirectory() }

  private func open(isMoving: Bool = false) throws -> any LogStore & SnapshotStore {
    var options = VolumeOptions(path: path)
    options.conversionLevel = isMoving ? 9 : nil
    return try Volume.open(options)
  }

  private func state() throws -> StoredState? {
    var store = try open()
    return try StoredState(&store)
  }

  private func format() throws -> String {
    String(try String(contentsOfFile: path + "/VOLUME", encoding: .utf8).dropLast().suffix(1))
  }

  private func names(_ name: String) throws -> [String] {
    try files.contentsOfDirectory(atPath: "\(path)/\(name)").sorted()
  }

  private func refusal() -> String { #expect(throws: StoreError.self) { try state() }?.description ?? "" }

  private func defects() throws -> [String] {
    try OfflineVolumeChecker.report(on: path) { _ in nil }.defects.map(\.what)
  }

  /// Creates a volume with a snapshot of three chunks, whose log ends with an uncommitted entry 5 that raises the level to 9.
  private func prepare(_ options: VolumeOptions) throws {
    var node = try WritingNode(Volume.open(options))
    try node.store.setIdentity(identity)
    try node.perform(.found, .append(3, after: entryID(1, 1), term: 2, commit: 4))
    try node.perform(.save(last: entryID(2, 3), count: 300_000), .compact(through: 3))
    try node.perform(.raise(to: 9, after: entryID(2, 4), term: 2))
  }

  private func commitLevel() throws {
    var node = try WritingNode(open(isMoving: true))
    try node.perform(.append(1, after: entryID(2, 5), term: 2, commit: 5))
  }

  @Test("a new volume has no database, passes the check, and can be recovered")
  func new() throws {
    try prepare(VolumeOptions(path: path))
    #expect(try names("consensus") == ["00000001.segment"] && names("snapshots") == ["1.chunks"])
    #expect(try format() == "3" && defects() == [])
    let forced = NodeIdentity(node: NodeID(5), cluster: ClusterID(10), address: "127.0.0.1:1")
    #expect(try ForcedQuorumRecovery.form(at: path, forced) == entryID(3, 6))
    #expect(try state()?.bytes?.count == 300_000)
  }

  @Test("a new volume with a database for its state has its log in segments at once")
  func keyValue() throws {
    _ = try Volume.open(VolumeOptions(path: path), keepsState: true)
    #expect(try format() == "2" && names("consensus") == ["00000001.segment"])
  }

  @Test("an interrupted creation is finished, but a lost log or snapshot is never taken for one")
  func missingParts() throws {
    try files.createDirectory(atPath: path + "/consensus", withIntermediateDirectories: true)
    try "raftnode volume, format 3\n".write(toFile: path + "/VOLUME", atomically: true, encoding: .utf8)
    try Data([1]).write(to: URL(filePath: path + "/consensus/00000001.segment.new"))
    try prepare(VolumeOptions(path: path))
    try files.removeItem(atPath: path + "/snapshots")
    #expect(refusal().contains("is damaged or incomplete"))
    for name in ["consensus/00000001.segment", "SYNCED"] { try files.removeItem(atPath: "\(path)/\(name)") }
    #expect(refusal().contains("the log is missing"))
  }

  @Test("a changed or cut snapshot is refused by the node and by the check, and opens once it is put back")
  func damage() throws {
    try prepare(VolumeOptions(path: path))
    let (before, file) = (try state(), URL(filePath: path + "/snapshots/1.chunks"))
    let sound = try Data(contentsOf: file)
    let secondChunk = 9 + 1 << 17
    for position in Array(0..<10) + Array(secondChunk..<(secondChunk + 5)) + [sound.count - 1] {
      var flipped = sound
      flipped[position] ^= 0x10
      for damaged in [flipped, sound.prefix(position)] {
        try damaged.write(to: file)
        #expect(refusal().contains("snapshot"), "at byte \(position)")
        #expect(try defects() != [], "at byte \(position)")
      }
    }
    try sound.write(to: file)
    #expect(try state() == before)
  }

  @Test("the torn file of an unfinished snapshot is no defect, and the next start removes it")
  func stray() throws {
    try prepare(VolumeOptions(path: path))
    try Data([9, 0, 0, 0] + Bytes(repeating: 0, count: 20)).write(
      to: URL(filePath: path + "/snapshots/2.chunks"))
    #expect(try defects() == [])
    #expect(try state()?.bytes?.count == 300_000)
    #expect(try names("snapshots") == ["1.chunks"])
  }

  @Test("an older volume moves once the level is committed, with all its data", arguments: ["1", "2"])
  func move(from older: String) throws {
    if older == "2" { _ = try Volume.open(VolumeOptions(path: path), keepsState: true) }
    var options = VolumeOptions.withDatabases(path)
    options.conversionLevel = 9
    try prepare(options)
    #expect(try format() == older)
    let before = try #require(try state())
    try commitLevel()
    #expect(try names("consensus") == ["00000001.segment"] && names("snapshots") == ["1.chunks"])
    #expect(try format() == "3" && defects() == [])
    let after = try #require(try state())
    #expect(after.bytes == before.bytes && after.entries.dropLast() == before.entries[...])
  }

  @Test("a snapshot that is being written during the move is finished in the files")
  func moveDuringDraft() throws {
    try prepare(.withDatabases(path))
    let content: SnapshotContent
    do {
      var node = try WritingNode(open(isMoving: true))
      content = node.content(entryID(2, 4), 50)
      let draft = node.store.beginSnapshot()
      try draft.add(Bytes(content.bytes[..<20]))
      try node.perform(.append(1, after: entryID(2, 5), term: 2, commit: 5))
      try draft.add(Bytes(content.bytes[20...]))
      try node.store.save(content.snapshot, draft)
    }
    #expect(try format() == "3" && state()?.bytes == content.bytes)
  }

  @Test("an older copy of VOLUME is refused, and the snapshot stays")
  func olderMark() throws {
    try prepare(VolumeOptions(path: path))
    try "raftnode volume, format 2\n".write(toFile: path + "/VOLUME", atomically: true, encoding: .utf8)
    #expect(refusal().contains("VOLUME has been replaced by an old copy"))
    #expect(try names("snapshots") == ["1.chunks"])
  }
}
