import RaftChecksum
import RaftCore
import RaftSystem

/// A snapshot in a single file, to be stored elsewhere.
///
/// File format (numbers are little-endian, checksums are CRC-32C):
/// - Header: `RAFTSNAP` (8 bytes), format (1 byte, 1), the last entry (term and index, 8 bytes each), the
///   cluster that the snapshot was taken from (8), the size of the snapshot in bytes (8), its fingerprint
///   (8), the time it was taken, in milliseconds since 1970 (8), and a checksum of all the above (4).
/// - Chunks: length (4 bytes, 1 to 1,048,576), checksum of the content (4), and the content.
/// - Trailer: length 0 (4 bytes) and a checksum of everything before it, including the length (4). Nothing
///   follows.
package enum SnapshotFile {
  /// The contents of the header.
  package struct Head: Hashable, Sendable {
    /// The last entry reflected in the snapshot.
    package var last: EntryID
    /// The cluster that it was taken from.
    package var cluster: ClusterID
    /// The size of the snapshot in bytes.
    package var bytes: UInt64
    /// The ``SnapshotFingerprint`` of these bytes.
    package var fingerprint: UInt64
    /// The time at which it was taken, in milliseconds since 1970.
    package var takenAt: UInt64

    package init(
      last: EntryID, cluster: ClusterID, bytes: UInt64, fingerprint: UInt64, takenAt: UInt64
    ) {
      self.last = last
      self.cluster = cluster
      self.bytes = bytes
      self.fingerprint = fingerprint
      self.takenAt = takenAt
    }
  }

  static let mark = Bytes("RAFTSNAP".utf8)
  static let format: UInt8 = 1
  static let headBytes = 8 + 1 + 16 + 4 * 8 + 4
  static let chunkBytesMax = 1 << 20

  /// Returns whether the first bytes of a file, at least eight, are those of a snapshot file.
  package static func begins(_ start: Bytes) -> Bool { start.starts(with: mark) }

  /// Returns whether a file is sound as far as it goes, but lacks its end.
  package static func endsEarly(_ path: String) -> Bool {
    guard let reader = try? SnapshotFileReader(path) else {
      return FileSystemCalls.contents(of: path, upTo: headBytes).map { $0.count < headBytes } ?? false
    }
    do { while try reader.next() != nil {} } catch { return error == reader.cutOff }
    return false
  }

  /// Reads a whole file and checks everything in it.
  ///
  /// - Throws: ``StoppedNodeDirectoryError`` if it cannot be read or is incomplete.
  package static func verify(
    _ path: String, tell: (UInt64, UInt64) -> Void = { _, _ in }
  ) throws(StoppedNodeDirectoryError) -> Head {
    let reader = try SnapshotFileReader(path)
    while try reader.next() != nil { tell(reader.offset, reader.head.bytes) }
    return reader.head
  }
}

extension SnapshotFile.Head {
  func encoded() -> Bytes {
    var writer = ByteWriter(capacity: SnapshotFile.headBytes)
    writer.writeRaw(SnapshotFile.mark)
    writer.write(SnapshotFile.format)
    writer.write(last.term.rawValue)
    writer.write(last.index.rawValue)
    writer.write(cluster.rawValue)
    writer.write(bytes)
    writer.write(fingerprint)
    writer.write(takenAt)
    writer.write(FastChecksum.crc32c(writer.bytes))
    return writer.bytes
  }

  init(_ content: Bytes, in path: String) throws(StoppedNodeDirectoryError) {
    guard content.starts(with: SnapshotFile.mark), content.count > SnapshotFile.mark.count else {
      throw .unfit("\(path) is not a snapshot file")
    }
    let format = content[SnapshotFile.mark.count]
    guard format == SnapshotFile.format else {
      throw .unfit("\(path) is of format \(format), and this version reads format \(SnapshotFile.format)")
    }
    do throws(MalformedBytes) {
      var reader = ByteReader(content)
      _ = try reader.readRaw(SnapshotFile.mark.count + 1)
      let term = Term(try reader.readUInt64())
      last = EntryID(term: term, index: LogIndex(try reader.readUInt64()))
      cluster = ClusterID(try reader.readUInt64())
      bytes = try reader.readUInt64()
      fingerprint = try reader.readUInt64()
      takenAt = try reader.readUInt64()
      guard try reader.readUInt32() == FastChecksum.crc32c(content, in: 0..<(content.count - 4)) else {
        throw MalformedBytes("its checksum does not match", offset: content.count - 4)
      }
      try reader.expectEnd()
    } catch {
      throw .unfit("the header of \(path) is damaged: \(error)")
    }
  }
}

