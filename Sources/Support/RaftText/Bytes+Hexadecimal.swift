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
    let digits = text.compactMap(\.hexadecimalValue)
    guard digits.count == text.count, digits.count % 2 == 0 else { return nil }
    self = stride(from: 0, to: digits.count, by: 2).map { 16 * digits[$0] + digits[$0 + 1] }
  }

  package init?(hexadecimal text: Substring) { self.init(hexadecimal: ArraySlice(text.utf8)) }

  /// Decodes the `%XX` of a URL. A percent sign without two digits stands for itself.
  package init(percentEncoded text: some Sequence<UInt8>) {
    self = []
    var rest = ArraySlice(text)
    while let byte = rest.popFirst() {
      let escaped = byte == UInt8(ascii: "%") ? Bytes(hexadecimal: rest.prefix(2))?.first : nil
      if escaped != nil { rest = rest.dropFirst(2) }
      append(escaped ?? byte)
    }
  }
}

extension UInt8 {
  /// The value of a hexadecimal digit in either case; nil for any other byte.
  @inlinable package var hexadecimalValue: UInt8? {
    switch self {
    case UInt8(ascii: "0")...UInt8(ascii: "9"): self - UInt8(ascii: "0")
    case UInt8(ascii: "a")...UInt8(ascii: "f"): self - UInt8(ascii: "a") + 10
    case UInt8(ascii: "A")...UInt8(ascii: "F"): self - UInt8(ascii: "A") + 10
    default: nil
    }
  }
}

extension String {
  /// Writes a number that isn't negative, with leading zeros up to a number of digits.
  package init(_ number: some BinaryInteger, digits: Int, radix: Int = 10) {
    let text = String(number, radix: radix)
    self = String(repeating: "0", count: Swift.max(0, digits - text.utf8.count)) + text
  }
}
