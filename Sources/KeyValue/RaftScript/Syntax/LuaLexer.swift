import RaftCore

enum LuaToken: Equatable {
  case name(Bytes)
  case string(Bytes)
  case number(Double)
  /// A keyword, operator or bracket.
  case symbol(String)
  case end
}

/// An error in the syntax of a script.
package struct LuaSyntaxError: Error, Hashable, Sendable {
  /// The location and the reason, in Lua's wording.
  package let text: String
}

/// Splits the text of a script into tokens.
struct LuaLexer {
  static let chunkName = "user_script"
  private static let keywords: Set<String> = [
    "and", "break", "do", "else", "elseif", "end", "false", "for", "function", "if", "in", "local", "nil",
    "not", "or",
    "repeat", "return", "then", "true", "until", "while",
  ]
  private static let operators: [[String]] = [
    ["..."], ["==", "~=", "<=", ">=", ".."],
    ["+", "-", "*", "/", "%", "^", "#", "<", ">", "=", "(", ")", "{", "}", "[", "]", ";", ":", ",", "."],
  ]

  private let text: Bytes
  private var place = 0
  private(set) var line = 1

  init(_ text: Bytes) { self.text = text }

  private func byte(_ offset: Int = 0) -> UInt8? {
    place + offset < text.count ? text[place + offset] : nil
  }

  func failure(_ reason: String) -> LuaSyntaxError {
    LuaSyntaxError(text: "\(Self.chunkName):\(line): \(reason)")
  }

  /// Returns the next token.
  mutating func next() throws(LuaSyntaxError) -> LuaToken {
    try skipSpace()
    guard let first = byte() else { return .end }
    if Self.isLetter(first) { return try word() }
    if Self.isDigit(first) || first == UInt8(ascii: ".") && byte(1).map(Self.isDigit) == true {
      return try number()
    }
    if first == UInt8(ascii: "\"") || first == UInt8(ascii: "'") { return .string(try quoted(first)) }
    if first == UInt8(ascii: "["), let level = longBracket() { return .string(try long(level)) }
    for candidates in Self.operators {
      let length = candidates[0].utf8.count
      for candidate in candidates where text[place...].prefix(length).elementsEqual(candidate.utf8) {
        place += length
        return .symbol(candidate)
      }
    }
    let shown = first >= 0x20 && first < 0x7F ? String(UnicodeScalar(first)) : "char(\(first))"
    throw failure("unexpected symbol near '\(shown)'")
  }

  private static func isDigit(_ byte: UInt8) -> Bool { (0x30...0x39).contains(byte) }
  private static func isLetter(_ byte: UInt8) -> Bool {
    (0x41...0x5A).contains(byte) || (0x61...0x7A).contains(byte) || byte == UInt8(ascii: "_")
  }

  private mutating func skipSpace() throws(LuaSyntaxError) {
    while let next = byte() {
      if next == 0x0A { line += 1 }
      if next == 0x20 || (0x09...0x0D).contains(next) {
        place += 1
      } else if next == UInt8(ascii: "-"), byte(1) == UInt8(ascii: "-") {
        place += 2
        if byte() == UInt8(ascii: "["), let level = longBracket() {
          _ = try long(level)
        } else {
          while let next = byte(), next != 0x0A { place += 1 }
        }
      } else {
        return
      }
    }
  }

  private mutating func word() throws(LuaSyntaxError) -> LuaToken {
    let start = place
    while let next = byte(), Self.isLetter(next) || Self.isDigit(next) { place += 1 }
    let word = Bytes(text[start..<place])
    // The limit exists because messages repeat names.
    guard word.count <= 256 else { throw failure("a name has at most 256 letters") }
    guard word.count <= 8 else { return .name(word) }
    let keyword = String(decoding: word, as: UTF8.self)
    return Self.keywords.contains(keyword) ? .symbol(keyword) : .name(word)
  }

  private mutating func number() throws(LuaSyntaxError) -> LuaToken {
    let start = place
    while let next = byte(), Self.isDigit(next) || Self.isLetter(next) || next == UInt8(ascii: ".") {
      place += 1
      let isExponent =
        next | 0x20 == UInt8(ascii: "e")
        && text[start...].prefix(2).last.map { $0 | 0x20 } != UInt8(ascii: "x")
      if isExponent, let sign = byte(), sign == UInt8(ascii: "+") || sign == UInt8(ascii: "-") { place += 1 }
    }
    let digits = Bytes(text[start..<place])
    guard let number = LuaNumber.parse(digits) else {
      throw failure("malformed number near '\(String(decoding: digits, as: UTF8.self))'")
    }
    return .number(number)
  }

  private mutating func quoted(_ quote: UInt8) throws(LuaSyntaxError) -> Bytes {
    place += 1
    var bytes: Bytes = []
    while let next = byte() {
      place += 1
      if next == quote { return bytes }
      if next == 0x0A { break }
      bytes += next == UInt8(ascii: "\\") ? try escape() : [next]
    }
    throw failure("unfinished string near '\(String(decoding: bytes.prefix(40), as: UTF8.self))'")
  }

  private mutating func escape() throws(LuaSyntaxError) -> Bytes {
    guard let next = byte() else { return [] }
    place += 1
    switch next {
    case UInt8(ascii: "a"): return [7]
    case UInt8(ascii: "b"): return [8]
    case UInt8(ascii: "f"): return [12]
    case UInt8(ascii: "n"): return [10]
    case UInt8(ascii: "r"): return [13]
    case UInt8(ascii: "t"): return [9]
    case UInt8(ascii: "v"): return [11]
    case 0x0A:
      line += 1
      return [next]
    case _ where Self.isDigit(next):
      var value = Int(next) - 0x30
      for _ in 0..<2 {
        guard let digit = byte(), Self.isDigit(digit) else { break }
        value = value * 10 + Int(digit) - 0x30
        place += 1
      }
      guard let byte = UInt8(exactly: value) else {
        throw failure("escape sequence too large near '\\\(value)'")
      }
      return [byte]
    default: return [next]
    }
  }

  /// Returns the level of the long bracket that begins here, or nil if there is none.
  private func longBracket() -> Int? {
    var level = 0
    while byte(1 + level) == UInt8(ascii: "=") { level += 1 }
    return byte(1 + level) == UInt8(ascii: "[") ? level : nil
  }

  private mutating func long(_ level: Int) throws(LuaSyntaxError) -> Bytes {
    place += level + 2
    if byte() == 0x0D { place += 1 }
    if byte() == 0x0A {
      place += 1
      line += 1
    }
    let start = place
    while let next = byte() {
      if next == 0x0A { line += 1 }
      if next == UInt8(ascii: "]"), byte(level + 1) == UInt8(ascii: "]"),
        text[(place + 1)..<(place + 1 + level)].allSatisfy({ $0 == UInt8(ascii: "=") })
      {
        defer { place += level + 2 }
        return Bytes(text[start..<place])
      }
      place += 1
    }
    throw failure("unfinished long string near '<eof>'")
  }
}