/// Writes a snapshot file. Until the file is complete and on the device, it has the temporary name
/// `PATH.partial`.
package final class SnapshotFileWriter {
  private let path: String
  private let draft: SequentialFileWriter
  private var encoder: SnapshotFileEncoder
  private var isFinished = false
  /// The number of bytes of the snapshot added so far.
  package var bytes: UInt64 { encoder.bytes }

  /// Creates a file.
  ///
  /// - Throws: ``StoppedNodeDirectoryError`` if the file already exists or cannot be written.
  package init(_ path: String, _ head: SnapshotFile.Head) throws(StoppedNodeDirectoryError) {
    self.path = path
    encoder = SnapshotFileEncoder(head)
    guard access(path, F_OK) != 0 else { throw .unfit("\(path) already exists; choose another name") }
    do throws(StoreError) {
      draft = try SequentialFileWriter(draft: "\(path).partial")
    } catch { throw .failed("\(error)") }
    try write(encoder.begin())
  }

  /// An incomplete file is removed.
  deinit {
    if !isFinished { unlink(draft.path) }
  }

  /// Appends the next bytes of the snapshot.
  package func add(_ content: Bytes) throws(StoppedNodeDirectoryError) { try write(encoder.add(content)) }

  /// Makes the file durable and gives it its final name.
  ///
  /// - Throws: ``StoppedNodeDirectoryError`` if it cannot be written, or the bytes do not match the header.
  package func finish() throws(StoppedNodeDirectoryError) {
    try write(encoder.finish())
    do throws(StoreError) { try draft.finish(as: path) } catch { throw .failed("\(error)") }
    isFinished = true
  }

  private func write(_ content: Bytes) throws(StoppedNodeDirectoryError) {
    do throws(StoreError) { try draft.append(content[...]) } catch { throw .failed("\(error)") }
  }
}

/// Reads a snapshot file once, from beginning to end, and checks everything along the way.
package final class SnapshotFileReader {
  package let head: SnapshotFile.Head
  private let path: String
  private let descriptor: Int32
  private var checksum: UInt32 = 0
  private var fingerprint = SnapshotFingerprint()
  private var isAtEnd = false
  /// The number of bytes of the snapshot returned so far.
  package private(set) var offset: UInt64 = 0

  /// Opens a file.
  ///
  /// - Throws: ``StoppedNodeDirectoryError`` if it cannot be read or is not a snapshot file.
  package init(_ path: String) throws(StoppedNodeDirectoryError) {
    self.path = path
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else {
      throw .noVolume("the file \(path) cannot be read: \(systemReason())")
    }
    self.descriptor = descriptor
    var start: Bytes = []
    do throws(StoppedNodeDirectoryError) {
      start = try Self.read(SnapshotFile.headBytes, from: descriptor, path)
      head = try SnapshotFile.Head(start, in: path)
    } catch {
      close(descriptor)
      throw error
    }
    checksum = FastChecksum.crc32c(start)
  }

  deinit { close(descriptor) }

  /// Returns the next bytes of the snapshot. Returns nil at the end, after verifying the complete snapshot.
  ///
  /// - Throws: ``StoppedNodeDirectoryError`` if the file is damaged, truncated, or continues after its end.
  package func next() throws(StoppedNodeDirectoryError) -> Bytes? {
    guard !isAtEnd else { return nil }
    let start = try take(8)
    guard start.count == 8 else { throw cutOff }
    let length = Self.number(start, at: 0)
    guard length > 0 else { return try end(Self.number(start, at: 4), before: start) }
    checksum = FastChecksum.crc32c(start, in: 0..<8, seed: checksum)
    guard length <= SnapshotFile.chunkBytesMax else { throw damaged }
    let content = try take(Int(length))
    guard content.count == Int(length) else { throw cutOff }
    guard FastChecksum.crc32c(content) == Self.number(start, at: 4), offset + UInt64(length) <= head.bytes
    else {
      throw damaged
    }
    checksum = FastChecksum.crc32c(content, in: 0..<content.count, seed: checksum)
    fingerprint.add(content)
    offset += UInt64(length)
    return content
  }

  private func end(_ expected: UInt32, before last: Bytes) throws(StoppedNodeDirectoryError) -> Bytes? {
    guard FastChecksum.crc32c(last, in: 0..<4, seed: checksum) == expected, offset == head.bytes,
      fingerprint.value == head.fingerprint, try take(1).isEmpty
    else { throw damaged }
    isAtEnd = true
    return nil
  }

  private var damaged: StoppedNodeDirectoryError {
    .unfit("\(path) is damaged after byte \(offset) of the snapshot: use another copy")
  }

  fileprivate var cutOff: StoppedNodeDirectoryError {
    .unfit("\(path) is truncated after byte \(offset) of \(head.bytes) of the snapshot: use another copy")
  }

  private func take(_ count: Int) throws(StoppedNodeDirectoryError) -> Bytes {
    try Self.read(count, from: descriptor, path)
  }

  /// Reads `count` bytes, or fewer at the end of the file.
  private static func read(
    _ count: Int, from descriptor: Int32, _ path: String
  ) throws(StoppedNodeDirectoryError) -> Bytes {
    guard let content = FileSystemCalls.read(count, from: descriptor) else {
      throw .failed("the file \(path) cannot be read: \(systemReason())")
    }
    return content
  }

  private static func number(_ bytes: Bytes, at offset: Int) -> UInt32 {
    (0..<4).reduce(0) { $0 | UInt32(bytes[offset + $1]) << UInt32(8 * $1) }
  }
}
