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

  /// Returns `start + slope * x + small`. Only `small` has an error in its own last bits.
  @inline(__always) private static func line(
    _ start: DoubleDouble, _ slope: DoubleDouble, _ x: Double, plus small: Double = 0
  )
    -> DoubleDouble
  {
    let product = slope.high * x
    let (error, sum) = ((-product).addingProduct(slope.high, x), DoubleDouble(start.high, plus: product))
    return DoubleDouble(sum.high, plus: (sum.low + start.low) + (error + slope.low * x) + small)
  }

  /// Returns a polynomial of third degree, whose halves the processor computes side by side.
  @inline(__always) private static func cubic(_ x: Double, _ a: Double, _ b: Double, _ c: Double, _ d: Double)
    -> Double
  {
    (a + b * x) + x * x * (c + d * x)
  }

  /// `2^(n/64)`.
  private static let powers = (0..<64).map {
    LuaRoundedMath.series(LuaRoundedMath.logarithmOf2 * DoubleDouble(Double($0) / 64))
  }

  /// Returns `e^x` as a number near 1 and a power of two, or nil if that may be out of the normal range.
  static func growth(_ x: DoubleDouble) -> (rest: DoubleDouble, exponent: Int)? {
    guard abs(x.high) < 700 else { return nil }
    let steps = nearest(x.high * (64 / 0.6931471805599453))
    let rest = line(x, LuaRoundedMath.logarithmOf2, Double(-steps) / 64)
    let (r, known) = (rest.high, powers[steps & 63])
    let tail = r * r * (0.5 + r * (1 / 6 + r * cubic(r, 1 / 24, 1 / 120, 1 / 720, 1 / 5_040)))
    return (line(known, known, r, plus: known.high * (rest.low + rest.low * r + tail)), steps >> 6)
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
    let product = DoubleDouble(significand) * DoubleDouble(factor)
    let r = product.high - 1
    let square = r * r
    let series =
      cubic(-r, 1 / 3, 1 / 4, 1 / 5, 1 / 6) + square * square * cubic(-r, 1 / 7, 1 / 8, 1 / 9, 1 / 10)
    let start = line(known, LuaRoundedMath.logarithmOf2, Double(exponent))
    let small = start.low + product.low / product.high + r * square * series
    return line(DoubleDouble(start.high, plus: r), DoubleDouble(r), -r / 2, plus: small)
  }

  /// The sine and cosine of `n/64`, for n from -51 to 51.
  private static let angles = (-51...51).map { LuaRoundedMath.circle(Double($0) / 64) }
  private static let quarterTurn = DoubleDouble(
    LuaRoundedMath.quarterTurn[0], plus: LuaRoundedMath.quarterTurn[1])

  /// Returns the sine of an angle plus some quarter turns, or nil for one that is large, or very near a quarter turn.
  static func sine(_ x: Double, quarters: Int) -> DoubleDouble? {
    guard abs(x) < 0x1p15 else { return nil }
    let turn = nearest(x * (2 / .pi))
    let angle = line(DoubleDouble(x), quarterTurn, Double(-turn))
    guard abs(angle.high) > 0x1p-20 else { return nil }
    let step = nearest(64 * angle.high)
    let (start, slope) = LuaRoundedMath.turned(angles[step + 51], by: turn + quarters)
    let r = angle.high - Double(step) / 64
    let square = r * r
    let drop = square * cubic(-square, 1 / 2, 1 / 24, 1 / 720, 1 / 40_320)
    let rest = angle.low * (1 - drop) - r * square * cubic(-square, 1 / 6, 1 / 120, 1 / 5_040, 0)
    return line(start, slope, r, plus: slope.high * rest - start.high * (drop + r * angle.low))
  }

  /// The arctangent of `n/64`, for n up to 64.
  private static let slopes = (0...64).map { LuaRoundedMath.longAngle(DoubleDouble(Double($0) / 64), 1) }

  /// Returns the angle of a point near the unit circle, or nil for one on an axis, or very near it.
  static func angle(_ y: DoubleDouble, _ x: DoubleDouble) -> DoubleDouble? {
    let (isSteep, isLeft) = (abs(y.high) > abs(x.high), x.high < 0)
    let (height, width) = (y.high < 0 ? -y : y, isLeft ? -x : x)
    let (short, long) = isSteep ? (width, height) : (height, width)
    guard short.high > 0x1p-200 else { return nil }
    let step = nearest(64 * short.high / long.high)
    let rest = line(short, long, Double(-step) / 64) / line(long, short, Double(step) / 64)
    let square = rest.high * rest.high
    let tail = rest.low - square * (rest.low + rest.high * cubic(-square, 1 / 3, 1 / 5, 1 / 7, 1 / 9))
    let part = line(slopes[step], 1, rest.high, plus: tail)
    let whole =
      isSteep || isLeft ? line(isSteep == isLeft ? part : -part, quarterTurn, isSteep ? 1 : 2) : part
    return y.high < 0 ? -whole : whole
  }

  private static func nearest(_ number: Double) -> Int { Int(number + (number < 0 ? -0.5 : 0.5)) }
}
