import RaftCSystem
import RaftCore

/// A version of ``/RaftCore/Checksum`` that uses the processor's CRC instruction if it has one. That is four
/// times as fast.
///
/// The core does not need it, and depends on nothing but Swift.
package enum FastChecksum {
  private static let isSupported = csystem_has_crc32c()

  /// Returns the CRC-32C of `bytes[range]`, continuing from `seed` (the checksum of everything before it).
  package static func crc32c(_ bytes: Bytes, in range: Range<Int>, seed: UInt32 = 0) -> UInt32 {
    guard isSupported else { return Checksum.crc32c(bytes, in: range, seed: seed) }
    precondition(range.lowerBound >= 0 && range.upperBound <= bytes.count, "the range is within the bytes")
    return bytes.withUnsafeBytes {
      ~csystem_crc32c(~seed, $0.baseAddress?.advanced(by: range.lowerBound), range.count)
    }
  }

  /// Returns the CRC-32C of all of `bytes`.
  package static func crc32c(_ bytes: Bytes) -> UInt32 { crc32c(bytes, in: 0..<bytes.count) }
}
