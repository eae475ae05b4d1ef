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
}
