import Foundation
import RaftCore

/// A snapshot with the bytes of its state machine.
struct StoredSnapshot {
  let info: Snapshot
  let bytes: Bytes
}

// example: records
/// The first record of the file.
struct LogHeader {
  let id: NodeID
  let snapshot: StoredSnapshot?
}

/// Each further record is one write, so that a crash can't separate its parts.
struct LogRecord {
  let hardState: HardState
  let commitIndex: LogIndex
  /// The entries replace all those after this index.
  let after: LogIndex
  let entries: [Entry<String>]
}
// end

/// Everything that a node must remember, in one file.
struct LogFile {
  private let directory: Directory
  private let file: FileHandle
  let header: LogHeader
  private(set) var hardState: HardState

  // example: log-file
  /// Replaces the whole file.
  init(in directory: Directory, header: LogHeader, first: LogRecord) throws {
    var writer = ByteWriter()
    writer.writeRecord(header)
    writer.writeRecord(first)
    file = try directory.replace("log", with: writer.bytes)
    (self.directory, self.header, hardState) = (directory, header, first.hardState)
  }

  /// Returns once the record is durable. With a snapshot, it replaces all earlier records.
  mutating func store(_ record: LogRecord, after snapshot: StoredSnapshot?) throws {
    if let snapshot {
      self = try LogFile(in: directory, header: LogHeader(id: header.id, snapshot: snapshot), first: record)
    } else {
      var writer = ByteWriter()
      writer.writeRecord(record)
      try file.write(contentsOf: writer.bytes)
      try syncToDisk(file.fileDescriptor)
      hardState = record.hardState
    }
  }
  // end

  // example: recover
  static func recover(in directory: Directory) throws -> (LogFile, RecoveredState<String>) {
    var reader = ByteReader(try directory.read("log"))
    guard let header = try reader.readRecord(LogHeader.self), var last = try reader.readRecord(LogRecord.self)
    else { throw Failure(description: "the log in \(directory.path) is truncated") }
    var entries = last.entries
    while let record = try reader.readRecord(LogRecord.self) {
      while let entry = entries.last, entry.id.index > record.after { entries.removeLast() }
      entries += record.entries
      last = record
    }
    let snapshot = header.snapshot?.info
    let base = snapshot?.last ?? .zero
    let state = RecoveredState(
      hardState: last.hardState, base: base, baseConfiguration: snapshot?.configuration, entries: entries,
      commitIndex: last.commitIndex, appliedIndex: base.index, snapshot: snapshot)
    // Rewriting drops an incomplete record, and syncs what a killed process left in the page cache.
    let all = LogRecord(
      hardState: last.hardState, commitIndex: last.commitIndex, after: base.index, entries: entries)
    return (try LogFile(in: directory, header: header, first: all), state)
  }
  // end
}

extension LogHeader: ByteCodable {
  func encode(into writer: inout ByteWriter) {
    writer.write(id.rawValue)
    (snapshot?.info).encode(into: &writer)
    if let snapshot { writer.write(snapshot.bytes) }
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    id = NodeID(try reader.readUInt64())
    if let info = try Snapshot?(from: &reader) {
      snapshot = StoredSnapshot(info: info, bytes: try reader.readBytes())
    } else {
      snapshot = nil
    }
  }
}

// example: record-coding
extension LogRecord: ByteCodable {
  func encode(into writer: inout ByteWriter) {
    writer.write(hardState: hardState)
    writer.write(commitIndex.rawValue)
    writer.write(after.rawValue)
    writer.write(UInt32(entries.count))
    for entry in entries { entry.encode(into: &writer) }
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    hardState = try reader.readHardState()
    (commitIndex, after) = (try reader.readLogIndex(), try reader.readLogIndex())
    var entries: [Entry<String>] = []
    for _ in 0..<(try reader.readUInt32()) { entries.append(try Entry(from: &reader)) }
    self.entries = entries
  }
}
// end
