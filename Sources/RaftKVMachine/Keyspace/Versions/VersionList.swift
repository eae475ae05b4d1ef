import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The kept states of one key, oldest first. Each lasts until the next one.
///
/// Layout: ``flushes``, and three numbers for each entry: the revision, the time, and the size of its record times 256 plus its
/// state. All have 8 bytes, little-endian.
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
  }

  private static var entryBytes: Int { 24 }

  private(set) var bytes: Bytes

  init() { bytes = Bytes(repeating: 0, count: 8) }

  init(_ stored: BorrowedBytes) { bytes = Bytes(copying: stored, spare: Self.entryBytes) }

  static func isReadable(_ bytes: Bytes) -> Bool {
    bytes.count % entryBytes == 8
      && bytes.count <= 4 * entryBytes * ClusterSetting.keepVersions.range.upperBound
  }

  /// The number of the namespace's flushes before the last entry. The next one has removed the key.
  var flushes: UInt64 {
    get { bytes.littleEndian(at: 0) }
    set { _ = bytes.overwrite(from: 0) { $0.append(littleEndian: newValue) } }
  }

  var startIndex: Int { 0 }
  var endIndex: Int { bytes.count / Self.entryBytes }

  subscript(index: Int) -> Entry {
    bytes.lend { bytes in
      let start = 8 + index * Self.entryBytes
      let word = bytes.littleEndian(at: start + 16)
      return Entry(
        moment: VersionMoment(
          revision: bytes.littleEndian(at: start), time: bytes.littleEndian(at: start + 8)),
        state: State(rawValue: UInt8(truncatingIfNeeded: word)), recordBytes: Int(word >> 8 & 0xFFFF_FFFF))
    }
  }

  /// The number of entries that are versions.
  var versionCount: Int {
    bytes.lend { bytes in
      stride(from: 24, to: bytes.count, by: Self.entryBytes).count {
        bytes.littleEndian(at: $0) >> 8 & 0xFFFF_FFFF > 0
      }
    }
  }

  mutating func append(_ entry: Entry) {
    bytes.splice(bytes.count..<bytes.count, size: Self.entryBytes) {
      $0.append(littleEndian: entry.moment.revision)
      $0.append(littleEndian: entry.moment.time)
      $0.append(littleEndian: UInt64(entry.recordBytes) << 8 | UInt64(entry.state.rawValue))
    }
  }

  mutating func remove(_ range: Range<Int>) {
    bytes.resize(8 + range.lowerBound * Self.entryBytes..<8 + range.upperBound * Self.entryBytes, to: 0)
  }
}
