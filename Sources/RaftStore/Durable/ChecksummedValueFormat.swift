import RaftChecksum
import RaftCore
import RaftSystem

/// The keys of a replica's records. A key consists of the Raft group (4 bytes, big-endian, always 0 so far),
/// the table (1 byte), and a part that depends on the table.
package enum ReplicaRecordKeys {
  /// The only Raft group so far.
  private static let group: UInt32 = 0

  enum RecordKindPrefix: UInt8 {
    /// Consensus store, one record: term, vote, and what is known about the end of the log.
    case state = 16
    /// Consensus store, one record: the start of the log, and the snapshot that it follows.
    case base = 17
    /// Consensus store: an entry, by index (8 bytes, big-endian).
    case entry = 18
    /// Consensus store, one record: the node's identity.
    case identity = 19
    /// Data store: a chunk of a snapshot, by generation and offset (8 bytes each, big-endian).
    case piece = 32
  }

  static let state = key(.state)
  static let base = key(.base)
  static let identity = key(.identity)

  static func entry(_ index: LogIndex) -> Bytes { key(.entry, index.rawValue) }

  /// The first key after all entries.
  static let entriesEnd: Bytes = end(of: key(.entry))

  static func piece(generation: UInt64, offset: UInt64) -> Bytes { key(.piece, generation, offset) }

  static let chunksEnd: Bytes = end(of: key(.piece))

  /// Returns the index in the key of an entry.
  static func index(of key: Bytes) -> LogIndex? {
    guard key.count == 13 else { return nil }
    return LogIndex(number(in: key, at: 5))
  }

  /// Returns the generation and offset in the key of a chunk.
  static func place(of key: Bytes) -> (generation: UInt64, offset: UInt64)? {
    guard key.count == 21 else { return nil }
    return (number(in: key, at: 5), number(in: key, at: 13))
  }

  package static func isEntry(_ key: Bytes) -> Bool {
    key.count == 13 && key[4] == RecordKindPrefix.entry.rawValue && key[0] | key[1] | key[2] | key[3] == 0
  }

  static func isChunk(_ key: Bytes) -> Bool { key.starts(with: self.key(.piece)) }

  private static func key(_ table: RecordKindPrefix, _ first: UInt64? = nil, _ second: UInt64? = nil) -> Bytes
  {
    Bytes(upTo: 21) {
      $0.append(bigEndian: group)
      $0.append(table.rawValue)
      if let first { $0.append(bigEndian: first) }
      if let second { $0.append(bigEndian: second) }
    }
  }

  private static func end(of prefix: Bytes) -> Bytes {
    var end = prefix
    end[end.count - 1] += 1
    return end
  }

  private static func number(in key: Bytes, at offset: Int) -> UInt64 {
    (offset..<(offset + 8)).reduce(0) { $0 << 8 | UInt64(key[$1]) }
  }
}

/// The value of every stored pair. It consists of a format version (1 byte), a checksum (4 bytes,
/// little-endian) over the key, the version and the content, and the content itself. Because the checksum
/// covers the key, it also detects records that were moved to another key.
enum ChecksummedValueFormat {
  /// The only version so far.
  static let version: UInt8 = 1
  static let headerBytes = 5

  /// Creates the value for `key`, with content of about `capacity` bytes.
  static func write(_ key: Bytes, capacity: Int = 64, _ content: (inout ByteWriter) -> Void) -> Bytes {
    var writer = ByteWriter(capacity: headerBytes + capacity)
    writer.write(version)
    writer.write(UInt32(0))
    content(&writer)
    writer.overwrite(checksum(of: writer.bytes, key: key), at: 1)
    return writer.bytes
  }

  /// Reads the content of a record.
  ///
  /// - Throws: ``StoreError/corrupt(_:)`` if the record is damaged or of another version, or `content` cannot
  ///   read it.
  static func read<Content>(
    _ key: Bytes, _ record: Bytes, _ name: @autoclosure () -> String,
    _ content: (inout ByteReader) throws(MalformedBytes) -> Content
  ) throws(StoreError) -> Content {
    guard record.count >= headerBytes else { throw .corrupt("\(name()) is too short: \(record.count) bytes") }
    guard record[0] == version else {
      throw .corrupt("\(name()) is of format \(record[0]); this version reads \(version)")
    }
    var reader = ByteReader(record)
    do throws(MalformedBytes) {
      _ = try reader.readUInt8()
      let expected = try reader.readUInt32()
      guard checksum(of: record, key: key) == expected else {
        throw MalformedBytes("its checksum does not match", offset: 1)
      }
      let value = try content(&reader)
      try reader.expectEnd()
      return value
    } catch {
      throw .corrupt("\(name()) is damaged: \(error)")
    }
  }

  private static func checksum(of record: Bytes, key: Bytes) -> UInt32 {
    let seed = FastChecksum.crc32c(record, in: 0..<1, seed: FastChecksum.crc32c(key))
    return FastChecksum.crc32c(record, in: headerBytes..<record.count, seed: seed)
  }
}
