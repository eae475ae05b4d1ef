import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The top of a collection's B+ tree, which is in the record of its key. A tree of one leaf needs no other record.
///
/// Entries are found by key or by rank. The entries of a list have empty keys.
///
/// The limits here and in ``MutableTreePage`` decide stored bytes, so changing one needs a feature level.
struct TreeRoot: Hashable, Sendable {
  /// The size of the stored fields before the page: the height (1 byte), the count and the last number (8 bytes each).
  static var fieldBytes: Int { 17 }
  static var countMax: Int { Int(UInt32.max) }
  /// Bounds that only a forged tree reaches.
  static var heightMax: Int { 48 }
  static var pageBytesMax: Int { 16 << 10 }
  static var numberMax: UInt64 { 1 << 48 - 1 }

  var page: Bytes = []
  /// The number of entries.
  var count = 0
  /// The number of the newest page or overflow record. Numbers aren't reused.
  var lastNumber: UInt64 = 0
  /// The number of levels below the root.
  var height = 0
  /// The numbers of bytes at both ends of the page that are as they were read.
  private var sameStart: Int32 = 0
  private var sameEnd: Int32 = 0

  var unchangedBytes: Int { min(Int(sameStart) + Int(sameEnd), page.count) }

  static func isReadable(_ bytes: BorrowedBytes, total: UInt64) -> Bool {
    (fieldBytes...fieldBytes + pageBytesMax).contains(bytes.count) && Int(bytes[0]) <= heightMax
      && bytes.littleEndian(at: 1) <= min(total, UInt64(countMax)) && bytes.littleEndian(at: 9) <= numberMax
  }

  /// Takes the content of readable bytes.
  mutating func read(_ bytes: BorrowedBytes) {
    (height, count, lastNumber) = (Int(bytes[0]), Int(bytes.littleEndian(at: 1)), bytes.littleEndian(at: 9))
    page.removeAll(keepingCapacity: true)
    page.append(contentsOf: bytes.part(from: Self.fieldBytes).elements)
    (sameStart, sameEnd) = (Int32(page.count), Int32(page.count))
  }

  func write(to payload: inout ByteArrayBuilder) {
    payload.append(UInt8(height))
    payload.append(littleEndian: UInt64(count))
    payload.append(littleEndian: lastNumber)
    payload.append(page)
  }

  /// Replaces a part of the page with the `size` bytes that `fill` writes.
  mutating func splice(_ range: Range<Int>, size: Int, _ fill: (inout ByteArrayBuilder) -> Void) {
    sameStart = min(sameStart, Int32(clamping: range.lowerBound))
    sameEnd = min(sameEnd, Int32(clamping: page.count - range.upperBound))
    page.splice(range, size: size, fill)
  }
}

/// A copy of a page.
struct LoadedTreePage {
  /// The number of its record; 0 for the root.
  var number: UInt64
  /// The number of entries in and below it, which only its parent knows.
  var count: Int
  var bytes: Bytes

  /// Lends an entry of a leaf or a bucket, without its overflow records.
  func withEntry<Result>(at offset: Int, _ body: (LeafEntry) -> Result) -> Result {
    bytes.lend {
      var reader = LeafReader(bytes: $0, offset: offset)
      return body(reader.next())
    }
  }
}

extension CommandError {
  /// The error for pages that don't fit together, as those of a forged snapshot may.
  static var damagedCollection: Self { Self("ERR the collection is damaged; delete or restore its key") }
}
