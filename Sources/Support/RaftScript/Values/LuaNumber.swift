import RaftCore
import RaftSystem

/// Conversions between numbers and text that are the same on every machine.
package enum LuaNumber {
  /// Returns the number in the form that `tostring` writes, with at most 14 digits.
  package static func text(_ number: Double) -> Bytes { text(number, digits: 14) }

  /// Returns the number with at most this many significant digits. Infinity and NaN have the form that C
  /// writes.
  package static func text(_ number: Double, digits: Int) -> Bytes {
    // Nearly all numbers are integers small enough to be written without an exponent.
    if number == number.rounded(.towardZero), abs(number) < 1e14, number != 0 || number.sign == .plus {
      return decimal(Int(number))
    }
    if number.isNaN { return Bytes("-nan".utf8) }
    return formatted("%.\(digits)g", number)
  }

  /// Returns all digits of an integer.
  package static func decimal(_ number: Int) -> Bytes {
    var (count, rest) = (number < 0 ? 2 : 1, number.magnitude)
    while rest >= 10 { (count, rest) = (count + 1, rest / 10) }
    return Bytes(unsafeUninitializedCapacity: count) { text, length in
      rest = number.magnitude
      for place in (0..<count).reversed() { (text[place], rest) = (0x30 + UInt8(rest % 10), rest / 10) }
      if number < 0 { text[0] = UInt8(ascii: "-") }
      length = count
    }
  }

  /// Returns the number, or always the same NaN for any NaN. Counter-example to keeping NaNs as they are: 0/0
  /// is negative on x86, and positive on ARM.
  static func canonical(_ number: Double) -> Double { number.isNaN ? -Double.nan : number }

  /// Returns the cost of writing the number as text.
  package static func units(_ number: Double) -> Int {
    number == number.rounded() && abs(number) < 1e14 ? 64 : 2_048 + extraUnits(number)
  }

  /// Returns the additional cost of writing a huge or tiny number, for which C computes hundreds of digits.
  package static func extraUnits(_ number: Double) -> Int {
    guard number.isFinite, number != 0 else { return 0 }
    return number.exponent.magnitude > 100 ? 8_192 : 0
  }

  /// Returns the text that C's `printf` writes for one argument.
  static func formatted(_ format: String, _ argument: any CVarArg) -> Bytes {
    var buffer = [CChar](repeating: 0, count: 512)
    let count = withVaList([argument]) { vsnprintf(&buffer, buffer.count, format, $0) }
    return buffer.prefix(max(0, min(Int(count), buffer.count - 1))).map { UInt8(bitPattern: $0) }
  }

  /// Parses a number, which may be surrounded by white space. Returns nil if the text is not a number.
  package static func parse(_ text: Bytes) -> Double? {
    let isSpace = { (byte: UInt8) in byte == 0x20 || (0x09...0x0D).contains(byte) }
    guard let start = text.firstIndex(where: { !isSpace($0) }),
      let end = text.lastIndex(where: { !isSpace($0) })
    else { return nil }
    var digits = text[start...end]
    let isNegative = digits.first == UInt8(ascii: "-")
    if isNegative || digits.first == UInt8(ascii: "+") { digits = digits.dropFirst() }
    guard let first = digits.first, first != UInt8(ascii: "+"), first != UInt8(ascii: "-") else { return nil }
    var number: Double
    if digits.count > 2, first == UInt8(ascii: "0"), digits[digits.startIndex + 1] | 0x20 == UInt8(ascii: "x")
    {
      number = 0
      for digit in digits.dropFirst(2) {
        guard let value = hexadecimal(digit) else { return nil }
        number = number * 16 + Double(value)
      }
    } else if digits.count <= 15, digits.allSatisfy({ $0 &- 0x30 < 10 }) {
      // Such an integer needs no rounding.
      number = Double(digits.reduce(0) { (sum: Int, digit: UInt8) in 10 * sum + Int(digit - 0x30) })
    } else {
      // Decoding invalid UTF-8 is slow.
      guard digits.allSatisfy({ $0 < 0x80 }), let parsed = Double(String(decoding: digits, as: UTF8.self))
      else { return nil }
      number = parsed
    }
    return isNegative ? -number : number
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
