import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// Subtrees that a collection no longer uses, as the value of a ``GarbageItem``.
///
/// The value has the byte 2, and the number of the collection (8 bytes, big-endian). Each page follows with its number (6 bytes,
/// big-endian) and its height, which is 255 for an overflow record.
struct DetachedPages {
  private static var headBytes: Int { 9 }
  private static var referenceBytes: Int { LeafEntry.numberBytes + 1 }

  let owner: UInt64
  var pages: [PageReference]

  var encoded: Bytes {
    Bytes(upTo: Self.headBytes + pages.count * Self.referenceBytes) { value in
      value.append(2)
      value.append(bigEndian: owner)
      for page in pages {
        value.append(bigEndian: page.number, length: LeafEntry.numberBytes)
        value.append(UInt8(clamping: page.height ?? .max))
      }
    }
  }
}

extension DetachedPages {
  /// Returns nil for another kind of mark.
  init?(encoded value: Bytes) {
    guard value.count >= Self.headBytes, value[0] == 2 else { return nil }
    let ends = stride(
      from: Self.headBytes + Self.referenceBytes, through: value.count, by: Self.referenceBytes)
    owner = value.bigEndian(at: 1)
    pages = ends.map { end in
      let word: UInt64 = value.bigEndian(at: end - 8)
      return PageReference(
        number: word >> 8 & TreeRoot.numberMax, height: word & 0xFF == 0xFF ? nil : Int(word & 0xFF))
    }
  }
}
