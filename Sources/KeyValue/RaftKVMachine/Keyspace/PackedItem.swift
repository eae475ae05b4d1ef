import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// A member, value, score or time in ``PackedSmallCollection``. It may borrow its bytes, so it must not be kept.
///
/// | first byte | item |
/// |---|---|
/// | below `C0` | a text of that length follows |
/// | `C0` to `DF` | its lowest five bits and the next byte are the length of the text that follows |
/// | `E0` to `E8` | an integer of 0 to 8 bytes follows, little-endian, in two's complement |
enum PackedItem {
  case text(BorrowedBytes)
  case integer(Int64)

  fileprivate static var longMark: Int { 0xC0 }
  fileprivate static var integerMark: Int { 0xE0 }

  /// Creates the item for a client's bytes. Equal bytes give equal items.
  @inline(__always)
  init(_ bytes: BorrowedBytes) {
    if bytes.count > 0, bytes[0] <= 0x39, let number = NumberText.integer(borrowed: bytes) {
      self = .integer(number)
    } else {
      self = .text(bytes)
    }
  }

  /// Lends the item for a score, which is an integer or the eight bytes of a double.
  static func lend(score: Double, _ body: (PackedItem) -> Void) {
    if let whole = Int64(exactly: score), Double(whole).bitPattern == score.bitPattern {
      return body(.integer(whole))
    }
    InlineBytes(littleEndian: score.bitPattern).lend { body(.text($0)) }
  }

  /// The client's bytes.
  var array: Bytes {
    switch self {
    case .text(let bytes): bytes.array
    case .integer(let number): NumberText.text(number)
    }
  }

  /// Lends the client's bytes to `body`.
  @inline(__always)
  func lend(_ body: (BorrowedBytes) -> Void) {
    switch self {
    case .text(let bytes): body(bytes)
    case .integer(let number): NumberText.inlineText(number).lend(body)
    }
  }

  var integer: Int64? { if case .integer(let number) = self { number } else { nil } }

  /// The item as a score. A snapshot from an untrusted source can have any bytes in its place.
  var score: Double {
    switch self {
    case .integer(let number): return Double(number)
    case .text(let bytes):
      let score = bytes.count == 8 ? Double(bitPattern: bytes.littleEndian(at: 0)) : 0
      return score.isNaN ? 0 : score
    }
  }

  /// The item as the expiry of a field; nil if it isn't a time.
  var expiry: UInt64? { integer.flatMap { $0 > 0 && $0 <= Keyspace.fieldExpiryMax ? UInt64($0) : nil } }

  @inline(__always)
  func equals(_ other: PackedItem) -> Bool {
    switch (self, other) {
    case (.integer(let one), .integer(let other)): return one == other
    case (.text(let one), .text(let other)): return one.equals(other)
    default: return false
    }
  }

  /// Whether the client's bytes sort before others.
  func precedes(_ other: Bytes) -> Bool {
    guard case .text(let bytes) = self else { return array.lexicographicallyPrecedes(other) }
    return bytes.elements.lexicographicallyPrecedes(other)
  }

  /// The length of the stored form in bytes.
  var size: Int {
    switch self {
    case .text(let bytes): bytes.count + (bytes.count < Self.longMark ? 1 : 2)
    case .integer(0): 1
    case .integer(let number): 2 + (64 - (number < 0 ? ~number : number).leadingZeroBitCount) / 8
    }
  }

  /// Writes the stored form. A text must be shorter than 8 KiB.
  @inline(__always)
  func write(to filler: inout ByteArrayBuilder) {
    switch self {
    case .text(let bytes):
      if bytes.count >= Self.longMark { filler.append(UInt8(Self.longMark + bytes.count >> 8)) }
      filler.append(UInt8(truncatingIfNeeded: bytes.count))
      filler.append(string: bytes)
    case .integer(let number):
      let length = size - 1
      filler.append(UInt8(Self.integerMark + length))
      for place in 0..<length { filler.append(UInt8(truncatingIfNeeded: number >> (8 * place))) }
    }
  }
}

/// A position among stored items. Beyond their end, it reads empty texts.
struct PackedItemReader {
  let bytes: BorrowedBytes
  var offset: Int

  private mutating func nextByte() -> Int {
    let place = offset
    offset &+= 1
    return place >= 0 && place < bytes.count ? Int(bytes[place]) : 0
  }

  /// Returns the length of the content that follows a first byte.
  @inline(__always)
  private mutating func length(after first: Int) -> Int {
    if first < PackedItem.longMark { return first }
    return first < PackedItem.integerMark ? (first & 0x1F) << 8 | nextByte() : min(first & 0x1F, 8)
  }

  @inline(__always)
  mutating func next() -> PackedItem {
    let first = nextByte()
    let length = length(after: first)
    guard first >= PackedItem.integerMark else {
      defer { offset += length }
      return .text(bytes.part(from: offset, upTo: length))
    }
    var bits: UInt64 = 0
    for _ in 0..<length { bits = bits >> 8 | UInt64(nextByte()) << 56 }
    return .integer(Int64(bitPattern: bits) >> (64 - 8 * length))
  }

  @inline(__always)
  mutating func skip(_ count: Int) {
    var left = count
    while left > 0 {
      let length = length(after: nextByte())
      (offset, left) = (offset &+ length, left &- 1)
    }
  }

  /// Returns the offset of the next row that starts with an item, or nil if there is none.
  @inline(never)
  func row(startingWith sought: PackedItem, width: Int) -> Int? {
    var reader = self
    guard case .text(let text) = sought, text.count > 0 else {
      return reader.row(width: width) { $0.next().equals(sought) }
    }
    let (length, last) = (text.count, Int(text[text.count - 1]))
    return reader.row(width: width) { reader in
      let first = reader.nextByte()
      let found = reader.length(after: first)
      // Most rows already differ in their length or in their last byte.
      reader.offset &+= found &- 1
      guard reader.nextByte() == last, found == length, first < PackedItem.integerMark else { return false }
      return reader.bytes.part(from: reader.offset - length, upTo: length).equals(text)
    }
  }

  /// - Parameter isSought: Reads the first item of a row.
  @inline(__always)
  private mutating func row(width: Int, where isSought: (inout PackedItemReader) -> Bool) -> Int? {
    while offset < bytes.count {
      let start = offset
      if isSought(&self) { return start }
      skip(width &- 1)
    }
    return nil
  }
}
