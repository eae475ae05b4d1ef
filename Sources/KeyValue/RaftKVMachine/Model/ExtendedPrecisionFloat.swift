import RaftCore
import RaftText

/// A binary floating-point number with 64 bits of precision. Some processors support this format and others
/// don't, so the arithmetic here uses integers and gives the same result on all of them.
///
/// Numbers near 0 have no lower limit, because the output has only 17 decimal places. Large numbers become
/// infinite at the same limit as in the 80-bit format.
struct ExtendedPrecisionFloat: Hashable, Sendable {
  private var isNegative = false
  /// The significand. Its highest bit is set unless the number is 0.
  private var significand: UInt64 = 0
  /// The exponent. The number is the significand times two to this power.
  private var exponent = 0
  private(set) var isInfinite = false

  /// The approximate cost of reading and writing the number, in units of ``WorkMeter``. Large numbers are
  /// written with all of their digits.
  var work: Int {
    let words = max(exponent, 0) / 32
    return 2_000 + 4 * words * words
  }

  /// Returns the cost of parsing a rejected text. Only a full conversion shows that `9e4932` is too large.
  static func work(ofRejected text: ArraySlice<UInt8>) -> Int {
    let written = ParsedDecimalDigits(text.drop { $0 == 0x2B || $0 == 0x2D }, isHexadecimal: false)
    return written?.point == largestPoint
      ? ExtendedPrecisionFloat(significand: 1, exponent: largestExponent).work : 0
  }

  private init() {}

  /// Creates the exact value of a finite number.
  init(_ value: Double) {
    guard value != 0 else {
      self.init()
      return
    }
    let digits = BigUnsignedInteger(UInt64(value.significand * 0x1p52))
    self.init(isNegative: value < 0, digits, exponent: Int(value.exponent) - 52, isInexact: false)
  }

  static let zero = ExtendedPrecisionFloat()
  static var largest: Self { ExtendedPrecisionFloat(significand: .max, exponent: largestExponent) }

  var negated: Self {
    var number = self
    number.isNegative.toggle()
    return number
  }

  func isBelow(_ other: Self) -> Bool {
    if isInfinite, other.isInfinite { return isNegative && !other.isNegative }
    let difference = self + other.negated
    return difference.isNegative && (difference.isInfinite || difference.significand != 0)
  }

  private static let largestExponent = 16383 - 63
  /// The number of digits before the point in the largest number.
  private static let largestPoint = 4_933

  /// Rounds a number of any precision to the nearest value, with ties to even.
  ///
  /// - Parameter isInexact: Whether the exact number is greater by less than the lowest bit.
  private init(isNegative: Bool, _ magnitude: BigUnsignedInteger, exponent: Int, isInexact: Bool) {
    self.isNegative = isNegative
    guard !magnitude.isZero else { return }
    let (bits, shift) = magnitude.highest
    significand = bits << UInt64(bits.leadingZeroBitCount)
    self.exponent = exponent + shift - bits.leadingZeroBitCount
    if shift > 0, magnitude.bit(shift - 1),
      isInexact || bits & 1 == 1 || magnitude.hasBits(below: shift - 1)
    {
      roundUp()
    }
    if self.exponent > Self.largestExponent { isInfinite = true }
  }

  private mutating func roundUp() {
    if significand == .max {
      significand = 1 << 63
      exponent += 1
    } else {
      significand += 1
    }
  }

  static func + (left: ExtendedPrecisionFloat, right: ExtendedPrecisionFloat) -> ExtendedPrecisionFloat {
    if left.isInfinite { return left }
    if right.isInfinite { return right }
    if left.significand == 0 { return right }
    if right.significand == 0 { return left }
    let (high, low) = left.exponent >= right.exponent ? (left, right) : (right, left)
    // Bits this far below the lowest one only make the sum inexact.
    let distance = min(high.exponent - low.exponent, 130)
    var sum = BigUnsignedInteger(high.significand)
    sum.shiftLeft(distance)
    var addend = BigUnsignedInteger(low.significand)
    let exponent = high.exponent - distance
    if high.exponent - low.exponent > distance { addend = BigUnsignedInteger(1) }
    if high.isNegative == low.isNegative {
      sum.add(addend)
      return ExtendedPrecisionFloat(isNegative: high.isNegative, sum, exponent: exponent, isInexact: false)
    }
    if sum < addend {
      addend.subtract(sum)
      return ExtendedPrecisionFloat(isNegative: low.isNegative, addend, exponent: exponent, isInexact: false)
    }
    sum.subtract(addend)
    // The difference of equal numbers is positive zero.
    return ExtendedPrecisionFloat(
      isNegative: high.isNegative && !sum.isZero, sum, exponent: exponent, isInexact: false)
  }
}

