/// The fields that Foundation's `Decimal` encodes, and their conversion from and to digits.
struct DecimalParts: Codable {
  private var exponent: Int8
  /// The number of words of the mantissa that are in use.
  private var length: UInt8
  private var isNegative: Bool
  private var isCompact: Bool
  /// Eight words, the lowest first.
  private var mantissa: [UInt16]

  /// The value as a JSON number; nil for NaN.
  var text: String? {
    let number: UInt128 = mantissa.prefix(Int(length)).reversed().reduce(0) { $0 << 16 | UInt128($1) }
    guard number > 0 else { return isNegative && length == 0 ? nil : "0" }
    let (sign, digits, places) = (isNegative ? "-" : "", String(number), -Int(exponent))
    guard places > 0 else { return sign + digits + String(repeating: "0", count: -places) }
    let padded = String(repeating: "0", count: max(0, places + 1 - digits.count)) + digits
    return "\(sign)\(padded.dropLast(places)).\(padded.suffix(places))"
  }

  /// Parses a number, and drops the digits for which the mantissa has no room. Returns nil if it is out of range.
  init?(_ text: String) {
    let hasSign = text.hasPrefix("-")
    let parts = text.dropFirst(hasSign ? 1 : 0).split(maxSplits: 1, omittingEmptySubsequences: false) {
      $0 == "e" || $0 == "E"
    }
    let halves = parts[0].split(separator: ".", maxSplits: 1, omittingEmptySubsequences: false)
    guard halves.allSatisfy({ !$0.isEmpty }), let stated = Int32(parts.count == 2 ? parts[1] : "0") else {
      return nil
    }
    var power = Int(stated) - (halves.count == 2 ? halves[1].utf8.count : 0)
    var (number, isFull) = (UInt128(0), false)
    for byte in halves.flatMap({ Array($0.utf8) }) {
      let digit = UInt128(byte &- 0x30)
      guard digit < 10 else { return nil }
      if number > (UInt128.max - digit) / 10 { isFull = true }
      if isFull { power += 1 } else { number = number * 10 + digit }
    }
    if number == 0 { power = 0 }
    while number > 0, number % 10 == 0 { (number, power) = (number / 10, power + 1) }
    while power > 127, number <= UInt128.max / 10 { (number, power) = (number * 10, power - 1) }
    guard let exponent = Int8(exactly: power) else { return nil }
    self.exponent = exponent
    length = UInt8(8 - number.leadingZeroBitCount / 16)
    (isNegative, isCompact) = (hasSign && number > 0, number > 0)
    mantissa = stride(from: 0, to: 128, by: 16).map { UInt16(truncatingIfNeeded: number >> $0) }
  }
}
