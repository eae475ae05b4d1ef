import RaftCore
import RaftScript

/// Conversions between scores and the text in commands.
enum ScoreText {
  /// The maximum length of the text of a score.
  private static let longest = 1_024

  /// Parses a score, or returns nil if the text is invalid.
  static func parse(_ text: ArraySlice<UInt8>) -> Double? {
    if let score = text.lend(smallInteger) { return score }
    if text.count == 4, text.lend({ $0.part(from: 1).spells("INF") }) {
      if text.first == UInt8(ascii: "-") { return -.infinity }
      if text.first == UInt8(ascii: "+") { return .infinity }
    }
    guard text.count <= longest, let first = text.first, first > 0x20, let last = text.last, last > 0x20,
      let score = LuaNumber.parse(Bytes(text)), !score.isNaN
    else { return nil }
    // Only a word stands for infinity. A number that is too large is an error.
    let hasWord = text.contains { $0 | 0x20 == UInt8(ascii: "i") }
    return score.isInfinite == hasWord ? score : nil
  }

  /// Reads up to 15 digits, which convert exactly. Most scores have this form.
  @inline(__always)
  static func smallInteger(_ text: BorrowedBytes) -> Double? {
    guard (1...15).contains(text.count) else { return nil }
    var number = 0
    for byte in text.elements {
      guard byte &- 0x30 < 10 else { return nil }
      number = 10 &* number &+ Int(byte &- 0x30)
    }
    return Double(number)
  }

  /// Whether a valid number has only zeros before its exponent.
  static func isExactlyZero(_ text: ArraySlice<UInt8>) -> Bool {
    let exponent = UInt8(ascii: text.contains { $0 | 0x20 == UInt8(ascii: "x") } ? "p" : "e")
    return text.prefix { $0 | 0x20 != exponent }.allSatisfy { $0 == 0x30 || "+-.xX".utf8.contains($0) }
  }

  /// Returns a score as a JSON number, with the fewest digits that identify it.
  static func shortest(_ score: Double) -> Bytes {
    // Swift writes the fewest digits, so the slow search needn't try any fewer.
    let mantissa: Bytes = Bytes(score.description.utf8.prefix { $0 != UInt8(ascii: "e") })
    let figures: Bytes = mantissa.filter { $0 >= 0x30 }
    let first: Int = figures.firstIndex { $0 != 0x30 } ?? 0
    let last: Int = figures.lastIndex { $0 != 0x30 } ?? 0
    let fewest: Int = min(last - first + 1, 17)
    let digits = (fewest...17).first {
      Double(String(decoding: LuaNumber.text(score, digits: $0), as: UTF8.self)) == score
    }
    return LuaNumber.text(score, digits: digits ?? 17)
  }

  static func reply(_ score: Double, by rules: Rules) -> Reply {
    .double(String(decoding: bytes(score, by: rules), as: UTF8.self))
  }

  /// The maximum size of a score's text: a sign, 17 digits and 7 zeros.
  static var bytesMax: Int { 25 }

  /// Returns a score as Redis writes it.
  static func bytes(_ score: Double, by rules: Rules) -> Bytes {
    guard rules.followsRedis74 else { return long(score) }
    if abs(score) <= 0x1p62, Double(Int(score)).bitPattern == score.bitPattern {
      return LuaNumber.decimal(Int(score))
    }
    guard score.isFinite, score != 0 else { return long(score) }
    let text = ShortestDoubleDigits(score).text
    return score < 0 ? [UInt8(ascii: "-")] + text : text
  }

  /// Returns a score with up to 17 digits, as in `1.1000000000000001`.
  static func long(_ score: Double) -> Bytes { LuaNumber.text(score, digits: 17) }
}

extension WorkMeter {
  /// Charges for a score that is unusually slow to write as text.
  package mutating func charge(score: Double) throws(CommandError) { try charge(LuaNumber.extraUnits(score)) }
}
