/// The CRC-32C (Castagnoli) checksum, which protects every frame and every stored record. It detects every
/// error burst of up to 32 bits, but it doesn't protect against deliberate tampering.
public enum Checksum {
  /// Returns the checksum of `bytes[range]`, continuing from `seed`, the checksum of the preceding bytes.
  ///
  /// It processes sixteen bytes at a time, looking up their effects independently and combining them.
  public static func crc32c(_ bytes: Bytes, in range: Range<Int>, seed: UInt32 = 0) -> UInt32 {
    let tables = tables
    var crc = ~seed
    var offset = range.lowerBound
    while offset + 16 <= range.upperBound {
      crc =
        effect(of: word(at: offset, of: bytes) ^ UInt64(crc), before: 8, in: tables)
        ^ effect(of: word(at: offset + 8, of: bytes), before: 0, in: tables)
      offset += 16
    }
    while offset < range.upperBound {
      crc = tables[Int((crc ^ UInt32(bytes[offset])) & 0xFF)] ^ crc >> 8
      offset += 1
    }
    return ~crc
  }

  @inline(__always)
  private static func word(at offset: Int, of bytes: Bytes) -> UInt64 {
    var word: UInt64 = 0
    for byte in 0..<8 { word |= UInt64(bytes[offset + byte]) << UInt64(8 * byte) }
    return word
  }

  /// Returns the effect of eight bytes that are followed by `rest` more.
  private static func effect(of word: UInt64, before rest: Int, in tables: [UInt32]) -> UInt32 {
    func look(_ byte: Int) -> UInt32 {
      tables[(rest + 7 - byte) * 256 + Int(truncatingIfNeeded: word >> UInt64(8 * byte) & 0xFF)]
    }
    let low = look(0) ^ look(1) ^ look(2) ^ look(3)
    return low ^ look(4) ^ look(5) ^ look(6) ^ look(7)
  }

  /// Returns the checksum of all of `bytes`.
  public static func crc32c(_ bytes: Bytes) -> UInt32 { crc32c(bytes, in: 0..<bytes.count) }

  /// The sixteen lookup tables of 256 elements. Table n holds the effect of a byte followed by n zero bytes.
  private static let tables: [UInt32] = {
    var tables = [UInt32](repeating: 0, count: 4096)
    for byte in 0..<256 {
      var crc = UInt32(byte)
      for _ in 0..<8 { crc = crc & 1 == 1 ? 0x82F6_3B78 ^ crc >> 1 : crc >> 1 }
      tables[byte] = crc
    }
    for table in 1..<16 {
      for byte in 0..<256 {
        let previous = tables[(table - 1) * 256 + byte]
        tables[table * 256 + byte] = tables[Int(previous & 0xFF)] ^ previous >> 8
      }
    }
    return tables
  }()
}
