import RaftCore
import RaftSystem

/// The flags, the width and the precision with which C's `printf` writes a number.
///
/// It writes integers, and fractions of an ordinary size, by itself. A variadic call from Swift takes ten times as long.
struct LuaNumberFormat {
  private var (isLeft, hasZeros, isAlternative) = (false, false, false)
  /// The sign of a number that isn't negative.
  private var sign: UInt8?
  private var width = 0
  private var precision: Int?

  init(precision: Int?) { self.precision = precision }

  /// Parses the options between the percent sign and the conversion. Returns nil unless they are flags, a width and a precision,
  /// in this order, and both numbers have at most two digits.
  init?(_ options: LuaText) {
    var place = 0
    flags: while place < options.count {
      switch options[place] {
      case UInt8(ascii: "-"): isLeft = true
      case UInt8(ascii: "0"): hasZeros = true
      case UInt8(ascii: "#"): isAlternative = true
      case UInt8(ascii: "+"): sign = options[place]
      case UInt8(ascii: " "): sign = sign ?? options[place]
      default: break flags
      }
      place += 1
    }
    func number() -> Int {
      var (value, end) = (0, min(place + 2, options.count))
      while place < end, options[place] &- 0x30 < 10 {
        (value, place) = (10 * value + Int(options[place] - 0x30), place + 1)
      }
      return value
    }
    width = number()
    if place < options.count, options[place] == UInt8(ascii: ".") {
      place += 1
      precision = number()
    }
    guard place == options.count else { return nil }
  }

  // MARK: - Integers

  /// Writes the 64 bits of an integer for one of the conversions `d`, `i`, `u`, `o`, `x` and `X`.
  func write(bits: UInt64, as conversion: UInt8, into text: inout ByteBuffer) {
    let isSigned = conversion == UInt8(ascii: "d") || conversion == UInt8(ascii: "i")
    let (isOctal, isHexadecimal) = (conversion == UInt8(ascii: "o"), conversion | 0x20 == UInt8(ascii: "x"))
    let isNegative = isSigned && Int64(bitPattern: bits) < 0
    let (magnitude, shift) = (isNegative ? 0 &- bits : bits, isOctal ? 3 : isHexadecimal ? 4 : 0)
    let count =
      shift == 0 ? Self.digitCount(of: magnitude) : (63 - magnitude.leadingZeroBitCount + shift) / shift
    let zeros = max((precision ?? 1) - count, isOctal && isAlternative ? 1 : 0)
    let hasBase = isHexadecimal && isAlternative && magnitude != 0
    let sign = isNegative ? UInt8(ascii: "-") : isSigned ? sign : nil
    pad(
      zeros + count, after: hasBase ? (0x30, conversion) : (sign, nil), withZeros: precision == nil,
      into: &text
    ) {
      for _ in 0..<zeros { $0.append(0x30) }
      guard shift > 0 else { return count > 0 ? $0.append(decimal: magnitude) : () }
      for place in (0..<count).reversed() {
        let digit = UInt8(truncatingIfNeeded: magnitude >> (place * shift)) & (isOctal ? 7 : 15)
        $0.append(digit < 10 ? 0x30 + digit : conversion & 0x20 + 0x37 + digit)
      }
    }
  }

  /// Returns the number of decimal digits, of which 0 has none.
  private static func digitCount(of number: UInt64) -> Int {
    var (count, rest) = (0, number)
    while rest > 0 { (count, rest) = (count &+ 1, rest / 10) }
    return count
  }

  /// Writes up to two bytes and the `count` bytes of `body`, and fills the width.
  @inline(__always) private func pad(
    _ count: Int, after start: (UInt8?, UInt8?), withZeros: Bool, into text: inout ByteBuffer,
    _ body: (inout ByteArrayBuilder) -> Void
  ) {
    let padding = max(width - count - (start.0 == nil ? 0 : 1) - (start.1 == nil ? 0 : 1), 0)
    let zeros = hasZeros && withZeros && !isLeft ? padding : 0
    text.append(upTo: count + 2 + padding) {
      for _ in 0..<(isLeft ? 0 : padding - zeros) { $0.append(0x20) }
      if let byte = start.0 { $0.append(byte) }
      if let byte = start.1 { $0.append(byte) }
      for _ in 0..<zeros { $0.append(0x30) }
      body(&$0)
      for _ in 0..<(isLeft ? padding : 0) { $0.append(0x20) }
    }
  }