// MARK: - Writing

extension ExtendedPrecisionFloat {
  /// The number with at most 17 decimal places and no trailing zeros. The number must not be infinite.
  var text: String {
    var digits: String
    if exponent >= 0 {
      var whole = BigUnsignedInteger(significand)
      whole.shiftLeft(exponent)
      digits = whole.decimal
    } else {
      digits = fractionText
    }
    return isNegative && digits != "0" ? "-" + digits : digits
  }

  private var fractionText: String {
    let digitsAfterPoint = 17
    let scale: UInt128 = 100_000_000_000_000_000
    // The product fits, because the factors have 64 and 57 bits.
    let scaled = UInt128(significand) * scale
    let shift = -exponent
    var rounded = shift < 128 ? scaled >> UInt128(shift) : 0
    if shift <= 128 {
      let rest = shift < 128 ? scaled & ((1 << UInt128(shift)) - 1) : scaled
      let half = UInt128(1) << UInt128(shift - 1)
      if rest > half || (rest == half && rounded & 1 == 1) { rounded += 1 }
    }
    let fraction = String(rounded % scale)
    var padded = String(repeating: "0", count: digitsAfterPoint - fraction.count) + fraction
    while padded.hasSuffix("0") { padded.removeLast() }
    let whole = String(rounded / scale)
    return padded.isEmpty ? whole : whole + "." + padded
  }
}

// MARK: - Reading

extension ExtendedPrecisionFloat {
  /// Parses decimal digits, or hexadecimal ones after `0x`, with a point and an exponent, or infinity as a
  /// word. Returns nil if the text is invalid, or if the number is too large, or so small that it would be 0
  /// in the 80-bit format.
  init?(_ text: Bytes) {
    guard !text.isEmpty, text.count < 5120 else { return nil }
    var rest = text[...]
    let isNegative = rest.first == 0x2D
    if isNegative || rest.first == 0x2B { rest.removeFirst() }
    let word = String(decoding: rest.prefix(9), as: UTF8.self).lowercased()
    if word == "inf" || word == "infinity" {
      isInfinite = true
    } else {
      let isHexadecimal = word.hasPrefix("0x")
      if isHexadecimal { rest.removeFirst(2) }
      guard let digits = ParsedDecimalDigits(rest, isHexadecimal: isHexadecimal),
        let number = isHexadecimal ? Self.binary(digits) : Self.decimal(digits)
      else { return nil }
      self = number
    }
    self.isNegative = isNegative
  }

  /// Converts hexadecimal digits, or returns nil if the number is out of range.
  private static func binary(_ written: ParsedDecimalDigits) -> ExtendedPrecisionFloat? {
    // The first 20 digits have at least 77 bits. The rest can only show that the number is greater.
    let digits = written.digits.prefix(20)
    guard !digits.isEmpty else { return zero }
    var magnitude = BigUnsignedInteger()
    for digit in digits { magnitude.multiply(by: 16, adding: UInt32(digit)) }
    let number = ExtendedPrecisionFloat(
      isNegative: false, magnitude, exponent: (written.point - digits.count) * 4 + written.binaryExponent,
      isInexact: written.hasDigits(from: digits.count))
    let isTooSmall =
      number.exponent < smallestExponent
      || number.exponent == smallestExponent && number.significand == 1 << 63
    return number.isInfinite || isTooSmall ? nil : number
  }

  /// The limits of small numbers. Any number up to 2 to the power of -16,446 would be rounded to 0. These are
  /// its exponent and its first digits, which start at decimal place 4,951.
  private static let smallestExponent = -16_446 - 63
  private static let smallestDigits: Bytes = [1, 8, 2, 2, 5, 9, 9, 7, 6, 5, 9, 4, 1, 2, 3, 7, 3, 0, 1, 2]
  private static let smallestPoint = -4_950

