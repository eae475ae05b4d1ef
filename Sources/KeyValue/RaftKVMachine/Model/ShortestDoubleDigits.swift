import RaftCore

/// Decimal digits that identify a double, by Loitsch's method Grisu2. They are nearly always the fewest.
///
/// Scripts can store these digits, so they come from integer arithmetic alone. Counter-example to Swift's own digits:
/// Redis writes 1e23 with sixteen nines, and another version of Swift may choose other digits than this one.
struct ShortestDoubleDigits {
  private var digits: UInt64 = 0
  /// The power of ten by which ``digits`` is multiplied.
  private var exponent: Int

  /// A power of ten, rounded to `bits` times 2 to the power of `shift`.
  private struct Scale {
    let power: Int
    let bits: UInt64
    let shift: Int

    init(power: Int) {
      let fractionBits = 128 + 4 * max(-power, 0)
      var exact = BigUnsignedInteger(1)
      exact.shiftLeft(fractionBits)
      if power < 0 { _ = exact.divide(byPowerOfTen: -power) } else { exact.multiply(byPowerOfTen: power) }
      let highest = exact.highest
      self.power = power
      bits = highest.bits + (exact.bit(highest.shift - 1) ? 1 : 0)
      shift = highest.shift - fractionBits
    }

    /// Returns the rounded upper half of a product.
    func times(_ factor: UInt64) -> UInt64 {
      let product = bits.multipliedFullWidth(by: factor)
      return product.high + product.low >> 63
    }
  }

  private static let scales = stride(from: -348, through: 340, by: 8).map { Scale(power: $0) }

  /// Finds the digits of the magnitude of a number, which must be finite and not zero.
  init(_ number: Double) {
    let significand: UInt64 = number.significandBitPattern | (number.isNormal ? 1 << 52 : 0)
    let spare = significand.leadingZeroBitCount
    let shift = max(Int(number.exponentBitPattern), 1) - 1_075 - spare
    // The first scale that leaves at most 60 bits after the point. Each one leaves 26 or 27 fewer than the one before.
    var place = (-124 - shift - Self.scales[0].shift) / 27
    while shift + Self.scales[place].shift < -124 { place += 1 }
    let scale = Self.scales[place]
    // All that is less than half way to a neighbor reads as this number. Below a power of two, the neighbor is closer.
    let (middle, half): (UInt64, UInt64) = (significand << spare, 1 << (spare - 1))
    let upper = scale.times(middle + half) - 1
    let lower = scale.times(middle - (number.significandBitPattern == 0 ? half / 2 : half)) + 1
    exponent = -scale.power
    choose(from: lower, to: upper, near: scale.times(middle), fractionBits: -64 - shift - scale.shift)
  }

  /// Takes digits of `upper` until they reach `lower`, and then moves the last one toward `target`.
  private mutating func choose(from lower: UInt64, to upper: UInt64, near target: UInt64, fractionBits: Int) {
    var (rest, width, distance) = (upper, upper - lower, upper - target)
    let one: UInt64 = 1 << fractionBits
    var unit = one
    while unit <= upper / 10 { (unit, exponent) = (unit * 10, exponent + 1) }
    while true {
      (digits, rest) = (10 * digits + rest / unit, rest % unit)
      if rest <= width { break }
      exponent -= 1
      if unit > one { unit /= 10 } else { (rest, width, distance) = (rest * 10, width * 10, distance * 10) }
    }
    while rest < distance, width - rest >= unit, distance - rest > unit / 2 {
      (digits, rest) = (digits - 1, rest + unit)
    }
  }

  /// The number in the notation of Redis 7.4, such as `0.00001`, `1e-7` or `1.23451234567e+4`.
  var text: Bytes {
    var text = NumberText.text(Int64(digits))
    let (zero, point, leading) = (UInt8(ascii: "0"), UInt8(ascii: "."), exponent + text.count - 1)
    if (0...7).contains(exponent) { return text + repeatElement(zero, count: exponent) }
    if exponent < 0, exponent > -7 || abs(leading) < 4 {
      text.insert(contentsOf: repeatElement(zero, count: max(-leading, 0)), at: 0)
      text.insert(point, at: text.count + exponent)
      return text
    }
    if text.count > 1 { text.insert(point, at: 1) }
    text += (leading < 0 ? "e" : "e+").utf8
    return text + NumberText.text(Int64(leading))
  }
}
