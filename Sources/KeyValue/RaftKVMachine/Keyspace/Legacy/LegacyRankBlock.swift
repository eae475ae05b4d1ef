import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The record of a block, which counts the members after ``start`` and up to ``end``.
struct LegacyRankBlock {
  /// The stored key, which ends with ``end``.
  let key: Bytes
  /// The count in 8 bytes, followed by ``start``.
  private(set) var value: Bytes
  private let endOffset: Int

  init(end: Bytes, start: Bytes, count: Int, in set: StoredCollection) {
    (key, value, endOffset) = (set.stored(.blocks, end).array, Self.value(count, start[...]), set.restOffset)
  }

  init?(key: Bytes, value: Bytes, in set: StoredCollection) {
    guard value.count >= 8 else { return nil }
    (self.key, self.value, endOffset) = (key, value, set.restOffset)
  }

  private static func value(_ count: Int, _ start: ArraySlice<UInt8>) -> Bytes {
    Bytes(upTo: 8 + start.count) {
      $0.append(littleEndian: UInt64(max(count, 0)))
      $0.append(start)
    }
  }

  /// The end of the last block, because no place starts with these bytes.
  static var lastEnd: Bytes { [0xFF, 0xFF] }

  var isLast: Bool { key.count == endOffset + 2 && key[endOffset] == 0xFF && key[endOffset + 1] == 0xFF }
  var end: Bytes { Bytes(key[endOffset...]) }

  /// The end of the previous block; empty if there is none.
  var start: Bytes {
    get { Bytes(value[8...]) }
    set { value = Self.value(count, newValue[...]) }
  }

  var count: Int {
    get { Int(value.littleEndian(at: 0) & 0xFFFF_FFFF) }
    set { _ = value.overwrite(from: 0) { $0.append(littleEndian: UInt64(max(newValue, 0))) } }
  }

  func starts(before place: Bytes) -> Bool { value[8...].lexicographicallyPrecedes(place) }

  func ends(before place: Bytes) -> Bool { key[endOffset...].lexicographicallyPrecedes(place) }
}
