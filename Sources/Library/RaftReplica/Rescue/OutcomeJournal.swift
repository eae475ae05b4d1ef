import RaftChecksum
import RaftCore
import RaftStore
import RaftSystem

/// The outcome that a command had when a replica first applied it.
struct OutcomeJournalRecord {
  let entry: EntryID
  let revision: UInt64
  /// The ``MachineBuildFingerprint`` of the program that applied it.
  let build: UInt32
  let bytes: Bytes

  var position: (LogIndex, UInt64) { (entry.index, revision) }
}

/// A file of an ``OutcomeJournal``. Its contents must outlive the process, but need no sync.
package protocol ReplayCheckFile: Sendable {
  func read() -> Bytes
  /// Returns whether all bytes were written.
  func write(_ bytes: Bytes, at offset: Int) -> Bool
  func truncate(to count: Int)
}

/// The outcomes of the commands that a replica would replay after a crash.
///
/// Two files take turns, so that none has to be rewritten: one is emptied once the stored state has all of its commands. A
/// file consists of blocks with checksums, and ends before the first damaged one. A failed write only loses its block.
struct OutcomeJournal {
  private struct Segment {
    let file: any ReplayCheckFile
    var bytes = 0
    var lastIndex = LogIndex.zero

    init(_ file: any ReplayCheckFile, visit: (OutcomeJournalRecord) -> Void) {
      self.file = file
      let contents = file.read()
      var reader = ByteReader(contents)
      while let outcomes = try? OutcomeJournal.readBlock(of: contents, from: &reader) {
        bytes = reader.offset
        for outcome in outcomes {
          lastIndex = max(lastIndex, outcome.entry.index)
          visit(outcome)
        }
      }
      if bytes < contents.count { file.truncate(to: bytes) }
    }

    mutating func removeAll() {
      file.truncate(to: 0)
      (bytes, lastIndex) = (0, .zero)
    }
  }

  private var current: Segment
  private var former: Segment
  private let build: UInt32
  private let fileBytesMax: Int
  /// The block that isn't written yet, and the entry of its last outcome.
  private var block = ByteWriter()
  private var lastIndex = LogIndex.zero

  /// Opens the journal, and passes each of its outcomes to `visit`, in no particular order.
  init(
    in files: (any ReplayCheckFile, any ReplayCheckFile), build: UInt32, fileBytesMax: Int,
    visit: (OutcomeJournalRecord) -> Void
  ) {
    (current, former) = (Segment(files.0, visit: visit), Segment(files.1, visit: visit))
    if current.lastIndex < former.lastIndex { swap(&current, &former) }
    (self.build, self.fileBytesMax) = (build, fileBytesMax)
  }

  private static func readBlock(of contents: Bytes, from reader: inout ByteReader) throws(MalformedBytes)
    -> [OutcomeJournalRecord]?
  {
    let start = reader.offset
    var body = try reader.readPart()
    let checksum = FastChecksum.crc32c(contents, in: start..<reader.offset)
    guard try reader.readUInt32() == checksum else { return nil }
    let build = try body.readUInt32()
    var outcomes: [OutcomeJournalRecord] = []
    while body.remaining > 0 {
      outcomes.append(
        OutcomeJournalRecord(
          entry: try EntryID(from: &body), revision: try body.readUInt64(), build: build,
          bytes: try body.readBytes()))
    }
    return outcomes
  }

  mutating func add(_ outcome: Bytes, in entry: EntryID, revision: UInt64) {
    if block.count == 0 {
      block.write(0 as UInt32)
      block.write(build)
    }
    entry.encode(into: &block)
    block.write(revision)
    block.write(outcome)
    lastIndex = entry.index
  }

  mutating func removeAll() {
    current.removeAll()
    former.removeAll()
  }

  /// Writes the added outcomes, unless the file is full.
  ///
  /// - Parameter storedIndex: The last entry that no restart replays.
  mutating func write(keepingAfter storedIndex: LogIndex) {
    guard block.count > 0 else { return }
    if current.bytes > 0, former.lastIndex <= storedIndex {
      former.removeAll()
      swap(&current, &former)
    }
    block.overwrite(UInt32(clamping: block.count - 4), at: 0)
    block.write(FastChecksum.crc32c(block.bytes))
    if current.bytes + block.count <= fileBytesMax, current.file.write(block.bytes, at: current.bytes) {
      (current.bytes, current.lastIndex) = (current.bytes + block.count, lastIndex)
    }
    block.bytes.removeAll(keepingCapacity: block.count <= 64 << 10)
  }
}

/// The file `OUTCOMES-1` or `OUTCOMES-2` in a replica's directory. Earlier releases ignore them.
final class DiskReplayCheckFile: ReplayCheckFile {
  private static let names = ["OUTCOMES-1", "OUTCOMES-2"]
  private let descriptor: Int32

  private init(_ name: String, in directory: String) throws(StoreError) {
    descriptor = try PrivateFile.openLasting(name, in: directory)
  }

  deinit { close(descriptor) }

  static func pair(in directory: String) throws(StoreError) -> (any ReplayCheckFile, any ReplayCheckFile) {
    (try Self(names[0], in: directory), try Self(names[1], in: directory))
  }

  static func exist(in directory: String) -> Bool { access("\(directory)/\(names[0])", F_OK) == 0 }

  /// Removes both files durably.
  static func remove(in directory: String) throws(StoreError) {
    for name in names where unlink("\(directory)/\(name)") != 0 && errno != ENOENT {
      throw .file("\(directory)/\(name)", cannotBe: "removed")
    }
    try VolumeDirectory.syncDirectory(directory)
  }

  func read() -> Bytes { FileSystemCalls.contents(from: descriptor, upTo: .max) ?? [] }

  func write(_ bytes: Bytes, at offset: Int) -> Bool {
    FileSystemCalls.write(bytes[...], at: UInt64(offset), to: descriptor)
  }

  func truncate(to count: Int) { _ = ftruncate(descriptor, off_t(count)) }
}
