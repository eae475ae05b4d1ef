/// A file of `~/.aws`. It has sections, each with lines of the form `name = value`.
///
/// Indented lines below a name without a value belong to that name. They are found as `s3.addressing_style`.
struct AWSProfileFile {
  private var sections: [String: [String: String]] = [:]

  init(_ text: String) {
    var section: String?
    var parent: (name: String, indent: Int)?
    for whole in text.split(whereSeparator: \.isNewline) {
      let line = whole.trimmed
      guard let first = line.first, first != "#", first != ";" else { continue }
      if first == "[", let end = line.firstIndex(of: "]") {
        let name = (line[..<end].dropFirst().shellWords ?? []).joined(separator: " ")
        (section, parent) = (name, nil)
        if sections[name] == nil { sections[name] = [:] }
      } else if let section, let sign = line.firstIndex(where: { $0 == "=" || $0 == ":" }) {
        var name = line[..<sign].trimmed.lowercased()
        let rest = line[line.index(after: sign)...]
        // A command may contain anything.
        let value = (name == "credential_process" ? rest : Self.unquoted(Self.withoutComment(rest).trimmed))
          .trimmed
        let indent = whole.prefix(while: \.isWhitespace).count
        if let parent, indent > parent.indent {
          name = "\(parent.name).\(name)"
        } else {
          parent = value.isEmpty ? (name, indent) : nil
        }
        if !value.isEmpty { sections[section]?[name] = String(value) }
      }
    }
  }

  /// Removes a comment after a value. It follows a blank, because a secret may contain both signs.
  private static func withoutComment(_ text: Substring) -> Substring {
    let start = text.firstIndex { !$0.isWhitespace } ?? text.endIndex
    let value = text[start...]
    let end = zip(value.indices, value.dropFirst()).first { value[$0].isWhitespace && "#;".contains($1) }
    return value[..<(end?.0 ?? value.endIndex)]
  }

  private static func unquoted(_ text: Substring) -> Substring {
    guard text.count >= 2, let quote = text.first, "\"'".contains(quote), text.last == quote else {
      return text
    }
    return text.dropFirst().dropLast()
  }

  /// The fields of a section, or nil if it does not exist.
  subscript(_ name: String) -> [String: String]? { sections[name] }
}

extension StringProtocol where SubSequence == Substring {
  /// The text without white space at its ends.
  var trimmed: Substring {
    let text = drop { $0.isWhitespace }
    return text.lastIndex { !$0.isWhitespace }.map { text[...$0] } ?? ""
  }

  /// The words as a shell splits them, without expanding anything; nil if a quote isn't closed.
  var shellWords: [String]? {
    var (words, word, quote, isEscaped): ([String], String?, Character?, Bool) = ([], nil, nil, false)
    for character in self {
      if isEscaped {
        let keepsSlash = quote != nil && character != "\"" && character != "\\"
        word = (word ?? "") + (keepsSlash ? "\\" : "") + String(character)
        isEscaped = false
      } else if character == "\\", quote != "'" {
        isEscaped = true
      } else if character == quote {
        quote = nil
      } else if quote == nil, character == "\"" || character == "'" {
        (quote, word) = (character, word ?? "")
      } else if quote == nil, character.isWhitespace {
        if let done = word.take() { words.append(done) }
      } else {
        word = (word ?? "") + String(character)
      }
    }
    return quote == nil ? words + (word.map { [$0] } ?? []) : nil
  }
}
