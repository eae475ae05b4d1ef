import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// Conversions between numbers and the text in commands.
@usableFromInline package enum NumberText {
  /// The maximum length of an integer in bytes.
  static let longest = 20

  /// Parses an integer. Returns nil if `text` isn't an integer in canonical form, which has no spaces, plus
  /// sign, or leading zeros.
  package static func integer(_ text: Bytes) -> Int64? { text.lend { integer(borrowed: $0) } }

  /// Parses an integer in a slice.
  package static func integer(_ text: ArraySlice<UInt8>) -> Int64? { text.lend { integer(borrowed: $0) } }

  /// Parses an integer in borrowed bytes.
  static func integer(borrowed text: BorrowedBytes) -> Int64? {
    guard text.count > 0, text.count <= longest else { return nil }
    if text[0] == 0x30, text.count == 1 { return 0 }
    let isNegative = text[0] == 0x2D
    var offset = isNegative ? 1 : 0
    guard offset < text.count, text[offset] != 0x30 else { return nil }
    var value: Int64 = 0
    while offset < text.count {
      guard let digit = digit(text[offset]) else { return nil }
      offset += 1
      let (shifted, overflow) = value.multipliedReportingOverflow(by: 10)
      // The value is built up as a negative number, because the lowest integer has no positive counterpart.
      let (next, overflowed) = shifted.subtractingReportingOverflow(Int64(digit))
      guard !overflow, !overflowed else { return nil }
      value = next
    }
    guard !isNegative else { return value }
    return value == .min ? nil : -value
  }

  package static func text(_ value: Int64) -> Bytes { inlineText(value).array }

  /// Returns the same text without allocating memory.
  static func inlineText(_ value: Int64) -> InlineBytes {
    InlineBytes(upTo: longest) {
      if value < 0 { $0.append(0x2D) }
      $0.append(decimal: value.magnitude)
    }
  }

  @inlinable package static func digit(_ byte: UInt8) -> UInt8? {
    (0x30...0x39).contains(byte) ? byte - 0x30 : nil
  }
}
