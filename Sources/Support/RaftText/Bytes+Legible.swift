import RaftCore

extension Bytes {
  /// Returns a text for people. Invalid UTF-8, and characters that are invisible or reorder their neighbors, become
  /// `\xNN`. Backslashes are doubled, so that different names have different texts.
  ///
  /// - Parameters:
  ///   - limit: The number of bytes after which the text ends with an ellipsis.
  ///   - isProse: Whether line feeds, tabs and backslashes stay as they are.
  package func legible(upTo limit: Int, isProse: Bool = false) -> String {
    var (text, position) = (Bytes(), 0)
    while position < Swift.min(count, limit) {
      let byte = self[position]
      var length = 1
      if byte == UInt8(ascii: "\\"), !isProse {
        text += [byte, byte]
      } else if (0x20..<0x7F).contains(byte) || isProse && (byte == 0x0A || byte == 0x09) {
        text.append(byte)
      } else if let character = visibleCharacter(at: position) {
        text += character
        length = character.count
      } else {
        text += "\\x".utf8
        text += [byte].hexadecimal
      }
      position += length
    }
    return String(decoding: text, as: UTF8.self) + (position < count ? "…" : "")
  }

  /// The bytes as a name in a sentence.
  package var quotedName: String { quoted(upTo: 64) }

  /// Returns the bytes in quotes. They can't close those, and so can't forge the text around them.
  package func quoted(upTo limit: Int) -> String {
    let parts = legible(upTo: limit).unicodeScalars.map { $0 == "\"" ? "\\x22" : String($0) }
    return "\"\(parts.joined())\""
  }

  /// The bytes as one word of a table. They are in quotes if a reader could take them for anything else.
  package var legibleWord: String {
    guard let text = String(validating: self, as: UTF8.self), !text.isEmpty,
      text.unicodeScalars.allSatisfy({
        (0x21..<0x7F).contains($0.value) ? $0 != "\"" : $0.properties.isAlphabetic
      })
    else { return quoted(upTo: 200) }
    return text
  }

  private func visibleCharacter(at position: Int) -> ArraySlice<UInt8>? {
    let bytes = self[position...].prefix((~self[position]).leadingZeroBitCount)
    guard let scalar = String(validating: bytes, as: UTF8.self)?.unicodeScalars.first else { return nil }
    switch scalar.properties.generalCategory {
    case .control, .format, .lineSeparator, .paragraphSeparator, .spaceSeparator: return nil
    default: return bytes
    }
  }
}

extension Unicode.Scalar {
  /// Whether the character can command a terminal, start a line, or change the direction of the text after it.
  package var controlsDisplay: Bool {
    switch properties.generalCategory {
    case .control, .lineSeparator, .paragraphSeparator: true
    default: properties.isBidiControl
    }
  }
}

extension String {
  /// Returns the text with an escape for each character that controls the display.
  package func escapingControls(_ escape: (Unicode.Scalar) -> String) -> String {
    unicodeScalars.reduce(into: "") { $0 += $1.controlsDisplay ? escape($1) : String($1) }
  }
}
