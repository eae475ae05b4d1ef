import Foundation
import RaftCore
import RaftStore
import Testing

@Suite("The move of a volume's log into segments")
struct VolumeMoveTests {
  private let folder: TestDirectory
  private var path: String { folder.path + "/volume" }
  private let files = FileManager.default
  private let identity = NodeIdentity(node: NodeID(1), cluster: ClusterID(9), address: "127.0.0.1:1")

  init() throws { folder = try TestDirectory() }

  private func open(_ path: String, movingAt level: UInt8? = nil) throws -> any LogStore & SnapshotStore {
    var options = VolumeOptions.withDatabases(path)
    options.conversionLevel = level
    // Such a volume keeps its snapshots in their database.
    return try Volume.open(options, keepsState: level != nil)
  }

  private func state() throws -> StoredState? {
    var store = try open(path)
    return try StoredState(&store)
  }

  private func mark() throws -> String { try String(contentsOfFile: path + "/VOLUME", encoding: .utf8) }

  private func names() throws -> [String] {
    try files.contentsOfDirectory(atPath: path + "/consensus").sorted()
  }

  private func refusal() -> String { #expect(throws: StoreError.self) { try state() }?.description ?? "" }

  /// Creates a volume of format 1 at level 6, whose log ends at entry 6.
  private func prepare() throws {
    var node = try WritingNode(open(path))
    try node.store.setIdentity(identity)
    try node.perform(.found, .raise(to: 6, after: entryID(1, 1), term: 2))
    try node.perform(.append(4, after: entryID(2, 2), term: 2, commit: 6))
  }

  /// Makes a write that moves the log.
  private func move() throws {
    var node = try WritingNode(open(path, movingAt: 6))
    try node.perform(.vote(term: 3, for: 3))
  }

  @Test("happens once the level is committed, without a restart")
  func whenCommitted() throws {
    do {
      var node = try WritingNode(open(path, movingAt: 6))
      try node.store.setIdentity(identity)
      try node.perform(.found, .raise(to: 6, after: entryID(1, 1), term: 2))
      try node.perform(.append(1, after: entryID(2, 2), term: 2, commit: 1))
      #expect(try mark() == "raftnode volume, format 1\n")
      try node.perform(.append(1, after: entryID(2, 3), term: 2, commit: 2))
      #expect(try mark() == "raftnode volume, format 2\n")
      #expect(try names() == ["00000001.segment"])
      try node.perform(.append(2, after: entryID(2, 4), term: 2, commit: 2))
    }
    #expect(try state()?.entries.count == 6)
    let report = try OfflineVolumeChecker.report(on: path) { _ in nil }
    #expect(report.defects == [] && report.identity == identity && report.last == entryID(2, 6))
    let new = NodeIdentity(node: NodeID(5), cluster: ClusterID(10), address: "127.0.0.1:1")
    #expect(try ForcedQuorumRecovery.form(at: path, new) == entryID(3, 7))
    #expect(try open(path).identity() == new)
  }

  @Test("keeps the results of all steps", arguments: StepSequence.all)
  func steps(_ sequence: StepSequence) throws {
    do {
      var options = VolumeOptions.withDatabases(path)
      options.conversionLevel = 1
      var node = try WritingNode(Volume.open(options))
      for step in sequence.steps { try node.perform(step) }
    }
    #expect(try mark() == "raftnode volume, format 3\n")
    #expect(try state() == sequence.expected().last ?? nil)
  }

  @Test("leaves the same log before and after the switch, and the next start removes the other files")
  func interrupted() throws {
    try prepare()
    #expect(try mark() == "raftnode volume, format 1\n")
    let (before, database) = (try state(), folder.path + "/database")
    try Data([1, 2, 3]).write(to: URL(filePath: path + "/consensus/00000002.segment"))
    #expect(try state() == before)
    #expect(try !names().contains("00000002.segment"))
    try files.copyItem(atPath: path + "/consensus", toPath: database)
    try move()
    for name in try files.contentsOfDirectory(atPath: database) {
      try files.copyItem(atPath: "\(database)/\(name)", toPath: "\(path)/consensus/\(name)")
    }
    #expect(try state()?.entries == before?.entries)
    #expect(try state()?.hardState == HardState(term: Term(3), votedFor: NodeID(3)))
    #expect(try names() == ["00000001.segment"])
  }

  @Test("waits for the next start if the copy fails, and the node continues")
  func postponed() throws {
    try prepare()
    let obstacle = path + "/consensus/00000001.segment.new"
    do {
      var node = try WritingNode(open(path, movingAt: 6))
      try files.createDirectory(atPath: obstacle, withIntermediateDirectories: false)
      try node.perform(.append(1, after: entryID(2, 6), term: 2), .append(1, after: entryID(2, 7), term: 2))
      #expect(try mark() == "raftnode volume, format 1\n")
    }
    try files.removeItem(atPath: obstacle)
    try move()
    #expect(try names() == ["00000001.segment"])
    #expect(try state()?.entries.count == 8)
  }

  @Test("a copy that is cut later is refused by the node and by the check")
  func cutCopy() throws {
    try prepare()
    try move()
    let segment = URL(filePath: path + "/consensus/00000001.segment")
    try Data(contentsOf: segment).prefix(200).write(to: segment)
    #expect(refusal().contains(segment.path))
    #expect(
      try OfflineVolumeChecker.report(on: path) { _ in nil }.defects.contains {
        $0.what.contains(segment.path)
      })
  }

  @Test("an older copy of a file is refused by name, and nothing is changed")
  func olderCopies() throws {
    try prepare()
    let (volume, segment) = (
      URL(filePath: path + "/VOLUME"), URL(filePath: path + "/consensus/00000001.segment")
    )
    let olderMark = try Data(contentsOf: volume)
    try move()
    let olderSegment = try Data(contentsOf: segment)
    do {
      var node = try WritingNode(open(path))
      try node.perform(.append(2, after: entryID(2, 6), term: 3))
    }
    for (file, older) in [(volume, olderMark), (segment, olderSegment)] {
      let current = try Data(contentsOf: file)
      try older.write(to: file)
      #expect(refusal().contains(file.path))
      #expect(try !OfflineVolumeChecker.report(on: path) { _ in nil }.isSound)
      try current.write(to: file)
      #expect(try state()?.entries.count == 8)
    }
  }
}
