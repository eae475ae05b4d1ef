import RaftCore

extension Bytes {
  /// Appends the eight bytes of `value`, lowest first.
  mutating func append(littleEndian value: UInt64) {
    Swift.withUnsafeBytes(of: value.littleEndian) { append(contentsOf: $0) }
  }

  /// Appends the eight bytes of `value`, highest first, so that the bytes sort like the numbers.
  mutating func append(bigEndian value: UInt64) { append(littleEndian: value.byteSwapped) }

  /// Returns the number in the eight bytes from `offset` on, lowest first.
  func littleEndian(at offset: Int) -> UInt64 {
    precondition(offset >= 0 && offset + 8 <= count, "the number lies within the bytes")
    return withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: UInt64.self) }.littleEndian
  }

  /// Returns the number in the eight bytes from `offset` on, highest first.
  func bigEndian(at offset: Int) -> UInt64 { littleEndian(at: offset).byteSwapped }

  /// The first byte string after all those with this prefix; nil if there is none.
  package var afterAllWithPrefix: Bytes? {
    guard let last = lastIndex(where: { $0 != .max }) else { return nil }
    return Bytes(self[..<last]) + [self[last] + 1]
  }

  /// Decodes hexadecimal digits, or returns nil if they are invalid.
  package init?(hexadecimal digits: ArraySlice<UInt8>) {
    guard digits.count % 2 == 0 else { return nil }
    self = []
    reserveCapacity(digits.count / 2)
    for index in stride(from: digits.startIndex, to: digits.endIndex, by: 2) {
      guard let high = NumberText.hexadecimalDigit(digits[index]),
        let low = NumberText.hexadecimalDigit(digits[index + 1])
      else { return nil }
      append(high << 4 | low)
    }
  }

  /// The bytes in lowercase hexadecimal digits.
  package var hexadecimal: Bytes {
    let digits = Bytes("0123456789abcdef".utf8)
    return flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }
  }
}
