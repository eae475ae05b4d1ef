import RaftCore

/// Writes compact JSON text in valid UTF-8 to a byte buffer. Strings have the canonical spelling of
/// ``JSONParser``.
@usableFromInline package struct JSONWriter: Sendable {
  /// The text written so far.
  @usableFromInline package var bytes: Bytes

  /// Creates an empty buffer with room for `capacity` bytes.
  @usableFromInline package init(capacity: Int = 0) {
    bytes = []
    bytes.reserveCapacity(capacity)
  }

  /// Appends text that is already JSON, or a part of it.
  @inlinable package mutating func write(raw text: some Collection<UInt8>) { bytes.append(contentsOf: text) }

  /// Appends fixed text that is already JSON, or a part of it.
  @inlinable package mutating func write(raw text: StaticString) {
    text.withUTF8Buffer { bytes.append(contentsOf: $0) }
  }

  @usableFromInline package mutating func write(_ string: String) {
    bytes.append(UInt8(ascii: "\""))
    for byte in string.utf8 { Self.append(asciiOrUTF8: byte, to: &bytes) }
    bytes.append(UInt8(ascii: "\""))
  }

  /// Appends a part of a string's content. Bytes that aren't UTF-8 stay as they are, and ``JSONSlice/bytes`` returns them.
  package mutating func write(escaping content: Bytes) {
    var start = 0
    while start < content.count {
      let end = content.endOfPlainRun(in: start..<content.count, isASCII: false)
      bytes.append(start..<end, of: content)
      if end < content.count { Self.append(asciiOrUTF8: content[end], to: &bytes) }
      start = end + 1
    }
  }

  @usableFromInline package mutating func write(_ number: UInt64) {
    bytes.append(contentsOf: "\(number)".utf8)
  }

  @usableFromInline package mutating func write(_ value: Bool) { write(raw: value ? "true" : "false") }

  /// Appends one byte of a string's UTF-8, escaped if JSON requires it.
  static func append(asciiOrUTF8 byte: UInt8, to text: inout Bytes) {
    switch byte {
    case UInt8(ascii: "\""), UInt8(ascii: "\\"): append(afterBackslash: byte, to: &text)
    case 0x08: append(afterBackslash: UInt8(ascii: "b"), to: &text)
    case 0x09: append(afterBackslash: UInt8(ascii: "t"), to: &text)
    case 0x0A: append(afterBackslash: UInt8(ascii: "n"), to: &text)
    case 0x0C: append(afterBackslash: UInt8(ascii: "f"), to: &text)
    case 0x0D: append(afterBackslash: UInt8(ascii: "r"), to: &text)
    case 0..<0x20: append(escaped: UInt16(byte), to: &text)
    default: text.append(byte)
    }
  }

  private static func append(afterBackslash byte: UInt8, to text: inout Bytes) {
    text.append(UInt8(ascii: "\\"))
    text.append(byte)
  }

  /// Appends the numeric escape of a code unit.
  static func append(escaped unit: UInt16, to text: inout Bytes) {
    append(afterBackslash: UInt8(ascii: "u"), to: &text)
    for shift in [12, 8, 4, 0] as [UInt16] {
      let digit = UInt8(truncatingIfNeeded: unit >> shift & 0xF)
      text.append(digit < 10 ? UInt8(ascii: "0") + digit : UInt8(ascii: "a") + digit - 10)
    }
  }
}
