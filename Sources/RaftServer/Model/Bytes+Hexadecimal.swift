import RaftCore

extension Bytes {
  /// The bytes as pairs of lowercase hexadecimal digits.
  package var hexadecimal: Bytes {
    let digits = Bytes("0123456789abcdef".utf8)
    return flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }
  }

  package var hexadecimalText: String { String(decoding: hexadecimal, as: UTF8.self) }

  /// Reads pairs of hexadecimal digits. Returns nil if there is anything else.
  package init?(hexadecimal text: ArraySlice<UInt8>) {
    let digits = text.compactMap { $0 < 128 ? Character(Unicode.Scalar($0)).hexDigitValue : nil }
    guard digits.count == text.count, digits.count % 2 == 0 else { return nil }
    self = stride(from: 0, to: digits.count, by: 2).map { UInt8(16 * digits[$0] + digits[$0 + 1]) }
  }

  package init?(hexadecimal text: Substring) { self.init(hexadecimal: ArraySlice(text.utf8)) }
}
