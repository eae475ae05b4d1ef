#if canImport(FoundationEssentials)
internal import FoundationEssentials
#else
internal import Foundation
#endif

/// Text as editors and shells save it.
package enum TextFile {
  /// Returns the text of a file; nil if it can't be read, isn't text, or has more than `limit` bytes.
  ///
  /// A byte order mark tells the encoding, which is otherwise UTF-8. Pipes are always in UTF-8.
  package static func text(at path: String, upTo limit: Int) -> String? {
    guard let size = size(ofRegularFile: path) else {
      return FileSystemCalls.contents(of: path, upTo: limit + 1).flatMap {
        $0.count > limit ? nil : text(of: $0)
      }
    }
    var encoding = String.Encoding.utf8
    return size > limit
      ? nil : (try? String(contentsOfFile: path, usedEncoding: &encoding)).flatMap(withoutZeros)
  }

  /// Returns the text of bytes in UTF-8; nil if they are something else.
  package static func text(of bytes: [UInt8]) -> String? {
    String(bytes: bytes, encoding: .utf8).flatMap(withoutZeros)
  }

  /// Returns nil for anything that Foundation can't read by its path, such as a pipe.
  package static func size(ofRegularFile path: String) -> Int? {
    var status = stat()
    return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG ? Int(status.st_size) : nil
  }

  /// UTF-16 without a mark is often valid UTF-8, but a password would then get a zero after each letter.
  private static func withoutZeros(_ text: String) -> String? { text.utf8.contains(0) ? nil : text }

  /// Returns the lines, without the line ends of any system. Blanks stay.
  package static func lines(of text: String) -> [Substring] {
    text.split(omittingEmptySubsequences: false) { $0 == "\n" || $0 == "\r\n" || $0 == "\r" }
  }

  /// Returns the text without the white space around it, which includes line ends and invisible characters.
  package static func trimmed(_ text: some StringProtocol) -> String {
    func isBlank(_ character: Character) -> Bool {
      character.isWhitespace || character == "\u{FEFF}" || character == "\u{200B}"
    }
    let end = text.lastIndex { !isBlank($0) }.map { text.index(after: $0) } ?? text.startIndex
    return String(text[..<end].drop(while: isBlank))
  }
}