  // MARK: - Fractions

  /// Writes a number for one of the conversions `e`, `E`, `f`, `g` and `G`.
  func write(_ number: Double, as conversion: UInt8, into text: inout ByteBuffer) {
    guard !isAlternative, let (digits, decimals) = fixedPoint(abs(number), as: conversion) else {
      return Self.print(options + [conversion], number, into: &text)
    }
    let unit = Self.powerOfTen(decimals)
    let (whole, fraction) = digits.quotientAndRemainder(dividingBy: unit)
    let count = max(Self.digitCount(of: whole), 1) + (decimals > 0 ? 1 + decimals : 0)
    pad(count, after: (number.sign == .minus ? UInt8(ascii: "-") : sign, nil), withZeros: true, into: &text) {
      $0.append(decimal: whole)
      guard decimals > 0 else { return }
      $0.append(UInt8(ascii: "."))
      for _ in max(Self.digitCount(of: fraction), 1)..<decimals { $0.append(0x30) }
      $0.append(decimal: fraction)
    }
  }

  /// Returns the digits of a number as an integer, and how many of them follow the point. Returns nil if it needs an exponent, or if
  /// that integer is too large.
  private func fixedPoint(_ number: Double, as conversion: UInt8) -> (digits: UInt64, decimals: Int)? {
    if conversion == UInt8(ascii: "f") {
      return Self.rounded(number, decimals: precision ?? 6).map { ($0, precision ?? 6) }
    }
    let count = max(precision ?? 6, 1)
    guard conversion | 0x20 == UInt8(ascii: "g"), count <= 18, number >= 0x1p-14, number < 0x1p52 else {
      return nil
    }
    // The decimal exponent is this or up to two more, because 1,233 / 4,096 is the logarithm of 2.
    var exponent = (Int(number.exponent) * 1_233) >> 12
    while var digits = Self.rounded(number, decimals: count - 1 - exponent) {
      guard digits < Self.powerOfTen(count) else {
        exponent += 1
        continue
      }
      var decimals = count - 1 - exponent
      while decimals > 0, digits % 10 == 0 { (digits, decimals) = (digits / 10, decimals - 1) }
      return exponent >= -4 ? (digits, decimals) : nil
    }
    return nil
  }

  /// Returns the integer that is nearest to the exact product of a number and a power of ten; the even one of two.
  private static func rounded(_ number: Double, decimals: Int) -> UInt64? {
    guard (0...19).contains(decimals) else { return nil }
    guard number >= 0x1p-70, number < 0x1p52 else { return number == 0 ? 0 : nil }
    let shift = 52 - Int(number.exponent)
    let product = UInt128(number.significandBitPattern | 1 << 52) * UInt128(powerOfTen(decimals))
    let (whole, half) = (product >> shift, UInt128(1) << (shift - 1))
    let rest = product - whole << shift
    return UInt64(exactly: whole + (rest > half || rest == half && whole & 1 == 1 ? 1 : 0))
  }

  private static func powerOfTen(_ exponent: Int) -> UInt64 {
    (0..<exponent).reduce(1) { power, _ in power &* 10 }
  }

  // MARK: - C

  /// The options in the form that C reads.
  private var options: Bytes {
    var text = ByteBuffer(capacity: 48)
    text.append(upTo: 48) {
      if isLeft { $0.append(text: "-") }
      if hasZeros { $0.append(text: "0") }
      if isAlternative { $0.append(text: "#") }
      if let sign { $0.append(sign) }
      if width > 0 { $0.append(decimal: UInt64(width)) }
      guard let precision else { return }
      $0.append(text: ".")
      $0.append(decimal: UInt64(precision))
    }
    return text.take()
  }

  /// Appends the text that C's `printf` writes for one argument.
  ///
  /// - Parameter format: What follows the percent sign.
  static func print(_ format: Bytes, _ argument: any CVarArg, into text: inout ByteBuffer) {
    let whole = String(decoding: [UInt8(ascii: "%")] + format, as: UTF8.self)
    withUnsafeTemporaryAllocation(of: CChar.self, capacity: 512) { buffer in
      guard let start = buffer.baseAddress else { return }
      let count = withVaList([argument]) { vsnprintf(start, buffer.count, whole, $0) }
      text.append(text: LuaText(start: start, count: max(0, min(Int(count), buffer.count - 1))))
    }
  }
}
