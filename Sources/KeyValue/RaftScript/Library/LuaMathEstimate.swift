/// Quick estimates for ``LuaRoundedMath``, from tables and short series. Their relative error is below 2^-65.
///
/// That nearly always decides how a result rounds. If it doesn't, the long series do, so no result depends on an estimate.
enum LuaMathEstimate {
  /// Returns the number to which everything near an estimate rounds, or nil if there are two.
  ///
  /// - Parameter spread: The relative error that comes on top of the estimate's own.
  static func rounded(_ estimate: DoubleDouble, spread: Double = 0) -> Double? {
    let error = abs(estimate.high) * (0x1p-62 + spread)
    return estimate.high + (estimate.low + error) == estimate.high + (estimate.low - error)
      ? estimate.high : nil
  }

  // The coefficients of the series, after those terms that need twice the precision.
  private static let growthTerms = terms([2, 6, 24, 120, 720, 5_040])
  private static let logarithmTerms = terms([3, 4, 5, 6, 7, 8, 9, 10])
  private static let sineTerms = terms([6, 120, 5_040])
  private static let cosineTerms = terms([2, 24, 720, 40_320])

  private static func terms(_ divisors: [Double]) -> [Double] { divisors.reversed().map { 1 / $0 } }

  private static func sum(_ x: Double, _ terms: [Double]) -> Double { terms.reduce(0) { $0 * x + $1 } }

  /// `2^(n/64)`.
  private static let powers = (0..<64).map {
    LuaRoundedMath.series(LuaRoundedMath.logarithmOf2 * DoubleDouble(Double($0) / 64))
  }

  /// Returns `e^x` as a number near 1 and a power of two, or nil if that may be out of the normal range.
  static func growth(_ x: DoubleDouble) -> (rest: DoubleDouble, exponent: Int)? {
    guard abs(x.high) < 700 else { return nil }
    let steps = nearest(x.high * (64 / 0.6931471805599453))
    let rest = x - LuaRoundedMath.logarithmOf2 * DoubleDouble(Double(steps) / 64)
    let r = rest.high
    let tail = r * r * sum(r, growthTerms)
    return (
      powers[steps & 63] * DoubleDouble(1, plus: r).adding(small: rest.low + rest.low * r + tail), steps >> 6
    )
  }

  /// The number nearest to `128 / n` for n from 96 to 192, and the logarithm of its reciprocal.
  private static let reciprocals = (96...192).map {
    (128 / Double($0), -LuaRoundedMath.logarithm(128 / Double($0)))
  }

  /// Returns the logarithm of a positive finite number. Very near 1 it returns nil, because the long series is less exact there.
  static func logarithm(_ x: Double) -> DoubleDouble? {
    guard abs(x - 1) > 0x1p-30 else { return nil }
    let isHigh = x.significand > 1.5
    let (significand, exponent) = (x.significand / (isHigh ? 2 : 1), x.exponent + (isHigh ? 1 : 0))
    let (factor, known) = reciprocals[nearest(128 * significand) - 96]
    let rest = DoubleDouble(significand) * DoubleDouble(factor) - 1
    let r = rest.high
    let tail = r * r * r * sum(-r, logarithmTerms)
    let change = (rest + rest * DoubleDouble(-r / 2)).adding(small: tail - rest.low * r / 2)
    return LuaRoundedMath.logarithmOf2 * DoubleDouble(Double(exponent)) + known + change
  }

  /// The sine and cosine of `n/64`, for n from -51 to 51.
  private static let angles = (-51...51).map { LuaRoundedMath.circle(Double($0) / 64) }
  private static let quarterTurn = DoubleDouble(
    LuaRoundedMath.quarterTurn[0], plus: LuaRoundedMath.quarterTurn[1])

  /// Returns the sine and cosine, or nil for an angle that is large, or very near a quarter turn.
  static func circle(_ x: Double) -> LuaRoundedMath.Circle? {
    guard abs(x) < 0x1p15 else { return nil }
    let turn = nearest(x * (2 / .pi))
    let angle = DoubleDouble(x) - quarterTurn * DoubleDouble(Double(turn))
    guard abs(angle.high) > 0x1p-20 else { return nil }
    let step = nearest(64 * angle.high)
    let (known, rest) = (angles[step + 51], DoubleDouble(angle.high - Double(step) / 64, plus: angle.low))
    let square = rest.high * rest.high
    let sine = rest.adding(small: -rest.high * square * sum(-square, sineTerms))
    let drop = square * sum(-square, cosineTerms)
    let cosine = DoubleDouble(1, plus: -(drop + rest.high * rest.low))
    return LuaRoundedMath.turned(
      (known.sine * cosine + known.cosine * sine, known.cosine * cosine - known.sine * sine), by: turn)
  }

  private static func nearest(_ number: Double) -> Int { Int(number + (number < 0 ? -0.5 : 0.5)) }
}

extension DoubleDouble {
  /// Adds a number that is much smaller than this one, with an error in its own last bit.
  fileprivate func adding(small number: Double) -> Self { Self(high, plus: low + number) }
}
