import RaftCore
import RaftKVMachine
import RaftReplica
import RaftStore

/// The records of a snapshot of the key-value store, which can be visited by the prefix of their keys. They stay in a
/// file, and memory holds one position for about 8 KiB of them.
package final class IndexedSnapshotFile {
  private let file: ScratchFile
  /// The starts of some runs of records, in order. A run is a section of a collection, a page, or another table.
  private var index: [(run: Bytes, offset: UInt64)] = []
  /// The cursor of the last visit, whose bytes often cover the next one.
  private var latest: SnapshotRecordCursor

  private static let gapBytes: UInt64 = 8 << 10

  /// - Parameter next: Returns the next bytes of the snapshot, or none at the end.
  package init(next: (_ offset: UInt64) throws -> Bytes) throws {
    file = try ScratchFile()
    latest = SnapshotRecordCursor(file, at: 0, step: Int(Self.gapBytes))
    while case let piece = try next(file.bytes), !piece.isEmpty { try file.append(piece[...]) }
    var cursor = SnapshotRecordCursor(file, at: 0, step: 1 << 20)
    try cursor.skipHead()
    var (start, last) = (cursor.offset, Bytes())
    while let (key, _) = try cursor.record() {
      defer { start = cursor.offset }
      guard last.isEmpty || !key.starts(with: last) else { continue }
      last = KeyLayout.run(of: Bytes(key))
      if index.last.map({ start - $0.offset >= Self.gapBytes }) ?? true { index.append((last, start)) }
    }
  }

  /// Visits the records whose keys start with a prefix. `visit` gets the rest of each key, and may scan too.
  func scan(_ prefix: Bytes, _ visit: (ArraySlice<UInt8>, Bytes) throws -> Void) throws {
    let low = max(index.indices.partitionPoint { prefix.lexicographicallyPrecedes(index[$0].run) } - 1, 0)
    guard low < index.count else { return }
    var cursor = latest
    cursor.move(to: index[low].offset)
    while let (key, value) = try cursor.record() {
      if key.starts(with: prefix) {
        try visit(key.dropFirst(prefix.count), Bytes(value))
      } else if prefix.lexicographicallyPrecedes(key) {
        break
      }
    }
    latest = cursor
  }
}

/// A position in a snapshot, with the bytes around it.
private struct SnapshotRecordCursor {
  private let file: ScratchFile
  private let step: Int
  private var buffer = Bytes()
  /// The offset of ``buffer`` in the file.
  private var start: UInt64 = 0
  private(set) var offset: UInt64

  init(_ file: ScratchFile, at offset: UInt64, step: Int) {
    (self.file, self.offset, self.step) = (file, offset, step)
  }

  mutating func move(to offset: UInt64) { self.offset = offset }

  /// Skips what the replica writes before the machine's records: the head, the sessions, the parts of large commands, and
  /// the idempotency keys.
  mutating func skipHead() throws(StoppedNodeDirectoryError) {
    let mark = UInt8(try number(1))
    guard mark != SnapshotMachineHeader.mark else {
      throw .unfit(
        "the data belongs to a custom state machine, which has no keys; to copy it, use raftnode snapshot save"
      )
    }
    let level = SnapshotContentHeader.level(in: mark)
    guard level <= FeatureLevel.highest else {
      throw .unfit(
        "the data needs feature level \(level); use the version of raftnode that the nodes run")
    }
    let head = try SnapshotContentHeader(mark: mark) { () throws(StoppedNodeDirectoryError) in try number(8) }
    for _ in 0..<(try number(8)) {
      _ = try take(24)
      for _ in 0..<(try number(8)) { _ = (try take(8), try take(try number(4))) }
    }
    for _ in 0..<(head.hasChains ? try number(8) : 0) {
      _ = try take(24)
      for _ in 0..<(try number(8)) { _ = try take(try number(4)) }
    }
    if head.hasSkips { _ = try take(try number(4)) }
    for _ in 0..<(head.hasIdempotencyKeys ? try number(8) : 0) { _ = (try take(40), try take(try number(4))) }
  }

  /// Returns the next key and value; nil at the end.
  mutating func record() throws(StoppedNodeDirectoryError) -> (
    key: ArraySlice<UInt8>, value: ArraySlice<UInt8>
  )? {
    guard try number(1) != 0 else { return nil }
    return (try take(try number(4)), try take(try number(4)))
  }

  private mutating func number(_ count: UInt64) throws(StoppedNodeDirectoryError) -> UInt64 {
    try take(count).reversed().reduce(0) { $0 << 8 | UInt64($1) }
  }

  private mutating func take(_ count: UInt64) throws(StoppedNodeDirectoryError) -> ArraySlice<UInt8> {
    if offset < start || offset + count > start + UInt64(buffer.count) {
      (start, buffer) = (
        offset, offset + count > file.bytes ? [] : try file.read(Int(count) + step, at: offset)
      )
      guard buffer.count >= count else { throw .unfit("the copy of the data is truncated") }
    }
    defer { offset += count }
    return buffer[Int(offset - start)..<Int(offset - start + count)]
  }
}
