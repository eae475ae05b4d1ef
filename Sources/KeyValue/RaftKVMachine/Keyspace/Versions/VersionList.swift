import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The kept states of one key, oldest first. Each lasts until the next one.
///
/// Layout: ``flushes`` and ``queuedRevision`` (8 bytes each), and for each entry its revision and time (8 bytes each), its state (1),
/// the size of its record (4), its slot (2), and a zero. All numbers are little-endian.
struct VersionList: RandomAccessCollection {
  /// The raw value is that of the key's ``StoredValue/Kind``, or one of the two constants.
  struct State: Hashable {
    let rawValue: UInt8

    static var absent: Self { Self(rawValue: 0) }
    /// The key expired at a revision that is no longer known.
    static var unknown: Self { Self(rawValue: 0xFF) }

    var kind: StoredValue.Kind? { StoredValue.Kind(rawValue: rawValue) }
    /// Whether a version in this state holds a value.
    var hasValue: Bool { kind == .string || kind == .json }
  }

  struct Entry {
    var moment: VersionMoment
    var state: State
    /// The size of its record with the key. An entry without a record isn't a version, and only says what is known from then on.
    var recordBytes = 0
    /// The number of its record among those of the key. A new version takes that of the one it displaces, so the store
    /// overwrites a pair instead of adding one and removing another.
    var slot: UInt16 = 0
  }

  private static var headBytes: Int { 16 }
  private static var entryBytes: Int { 24 }

  private(set) var bytes: Bytes

  init() { bytes = Bytes(repeating: 0, count: Self.headBytes) }

  init(_ stored: BorrowedBytes) { bytes = Bytes(copying: stored, spare: Self.entryBytes) }

  static func isReadable(_ bytes: Bytes) -> Bool {
    bytes.count % entryBytes == headBytes
      && bytes.count <= 4 * entryBytes * ClusterSetting.keepVersions.range.upperBound
  }

  /// The number of the namespace's flushes before the last entry. The next one has removed the key.
  var flushes: UInt64 {
    get { bytes.littleEndian(at: 0) }
    set { _ = bytes.overwrite(from: 0) { $0.append(littleEndian: newValue) } }
  }

  /// The revision under which the key is in its namespace's queue. No version is older.
  ///
  /// Writes leave it behind, and the ``VersionSweeper`` advances it when the key comes first. Keeping it exact would take
  /// two more changes for each write.
  var queuedRevision: UInt64 {
    get { bytes.littleEndian(at: 8) }
    set { _ = bytes.overwrite(from: 8) { $0.append(littleEndian: newValue) } }
  }

  /// The revision of the oldest version; nil if there is none.
  var oldestRevision: UInt64? { first { $0.recordBytes > 0 }?.moment.revision }

  /// The lowest slot that no version has.
  var freeSlot: UInt16 {
    var isTaken = [Bool](repeating: false, count: count + 1)
    for entry in self where entry.recordBytes > 0 && entry.slot <= count { isTaken[Int(entry.slot)] = true }
    return UInt16(isTaken.firstIndex(of: false) ?? count)
  }

  var startIndex: Int { 0 }
  var endIndex: Int { bytes.count / Self.entryBytes }

  subscript(index: Int) -> Entry {
    bytes.lend { bytes in
      let start = Self.headBytes + index * Self.entryBytes
      let word = bytes.littleEndian(at: start + 16)
      return Entry(
        moment: VersionMoment(
          revision: bytes.littleEndian(at: start), time: bytes.littleEndian(at: start + 8)),
        state: State(rawValue: UInt8(truncatingIfNeeded: word)), recordBytes: Int(word >> 8 & 0xFFFF_FFFF),
        slot: UInt16(truncatingIfNeeded: word >> 40))
    }
  }

  /// The number of entries that are versions.
  var versionCount: Int {
    bytes.lend { bytes in
      stride(from: Self.headBytes + 16, to: bytes.count, by: Self.entryBytes).count {
        bytes.littleEndian(at: $0) >> 8 & 0xFFFF_FFFF > 0
      }
    }
  }

  mutating func append(_ entry: Entry) {
    bytes.splice(bytes.count..<bytes.count, size: Self.entryBytes) {
      $0.append(littleEndian: entry.moment.revision)
      $0.append(littleEndian: entry.moment.time)
      $0.append(
        littleEndian: UInt64(entry.slot) << 40 | UInt64(entry.recordBytes) << 8 | UInt64(entry.state.rawValue)
      )
    }
  }

  mutating func remove(_ range: Range<Int>) {
    let start = Self.headBytes + range.lowerBound * Self.entryBytes
    bytes.resize(start..<start + range.count * Self.entryBytes, to: 0)
  }
}
