import RaftCore
import RaftText

/// Splits a line into words like a shell, at spaces and with support for quotes and escapes.
/// Log entries read the first line of a library with it, so its results must not change.
package enum InlineCommandParser {
  /// Returns nil if a quote isn't closed, or isn't followed by a space.
  package static func split(_ line: ArraySlice<UInt8>) -> [Bytes]? {
    var words: [Bytes] = []
    var rest = line
    while true {
      rest = rest.drop(while: isBlank)
      guard !rest.isEmpty else { return words }
      guard let word = takeWord(&rest) else { return nil }
      words.append(word)
    }
  }

  private static func isBlank(_ byte: UInt8) -> Bool {
    byte == 0x20 || (0x09...0x0D).contains(byte) || byte == 0
  }

  private static func takeWord(_ rest: inout ArraySlice<UInt8>) -> Bytes? {
    var word: Bytes = []
    while let byte = rest.first, !isBlank(byte) {
      rest.removeFirst()
      switch byte {
      case UInt8(ascii: "\""), UInt8(ascii: "'"):
        guard takeQuoted(by: byte, &rest, into: &word), rest.first.map(isBlank) ?? true else { return nil }
        return word
      default: word.append(byte)
      }
    }
    return word
  }

  private static func takeQuoted(by quote: UInt8, _ rest: inout ArraySlice<UInt8>, into word: inout Bytes)
    -> Bool
  {
    while let byte = rest.popFirst() {
      if byte == quote { return true }
      guard byte == UInt8(ascii: "\\"), let next = rest.first else {
        word.append(byte)
        continue
      }
      if quote == UInt8(ascii: "'") {
        if next == quote { rest.removeFirst() }
        word.append(next == quote ? quote : byte)
        continue
      }
      rest.removeFirst()
      word.append(escaped(next, &rest))
    }
    return false
  }

  private static func escaped(_ byte: UInt8, _ rest: inout ArraySlice<UInt8>) -> UInt8 {
    switch byte {
    case UInt8(ascii: "n"): return 0x0A
    case UInt8(ascii: "r"): return 0x0D
    case UInt8(ascii: "t"): return 0x09
    case UInt8(ascii: "b"): return 0x08
    case UInt8(ascii: "a"): return 0x07
    case UInt8(ascii: "x"):
      let digits = rest.prefix(2).compactMap(\.hexadecimalValue)
      guard digits.count == 2 else { return byte }
      rest.removeFirst(2)
      return digits[0] << 4 | digits[1]
    default: return byte
    }
  }
}
