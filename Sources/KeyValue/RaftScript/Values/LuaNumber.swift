import RaftCore
import RaftSystem

/// Conversions between numbers and text that are the same on every machine.
package enum LuaNumber {
  /// Returns the number in the form that `tostring` writes, with at most 14 digits.
  package static func text(_ number: Double) -> Bytes { text(number, digits: 14) }

  /// Returns the number with at most this many significant digits. Infinity and NaN have the form that C
  /// writes.
  package static func text(_ number: Double, digits: Int) -> Bytes {
    if isShortInteger(number) { return decimal(Int(number)) }
    var text = ByteBuffer(capacity: 32)
    write(number, digits: digits, into: &text)
    return text.take()
  }

  /// Appends the same text.
  static func write(_ number: Double, digits: Int = 14, into text: inout ByteBuffer) {
    if isShortInteger(number) { return text.append(upTo: 20) { write(Int(number), into: &$0) } }
    if number.isNaN { return text.append(word: "-nan") }
    LuaNumberFormat(precision: digits).write(number, as: UInt8(ascii: "g"), into: &text)
  }

  /// Nearly all numbers are integers small enough to be written without an exponent.
  @inline(__always) private static func isShortInteger(_ number: Double) -> Bool {
    abs(number) < 1e14 && Double(Int(number)).bitPattern == number.bitPattern
  }

  @inline(__always) private static func write(_ number: Int, into text: inout ByteArrayBuilder) {
    if number < 0 { text.append(UInt8(ascii: "-")) }
    text.append(decimal: UInt64(number.magnitude))
  }

  /// Returns all digits of an integer.
  package static func decimal(_ number: Int) -> Bytes { Bytes(upTo: 20) { write(number, into: &$0) } }

  /// Returns the number, or always the same NaN for any NaN. Counter-example to keeping NaNs as they are: 0/0
  /// is negative on x86, and positive on ARM.
  static func canonical(_ number: Double) -> Double { number.isNaN ? -Double.nan : number }

  /// Returns the cost of writing the number as text.
  package static func units(_ number: Double) -> Int {
    abs(number) < 1e14 && Double(Int(number)) == number ? 64 : 2_048 + extraUnits(number)
  }

  /// Returns the additional cost of writing a huge or tiny number, for which C computes hundreds of digits.
  package static func extraUnits(_ number: Double) -> Int {
    guard number.isFinite, number != 0 else { return 0 }
    return number.exponent.magnitude > 100 ? 8_192 : 0
  }

  /// Parses a number, which may be surrounded by white space. Returns nil if the text is not a number.
  package static func parse(_ text: Bytes) -> Double? { text.withText { parse(text: $0) } }

  static func parse(text: LuaText) -> Double? {
    let isSpace = { (byte: UInt8) in byte == 0x20 || (0x09...0x0D).contains(byte) }
    guard let start = text.firstIndex(where: { !isSpace($0) }),
      let end = text.lastIndex(where: { !isSpace($0) })
    else { return nil }
    let isNegative = text[start] == UInt8(ascii: "-")
    let digits = text.part((isNegative || text[start] == UInt8(ascii: "+") ? start + 1 : start)..<end + 1)
    guard let first = digits.first, first != UInt8(ascii: "+"), first != UInt8(ascii: "-") else { return nil }
    var number: Double
    if digits.count > 2, first == UInt8(ascii: "0"), digits[1] | 0x20 == UInt8(ascii: "x") {
      number = 0
      for digit in digits.dropFirst(2) {
        guard let value = hexadecimal(digit) else { return nil }
        number = number * 16 + Double(value)
      }
    } else if let short = shortDecimal(digits) {
      number = short
    } else {
      // Decoding invalid UTF-8 is slow.
      guard digits.allSatisfy({ $0 < 0x80 }), let parsed = Double(String(decoding: digits, as: UTF8.self))
      else { return nil }
      number = parsed
    }
    return isNegative ? -number : number
  }

  /// Parses up to 15 digits, with or without a point. They and their power of ten are exact, so one division rounds correctly.
  private static func shortDecimal(_ text: LuaText) -> Double? {
    guard text.count <= 15 else { return nil }
    var (digits, divisor, hasPoint) = (0, 1, false)
    for byte in text {
      if byte &- 0x30 < 10 {
        (digits, divisor) = (10 &* digits &+ Int(byte &- 0x30), hasPoint ? 10 &* divisor : 1)
      } else {
        guard byte == UInt8(ascii: "."), !hasPoint, text.count > 1 else { return nil }
        hasPoint = true
      }
    }
    return Double(digits) / Double(divisor)
  }

  /// Returns the value of a hexadecimal digit, or nil if it is not one.
  static func hexadecimal(_ digit: UInt8) -> UInt8? {
    switch digit {
    case 0x30...0x39: digit - 0x30
    case 0x41...0x46: digit - 0x41 + 10
    case 0x61...0x66: digit - 0x61 + 10
    default: nil
    }
  }

  /// Rounds a number toward zero. If the result is out of range, returns the nearest integer in range.
  package static func integer(_ number: Double) -> Int64 {
    if number.isNaN { return 0 }
    if number >= 0x1p63 { return .max }
    return number < -0x1p63 ? .min : Int64(number)
  }

  /// Returns the bits of a number as an unsigned integer. A negative one wraps around.
  static func bits(_ number: Double, _ run: LuaRun) -> UInt64 {
    guard !run.isFirstEdition, (0x1p63..<0x1p64).contains(number) else {
      return UInt64(bitPattern: integer(number))
    }
    return UInt64(number)
  }

  /// Returns the same integer as an `Int`, for an index or a length.
  static func int(_ number: Double) -> Int { Int(integer(number)) }
}
