import RaftCore

/// The checksum of files and dumps: CRC-64 with the Jones polynomial, reflected, starting at 0.
enum CRC64 {
  /// Tables of 256 values. Table `n` has the effect of a byte that `n` more bytes follow.
  private static let tables: [UInt64] = {
    var tables = (0..<256).map { byte in
      (0..<8).reduce(UInt64(byte)) { sum, _ in sum >> 1 ^ (sum & 1 == 0 ? 0 : 0x95AC_9329_AC4B_C9B5) }
    }
    for index in 0..<31 * 256 { tables.append(tables[index] >> 8 ^ tables[Int(tables[index] & 0xFF)]) }
    return tables
  }()

  /// Returns the checksum of the bytes that had the checksum `start`, followed by `bytes`.
  static func extend(_ start: UInt64, by bytes: ArraySlice<UInt8>) -> UInt64 {
    tables.withUnsafeBufferPointer { table in
      bytes.withUnsafeBytes { bytes in extend(start, by: bytes, table) }
    }
  }

  private static func extend(
    _ start: UInt64, by bytes: UnsafeRawBufferPointer, _ table: UnsafeBufferPointer<UInt64>
  ) -> UInt64 {
    /// Returns the effect of the eight bytes at `offset`, with a sum added to them, after `distance` further bytes.
    @inline(__always)
    func pass(_ sum: UInt64, at offset: Int, distance: Int = 0) -> UInt64 {
      let word = sum ^ bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self).littleEndian
      let (low, high, first) = (Int(word & 0xFFFF_FFFF), Int(word >> 32), 256 * distance)
      var sum = table[first + 0x700 + low & 0xFF] ^ table[first + 0x600 + (low >> 8) & 0xFF]
      sum ^= table[first + 0x500 + (low >> 16) & 0xFF] ^ table[first + 0x400 + low >> 24]
      sum ^= table[first + 0x300 + high & 0xFF] ^ table[first + 0x200 + (high >> 8) & 0xFF]
      return sum ^ table[first + 0x100 + (high >> 16) & 0xFF] ^ table[first + high >> 24]
    }
    var (sum, offset) = (start, 0)
    if bytes.count >= 64 {
      // Each step of a sum waits for the one before. So four sums take turns, and the last four words join them.
      var (second, third, fourth): (UInt64, UInt64, UInt64) = (0, 0, 0)
      while offset <= bytes.count - 64 {
        (sum, second) = (pass(sum, at: offset, distance: 24), pass(second, at: offset + 8, distance: 24))
        (third, fourth) = (
          pass(third, at: offset + 16, distance: 24), pass(fourth, at: offset + 24, distance: 24)
        )
        offset += 32
      }
      for other in [0, second, third, fourth] { (sum, offset) = (pass(sum ^ other, at: offset), offset + 8) }
    }
    while offset + 8 <= bytes.count { (sum, offset) = (pass(sum, at: offset), offset + 8) }
    for byte in bytes[offset...] { sum = sum >> 8 ^ table[Int(UInt8(truncatingIfNeeded: sum) ^ byte)] }
    return sum
  }
}
