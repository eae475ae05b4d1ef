import RaftCore
import RaftText

// The classes of characters and the encodings of RFC 9110 and RFC 3986.

extension UInt8 {
  private var isAlphanumeric: Bool { (self | 0x20) &- 0x61 < 26 || self &- 0x30 < 10 }

  /// Whether it may be part of a method or a field's name.
  var isTokenCharacter: Bool {
    isAlphanumeric || self == UInt8(ascii: "-")
      || self > 0x20 && self != 0x3A && "!#$%&'*+.^_`|~".utf8.contains(self)
  }

  var isHostCharacter: Bool {
    isAlphanumeric || self == 0x2E || self == 0x3A || "-[]_~%!$&'()*+,;=".utf8.contains(self)
  }

  /// Whether it is a control other than a tab.
  var isForbiddenInField: Bool { self < 0x20 && self != 0x09 || self == 0x7F }
}

extension ArraySlice<UInt8> {
  /// The bytes without leading and trailing spaces and tabs.
  package var trimmedBlanks: Self {
    var rest = drop { $0 == 0x20 || $0 == 0x09 }
    while rest.last == 0x20 || rest.last == 0x09 { rest = rest.dropLast() }
    return rest
  }

  /// The text with small letters for those of ASCII.
  var loweredText: String { String(decoding: map { $0 &- 0x41 < 26 ? $0 | 0x20 : $0 }, as: UTF8.self) }

  /// Returns the bytes that a part of a URL stands for; nil if a percent sign lacks its two digits.
  ///
  /// - Parameter isInQuery: Whether a plus sign is a space.
  package func percentDecoded(isInQuery: Bool) -> Bytes? {
    guard contains(where: { $0 == UInt8(ascii: "%") || $0 == UInt8(ascii: "+") }) else { return Bytes(self) }
    let decoded = Bytes(percentEncoded: lazy.map { isInQuery && $0 == UInt8(ascii: "+") ? 0x20 : $0 })
    return decoded.count == count - 2 * count(where: { $0 == UInt8(ascii: "%") }) ? decoded : nil
  }
}
