/// The functions of `math` that the second edition computes with twice the precision, and then rounds.
///
/// Counter-example to plain precision, as in ``LuaMath``: `math.floor(math.log10(1000))` is 2.
enum LuaRoundedMath {
  typealias Circle = (sine: DoubleDouble, cosine: DoubleDouble)

  static var functions: LuaLibrary.Functions {
    [
      simple("acos") { abs($0) <= 1 ? angle(cosine(ofSine: $0), DoubleDouble($0)) : .nan },
      simple("asin") { $0 == 0 ? $0 : abs($0) <= 1 ? angle(DoubleDouble($0), cosine(ofSine: $0)) : .nan },
      simple("atan") { arctangent($0, 1) }, simple("cos") { onCircle($0) { $0.cosine } },
      simple("cosh") { hyperbola($0).cosine },
      simple("deg") { $0 / (.pi / 180) },
      simple("exp") { quickExponential(DoubleDouble($0)) ?? exponential(DoubleDouble($0)) },
      simple("log") { logarithm($0, dividedBy: 1) },
      simple("log10") { logarithm($0, dividedBy: logarithmOf10) },
      simple("rad") { $0 * (.pi / 180) }, simple("sin") { $0 == 0 ? $0 : onCircle($0) { $0.sine } },
      simple("sinh") { hyperbola($0).sine },
      simple("tan") { $0 == 0 ? $0 : onCircle($0) { $0.sine / $0.cosine } },
      simple("tanh") { hyperbola($0).tangent },
      .init("atan2", arctangentOfTwo), .init("pow", powerOfTwoNumbers),
    ]
  }

  private static func simple(_ name: StaticString, _ function: @escaping (Double) -> Double)
    -> LuaNativeFunction
  {
    LuaMath.simple(name, units: LuaExecutionCost.rounded, function)
  }

