import RaftCore
import RaftStore

import struct RaftSystem.ByteArrayBuilder

/// An entry in a leaf, which is just a sequence of them. It borrows its bytes.
///
/// An entry has the lengths of its key and its value, and then both. A length below 128 is one byte; another has two,
/// big-endian, with the highest bit set. A long value, and the rest of a long key, are in overflow records, whose numbers
/// (6 bytes, big-endian) take their places. Otherwise, each change of a neighbor would rewrite them.
struct LeafEntry {
  /// The number of a long key's bytes that stay in the leaf. A key of this length is long too.
  static var keyBytesMax: Int { 1_024 }
  /// The maximum length of a value in a leaf.
  static var valueBytesMax: Int { 4_096 }
  static var numberBytes: Int { 6 }
  /// The length that stands for a value in an overflow record.
  fileprivate static var overflowMark: Int { 0x7FFF }

  var key: BorrowedBytes
  var value: BorrowedBytes
  /// The numbers of the overflow records; 0 for none.
  var keyRecord: UInt64 = 0
  var valueRecord: UInt64 = 0

  private var keyField: Int { key.count + (keyRecord == 0 ? 0 : Self.numberBytes) }
  private var valueField: Int { valueRecord == 0 ? value.count : Self.overflowMark }

  var size: Int {
    (keyField < 0x80 ? 1 : 2) + (valueField < 0x80 ? 1 : 2) + keyField
      + (valueRecord == 0 ? value.count : Self.numberBytes)
  }

  func write(to page: inout ByteArrayBuilder) {
    Self.write(length: keyField, to: &page)
    Self.write(length: valueField, to: &page)
    page.append(string: key)
    if keyRecord != 0 { page.append(bigEndian: keyRecord, length: Self.numberBytes) }
    guard valueRecord != 0 else { return page.append(string: value) }
    page.append(bigEndian: valueRecord, length: Self.numberBytes)
  }

  private static func write(length: Int, to page: inout ByteArrayBuilder) {
    if length >= 0x80 { page.append(UInt8(0x80 | length >> 8)) }
    page.append(UInt8(truncatingIfNeeded: length))
  }
}

/// A position in a leaf. It never passes the end, whatever the bytes are.
struct LeafReader {
  let bytes: BorrowedBytes
  var offset = 0

  var isAtEnd: Bool { offset >= bytes.count }

  private mutating func nextByte() -> Int {
    guard offset >= 0, offset < bytes.count else { return 0 }
    defer { offset &+= 1 }
    return Int(bytes[offset])
  }

  private mutating func nextLength() -> Int {
    let first = nextByte()
    return first < 0x80 ? first : (first & 0x7F) << 8 | nextByte()
  }

  /// Moves past an entry. Returns its lengths, and the offset of its key.
  @inline(__always)
  private mutating func pass() -> (start: Int, key: Int, value: Int) {
    let (key, value) = (nextLength(), nextLength())
    let start = offset
    offset = min(
      start &+ key &+ (value == LeafEntry.overflowMark ? LeafEntry.numberBytes : value), bytes.count)
    return (start, key, value)
  }

  @inline(__always)
  mutating func next() -> LeafEntry {
    let (start, key, value) = pass()
    var entry = LeafEntry(
      key: bytes.part(from: start, upTo: min(key, LeafEntry.keyBytesMax)),
      value: bytes.part(from: start &+ key, upTo: value))
    if key > LeafEntry.keyBytesMax { entry.keyRecord = number(at: start + LeafEntry.keyBytesMax) }
    if value == LeafEntry.overflowMark {
      (entry.value, entry.valueRecord) = (.empty, number(at: start + key))
    }
    return entry
  }

  private func number(at start: Int) -> UInt64 {
    bytes.part(from: start, upTo: LeafEntry.numberBytes).elements.reduce(0) { $0 << 8 | UInt64($1) }
  }

  mutating func skip(_ count: Int) {
    var (reader, left) = (self, count)
    while left > 0, !reader.isAtEnd { (_, left) = (reader.pass(), left &- 1) }
    self = reader
  }

  /// Moves to the first entry whose stored key isn't less than a key. Returns the number of skipped entries, and whether
  /// the keys are equal.
  mutating func seek(_ sought: BorrowedBytes) -> (skipped: Int, isFound: Bool) {
    var skipped = sought.count >= 8 ? skipShortEntries(below: sought.littleEndian(at: 0).byteSwapped) : 0
    var reader = self
    while !reader.isAtEnd {
      let (start, length, _) = reader.pass()
      let order = reader.bytes.part(from: start, upTo: length).order(against: sought)
      if order >= 0 { return (skipped, order == 0) }
      (offset, skipped) = (reader.offset, skipped &+ 1)
    }
    return (skipped, false)
  }

  /// Skips entries with lengths of one byte whose first eight bytes decide, as a hash or a score does. Returns their number.
  @inline(__always)
  private mutating func skipShortEntries(below word: UInt64) -> Int {
    guard offset >= 0 else { return 0 }
    // The loop's condition covers all ten bytes that it reads. A check for each read would nearly double its cost.
    let (memory, last) = (bytes.memory, bytes.count &- 10)
    var (place, skipped) = (offset, 0)
    while place <= last {
      let (key, value) = (memory[place], memory[place &+ 1])
      guard (8..<0x80).contains(key), value < 0x80,
        memory.loadUnaligned(fromByteOffset: place &+ 2, as: UInt64.self).bigEndian < word
      else { break }
      (place, skipped) = (place &+ 2 &+ Int(key) &+ Int(value), skipped &+ 1)
    }
    offset = min(place, bytes.count)
    return skipped
  }
}

extension BorrowedBytes {
  /// Returns a negative number, 0 or a positive number if these bytes sort before, like or after others.
  @inline(__always)
  func order(against other: BorrowedBytes) -> Int {
    // Keys start with a hash, a score or a time, which usually decides.
    if count >= 8, other.count >= 8, littleEndian(at: 0) != other.littleEndian(at: 0) {
      return littleEndian(at: 0).byteSwapped < other.littleEndian(at: 0).byteSwapped ? -1 : 1
    }
    return compare(memory: memory, other.memory)
  }
}