  /// Whether a valid text stands for a number other than 0 whose magnitude is below 2 to the power of -16,445,
  /// the smallest one in the 80-bit format.
  static func isBelowSmallest(_ text: Bytes) -> Bool {
    let rest = text.drop { $0 == 0x2B || $0 == 0x2D }
    let isHexadecimal = rest.starts(with: "0x".utf8) || rest.starts(with: "0X".utf8)
    guard
      let written = ParsedDecimalDigits(rest.dropFirst(isHexadecimal ? 2 : 0), isHexadecimal: isHexadecimal),
      let first = written.digits.first
    else { return false }
    guard !isHexadecimal else {
      let width = 8 - first.leadingZeroBitCount
      return width + 4 * (written.point - 1) + written.binaryExponent <= -16_445
    }
    guard written.point == smallestPoint else { return false }
    var (scaled, one) = (BigUnsignedInteger(decimalDigits: written.digits[...]), BigUnsignedInteger(1))
    scaled.shiftLeft(16_445)
    one.multiply(byPowerOfTen: written.digits.count - smallestPoint)
    return scaled < one
  }

  /// Converts decimal digits, or returns nil if the number is out of range. The cost has a limit that doesn't
  /// depend on the exponent.
  private static func decimal(_ written: ParsedDecimalDigits) -> ExtendedPrecisionFloat? {
    let (digits, point) = (written.digits, written.point)
    guard !digits.isEmpty else { return zero }
    guard point <= largestPoint, point >= smallestPoint,
      point > smallestPoint || smallestDigits.lexicographicallyPrecedes(digits.prefix(smallestDigits.count))
    else { return nil }
    // With 17 decimal places, no sum shows a difference between two numbers below 1e-40.
    guard point > -40 else { return ExtendedPrecisionFloat(significand: 1 << 63, exponent: -263) }
    // The midpoint between two neighboring values determines the rounding. From 1e20 on, it is always an
    // integer, and from 1e-41 on, it has at most 201 decimal places. Digits after these can only show that
    // the number is greater.
    let kept = min(digits.count, point + (point > 20 ? 0 : 210))
    var isInexact = written.hasDigits(from: kept)
    var magnitude = BigUnsignedInteger(decimalDigits: digits[..<kept])
    var exponent = 0
    if kept <= point {
      magnitude.multiply(byPowerOfTen: point - kept)
    } else {
      // Shift left so that at least 66 bits remain, which are 64 bits of precision, the next one, and one for
      // rounding.
      exponent = -768
      magnitude.shiftLeft(-exponent)
      if magnitude.divide(byPowerOfTen: kept - point) { isInexact = true }
    }
    let number = ExtendedPrecisionFloat(
      isNegative: false, magnitude, exponent: exponent, isInexact: isInexact)
    return number.isInfinite ? nil : number
  }

  private init(significand: UInt64, exponent: Int) {
    (self.significand, self.exponent) = (significand, exponent)
  }
}

/// The digits of a written number, and the position of its point.
private struct ParsedDecimalDigits {
  /// The values of the digits, starting with the first one that isn't 0.
  private(set) var digits: Bytes = []
  /// The number of ``digits`` before the point. A negative value is the number of zeros between the point and
  /// the digits.
  private(set) var point = 0
  /// The exponent after hexadecimal digits, which is a power of two.
  private(set) var binaryExponent = 0

  init?(_ text: ArraySlice<UInt8>, isHexadecimal: Bool) {
    var rest = text
    var (hasPoint, hasDigits) = (false, false)
    while let byte = rest.first {
      if byte == 0x2E, !hasPoint {
        hasPoint = true
      } else if let digit = isHexadecimal ? byte.hexadecimalValue : NumberText.digit(byte) {
        hasDigits = true
        if digit == 0, digits.isEmpty {
          if hasPoint { point -= 1 }
        } else {
          digits.append(digit)
          if !hasPoint { point += 1 }
        }
      } else {
        break
      }
      rest.removeFirst()
    }
    guard hasDigits else { return nil }
    guard let mark = rest.popFirst() else { return }
    guard mark | 0x20 == (isHexadecimal ? 0x70 : 0x65), let exponent = Self.exponent(rest) else { return nil }
    if isHexadecimal { binaryExponent = exponent } else { point += exponent }
  }

  /// Whether there is a digit other than 0 at `position` or after it.
  func hasDigits(from position: Int) -> Bool { digits[position...].contains { $0 != 0 } }

  /// Reads a sign and digits, limited to as many as can matter.
  private static func exponent(_ text: ArraySlice<UInt8>) -> Int? {
    var rest = text
    let isNegative = rest.first == 0x2D
    if isNegative || rest.first == 0x2B { rest.removeFirst() }
    guard !rest.isEmpty else { return nil }
    var value = 0
    for byte in rest {
      guard let digit = NumberText.digit(byte) else { return nil }
      value = min(value * 10 + Int(digit), 1_000_000)
    }
    return isNegative ? -value : value
  }
}
