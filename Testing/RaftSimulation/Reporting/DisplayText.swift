/// Prepares texts of a recording for display. The result is a single line of limited length. It has no
/// control sequences for terminals or pages, and none of the type names that Swift puts into descriptions.
enum DisplayText {
  /// The maximum length of a text. A client's value can have any size, so longer texts are truncated.
  static let charactersMax = 400

  /// Returns the text as one line that is safe to print anywhere.
  static func line(_ text: String) -> String {
    var line = ""
    for scalar in text.unicodeScalars {
      if isObeyed(scalar) {
        line += "\\u{\(String(scalar.value, radix: 16))}"
      } else {
        line.unicodeScalars.append(scalar)
      }
    }
    return clipped(line, to: charactersMax)
  }

  /// Truncates a text to at most `count` characters. The last character shows that the text was longer.
  static func clipped(_ text: String, to count: Int) -> String {
    guard count > 0, let end = text.index(text.startIndex, offsetBy: count, limitedBy: text.endIndex),
      end < text.endIndex
    else { return text }
    return text[..<text.index(before: end)] + "…"
  }

  /// Returns a name. If it doesn't fit, returns its last word, which distinguishes it from others.
  static func name(_ name: String, within count: Int) -> String {
    let name = line(name)
    guard name.count > count, let word = name.split(separator: " ").last else { return name }
    return clipped(String(word), to: count)
  }

  /// Whether a scalar controls the display or isn't allowed in XML. Examples are line breaks, escape
  /// sequences and changes of the text direction.
  private static func isObeyed(_ scalar: Unicode.Scalar) -> Bool {
    switch scalar.value {
    case 0..<0x20, 0x7F..<0xA0, 0x200E...0x200F, 0x2028...0x202E, 0x2066...0x2069, 0xFEFF, 0xFFFE...0xFFFF:
      true
    default: false
    }
  }

  /// Removes type names from a description, so that `heartbeat(RaftCore.Heartbeat(round: 1))` becomes
  /// `heartbeat(round: 1)`. Leaves everything in quotation marks unchanged.
  static func withoutTypeNames(_ text: String) -> String {
    var reader = TypeNameStripper(text.prefix(4 * charactersMax))
    return reader.read()
  }

  /// Returns the first word of a description, which is the kind of a message.
  static func kind(_ text: String) -> String {
    let words = text.prefix(charactersMax).prefix { $0 != "(" }
    return words.isEmpty ? text : String(words)
  }
}

/// Removes type names from a description.
private struct TypeNameStripper {
  private let text: [Character]
  private var position = 0
  private var result: [Character] = []
  /// Whether each open parenthesis was left out.
  private var omitted: [Bool] = []

  init(_ text: Substring) { self.text = Array(text) }

  mutating func read() -> String {
    while position < text.count {
      switch text[position] {
      case "\"": copyQuotation()
      case let character where character.isLetter || character == "_": readWord()
      case "(":
        omitted.append(false)
        copy()
      case ")":
        if omitted.popLast() == true { position += 1 } else { copy() }
      default: copy()
      }
    }
    return String(result)
  }

  private mutating func copy() {
    result.append(text[position])
    position += 1
  }

  private mutating func copyQuotation() {
    copy()
    while position < text.count {
      let isEnd = text[position] == "\""
      if text[position] == "\\", position + 1 < text.count { copy() }
      copy()
      if isEnd { return }
    }
  }

  private mutating func readWord() {
    var end = position
    while end < text.count, text[end].isLetter || text[end].isNumber || text[end] == "_" { end += 1 }
    let word = text[position..<end]
    let next = end < text.count ? text[end] : " "
    if next == ".", word.first?.isUppercase == true, end + 1 < text.count, text[end + 1].isLetter {
      // The word is a module, or a type that contains another one.
      position = end + 1
    } else if next == "(", repeatsOpenWord(word) {
      omitted.append(true)
      position = end + 1
    } else {
      result += word
      position = end
    }
  }

  /// Whether a word repeats the one before the parenthesis opened last.
  private func repeatsOpenWord(_ word: ArraySlice<Character>) -> Bool {
    guard result.last == "(", result.count > word.count else { return false }
    let before = result.dropLast().suffix(word.count)
    return String(before).lowercased() == String(word).lowercased()
  }
}
