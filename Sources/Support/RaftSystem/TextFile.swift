/// Text as editors and shells save it: in UTF-8 or UTF-16, with or without a byte order mark, and with the
/// line ends of any system.
package enum TextFile {
  /// Returns the lines, without their ends and without byte order marks. Blanks stay.
  package static func lines(of bytes: [UInt8]) -> [Substring] {
    // Files that were joined have a mark in the middle.
    let scalars = decoded(bytes).unicodeScalars.filter { $0 != "\u{FEFF}" }
    return String(String.UnicodeScalarView(scalars)).split(omittingEmptySubsequences: false) {
      $0 == "\n" || $0 == "\r\n" || $0 == "\r"
    }
  }

  /// Returns the text without the white space around it, which includes line ends and invisible characters.
  package static func trimmed(_ text: some StringProtocol) -> String {
    func isBlank(_ character: Character) -> Bool {
      character.isWhitespace || character == "\u{FEFF}" || character == "\u{200B}"
    }
    let end = text.lastIndex { !isBlank($0) }.map { text.index(after: $0) } ?? text.startIndex
    return String(text[..<end].drop(while: isBlank))
  }

  private static func decoded(_ bytes: [UInt8]) -> String {
    guard bytes.count >= 2 else { return String(decoding: bytes, as: UTF8.self) }
    let isLittleEndian: Bool
    switch (bytes[0], bytes[1]) {
    case (0xFF, 0xFE), (1..., 0): isLittleEndian = true
    case (0xFE, 0xFF), (0, 1...): isLittleEndian = false
    default: return String(decoding: bytes, as: UTF8.self)
    }
    let units = stride(from: 0, to: bytes.count - 1, by: 2).map { position in
      let unit = UInt16(bytes[position]) << 8 | UInt16(bytes[position + 1])
      return isLittleEndian ? unit.byteSwapped : unit
    }
    return String(decoding: units, as: UTF16.self)
  }
}