  private static func arctangentOfTwo(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults
  {
    try run.charge(LuaExecutionCost.rounded)
    return run.results(.number(arctangent(try run.number(arguments, 0), try run.number(arguments, 1))))
  }

  private static func powerOfTwoNumbers(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError)
    -> LuaResults
  {
    run.results(.number(try power(try run.number(arguments, 0), try run.number(arguments, 1), run)))
  }

  // MARK: - Powers

  static let logarithmOf2 = DoubleDouble(0x1.62e42fefa39efp-1, plus: 0x1.abc9e3b39803fp-56)
  private static let logarithmOf10 = logarithm(10)
  /// The reciprocals of 0!, 1!, 2! and so on.
  private static let coefficients = (1...25).reduce(into: [DoubleDouble(1)]) {
    $0.append($0[$1 - 1] / DoubleDouble(Double($1)))
  }

  /// Returns the sum of `x^n / (first + n * step)!`.
  static func series(_ x: DoubleDouble, from first: Int = 0, by step: Int = 1) -> DoubleDouble {
    stride(from: first, to: coefficients.count, by: step).reversed().reduce(0) { $0 * x + coefficients[$1] }
  }

  /// Returns `e^x` as a number near 1 and a power of two. The magnitude of `x` is below 800.
  private static func growth(_ x: DoubleDouble) -> (rest: DoubleDouble, exponent: Int) {
    let exponent = (x.high / logarithmOf2.high).rounded()
    return (series(x - logarithmOf2 * DoubleDouble(exponent)), Int(exponent))
  }

  private static func exponential(_ x: DoubleDouble) -> Double {
    guard abs(x.high) < 800 else { return LuaMath.exponential(x.high) }
    let (rest, exponent) = growth(x)
    return rest.scaled(by: exponent)
  }

  /// Returns the same if an estimate decides it, although `x` may be off by `spread`.
  private static func quickExponential(_ x: DoubleDouble, spread: Double = 0) -> Double? {
    guard let (rest, exponent) = LuaMathEstimate.growth(x) else { return nil }
    return LuaMathEstimate.rounded(rest, spread: spread).map { DoubleDouble($0).scaled(by: exponent) }
  }

  /// Returns the logarithm of a positive finite number, by one step of Newton's method.
  static func logarithm(_ x: Double) -> DoubleDouble {
    let isHigh = x.significand > 1.5
    let (rest, exponent) = (x.significand / (isHigh ? 2 : 1), x.exponent + (isHigh ? 1 : 0))
    let guess = DoubleDouble(LuaMath.logarithm(rest))
    return logarithmOf2 * DoubleDouble(Double(exponent)) + guess + (DoubleDouble(rest) * series(-guess) - 1)
  }

  private static func logarithm(_ x: Double, dividedBy divisor: DoubleDouble) -> Double {
    guard x > 0, x.isFinite else { return LuaMath.logarithm(x) }
    return LuaMathEstimate.logarithm(x).flatMap { LuaMathEstimate.rounded($0 / divisor) }
      ?? (logarithm(x) / divisor).high
  }

  static func power(_ base: Double, _ exponent: Double, _ run: LuaRun) throws(LuaError) -> Double {
    try run.chargeForSlowCase()
    let isWhole = exponent == exponent.rounded()
    // These are the common cases, and plain products are exact for them.
    if isWhole, (0...64).contains(exponent), base == base.rounded() {
      let result = LuaMath.power(base, exponent)
      if abs(result) < 0x1p53 || base == 2 { return result }
    }
    if exponent == 0 || base == 1 { return 1 }
    if base.isNaN || exponent.isNaN || base < 0 && base.isFinite && !isWhole { return .nan }
    // Larger numbers are even, and finding their remainder takes up to a thousand steps.
    let isOdd = abs(exponent) < 0x1p53 && abs(exponent.truncatingRemainder(dividingBy: 2)) == 1
    let sign: Double = base.sign == .minus && isOdd ? -1 : 1
    if base == -1 { return sign }
    // The bound keeps the product below finite. Any other base is out of range long before it.
    guard base != 0, base.isFinite, abs(exponent) < 0x1p70 else {
      return sign * ((abs(base) > 1) == (exponent > 0) ? .infinity : 0)
    }
    try run.charge(2 * LuaExecutionCost.rounded)
    // A product can be exactly between two numbers, as 10^23 is.
    if isWhole, (1...64).contains(exponent), abs(Double(base.exponent)) * exponent < 800 {
      return (1..<Int(exponent)).reduce(DoubleDouble(base)) { product, _ in product * DoubleDouble(base) }
        .high
    }
    let estimate = LuaMathEstimate.logarithm(abs(base)).map { $0 * DoubleDouble(exponent) }
    let quick = estimate.flatMap { quickExponential($0, spread: abs($0.high) * 0x1p-64) }
    return sign * (quick ?? exponential(logarithm(abs(base)) * DoubleDouble(exponent)))
  }

  private static func hyperbola(_ x: Double) -> (sine: Double, cosine: Double, tangent: Double) {
    guard abs(x) > 0x1p-30 else { return (x, x.isNaN ? x : 1, x) }
    let sign: Double = x < 0 ? -1 : 1
    guard abs(x) < 40 else {
      let half = x.isFinite ? exponential(DoubleDouble(abs(x)) - logarithmOf2) : .infinity
      return (sign * half, half, sign)
    }
    let (rest, exponent) = growth(DoubleDouble(x))
    let up = rest * DoubleDouble(DoubleDouble(1).scaled(by: exponent))
    let (sine, cosine) = (up - 1 / up, up + 1 / up)
    return (sine.high / 2, cosine.high / 2, (sine / cosine).high)
  }

  // MARK: - Angles

  /// The parts whose sum is a quarter turn.
  static let quarterTurn = [0x1.921fb54442d18p0, 0x1.1a62633145c07p-54, -0x1.f1976b7ed8fbcp-110]

  /// Returns the sine and cosine. Beyond 2^60, where neighboring numbers are many turns apart, they are arbitrary.
  static func circle(_ x: Double) -> Circle {
    guard x.isFinite else { return (DoubleDouble(.nan), DoubleDouble(.nan)) }
    var (rest, turn) = (DoubleDouble(abs(x) < 0x1p60 ? x : x.remainder(dividingBy: 2 * .pi)), 0)
    // The first quotient is inexact for a large angle.
    for _ in 0..<2 {
      let quarters = (rest.high / quarterTurn[0]).rounded()
      for part in quarterTurn { rest = rest - DoubleDouble(quarters) * DoubleDouble(part) }
      turn += Int(quarters)
    }
    let square = -(rest * rest)
    return turned((rest * series(square, from: 1, by: 2), series(square, by: 2)), by: turn)
  }

  /// Adds quarter turns to an angle.
  static func turned(_ circle: Circle, by turn: Int) -> Circle {
    let (sine, cosine) = circle
    return switch turn & 3 {
    case 0: (sine, cosine)
    case 1: (cosine, -sine)
    case 2: (-sine, -cosine)
    default: (-cosine, sine)
    }
  }

  /// Rounds a function of the sine and cosine, whose relative error is at most the sum of theirs.
  @inline(__always) private static func onCircle(_ x: Double, _ function: (Circle) -> DoubleDouble) -> Double
  {
    LuaMathEstimate.circle(x).flatMap { LuaMathEstimate.rounded(function($0)) } ?? function(circle(x)).high
  }

  private static func cosine(ofSine x: Double) -> DoubleDouble {
    (DoubleDouble(1, plus: -x) * DoubleDouble(1, plus: x)).squareRoot
  }

  private static func arctangent(_ y: Double, _ x: Double) -> Double {
    guard !x.isNaN, !y.isNaN else { return .nan }
    guard y != 0, y.isFinite || x.isFinite else {
      let size: Double = y == 0 ? (x.sign == .minus ? .pi : 0) : (x < 0 ? 3 : 1) * .pi / 4
      return Double(signOf: y, magnitudeOf: size)
    }
    guard y.isFinite else { return Double(signOf: y, magnitudeOf: .pi / 2) }
    guard x.isFinite else { return Double(signOf: y, magnitudeOf: x < 0 ? .pi : 0) }
    let exponent = -max(abs(x), abs(y)).exponent
    return angle(
      DoubleDouble(DoubleDouble(y).scaled(by: exponent)), DoubleDouble(DoubleDouble(x).scaled(by: exponent)))
  }

  /// Returns the angle of a point near the unit circle, by one step of Newton's method.
  private static func angle(_ y: DoubleDouble, _ x: DoubleDouble) -> Double {
    var guess = LuaMath.arctangent(y.high / abs(x.high))
    if x.high < 0 { guess = (y.high < 0 ? -.pi : .pi) - guess }
    return onCircle(guess) {
      DoubleDouble(guess) + (y * $0.cosine - x * $0.sine) / (x * $0.cosine + y * $0.sine)
    }
  }
}
