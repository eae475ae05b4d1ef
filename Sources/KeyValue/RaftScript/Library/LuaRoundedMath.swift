/// The functions of `math` that the second edition computes with twice the precision, and then rounds.
///
/// Counter-example to plain precision, as in ``LuaMath``: `math.floor(math.log10(1000))` is 2.
enum LuaRoundedMath {
  typealias Circle = (sine: DoubleDouble, cosine: DoubleDouble)

  static var functions: LuaLibrary.Functions {
    [
      simple("acos") { abs($0) <= 1 ? angle(cosine(ofSine: $0), DoubleDouble($0)) : .nan },
      simple("asin") { $0 == 0 ? $0 : abs($0) <= 1 ? angle(DoubleDouble($0), cosine(ofSine: $0)) : .nan },
      simple("atan") { arctangent($0, 1) }, simple("cos") { sine($0, quarters: 1) },
      simple("cosh") { onHyperbola($0, .cosine) },
      simple("deg") { $0 / (.pi / 180) },
      simple("exp") { exponential(DoubleDouble($0)) },
      simple("log") { logarithm($0) { $0 } },
      simple("log10") { logarithm($0) { $0 / logarithmOf10 } },
      simple("rad") { $0 * (.pi / 180) }, simple("sin") { $0 == 0 ? $0 : sine($0, quarters: 0) },
      simple("sinh") { onHyperbola($0, .sine) },
      simple("tan") { $0 == 0 ? $0 : tangent($0) },
      simple("tanh") { onHyperbola($0, .tangent) },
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
    if let quick = quickExponential(x) { return quick }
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

  @inline(__always) private static func logarithm(_ x: Double, _ scale: (DoubleDouble) -> DoubleDouble)
    -> Double
  {
    guard x > 0, x.isFinite else { return LuaMath.logarithm(x) }
    return LuaMathEstimate.logarithm(x).flatMap { LuaMathEstimate.rounded(scale($0)) }
      ?? scale(logarithm(x)).high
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
    let isOdd = isWhole && abs(exponent) < 0x1p53 && abs(exponent.truncatingRemainder(dividingBy: 2)) == 1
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

  private enum Hyperbolic { case sine, cosine, tangent }

  private static func onHyperbola(_ x: Double, _ function: Hyperbolic) -> Double {
    guard abs(x) > 0x1p-30 else { return function == .cosine && !x.isNaN ? 1 : x }
    guard abs(x) < 40 else {
      let size =
        function == .tangent ? 1 : x.isFinite ? exponential(DoubleDouble(abs(x)) - logarithmOf2) : .infinity
      return x < 0 && function != .cosine ? -size : size
    }
    func power(_ growth: (rest: DoubleDouble, exponent: Int)) -> DoubleDouble {
      growth.rest * DoubleDouble(DoubleDouble(1).scaled(by: growth.exponent))
    }
    // The estimate expands the fractions by `e^x`. Near 0, their difference magnifies its error by about 1 / x.
    if let up = LuaMathEstimate.growth(DoubleDouble(x)).map(power), case let square = up * up,
      let quick = LuaMathEstimate.rounded(
        (function == .cosine ? square + 1 : square - 1) / (function == .tangent ? square + 1 : up * 2),
        spread: function == .cosine ? 0 : 0x1p-64 / abs(x))
    {
      return quick
    }
    let up = power(growth(DoubleDouble(x)))
    let (sine, cosine) = (up - 1 / up, up + 1 / up)
    return function == .tangent ? (sine / cosine).high : (function == .sine ? sine : cosine).high / 2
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

  private static func sine(_ x: Double, quarters: Int) -> Double {
    LuaMathEstimate.sine(x, quarters: quarters).flatMap { LuaMathEstimate.rounded($0) }
      ?? turned(circle(x), by: quarters).sine.high
  }

  private static func tangent(_ x: Double) -> Double {
    let (sine, cosine) = (LuaMathEstimate.sine(x, quarters: 0), LuaMathEstimate.sine(x, quarters: 1))
    if let sine, let cosine, let quick = LuaMathEstimate.rounded(sine / cosine) { return quick }
    let exact = circle(x)
    return (exact.sine / exact.cosine).high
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

  private static func angle(_ y: DoubleDouble, _ x: DoubleDouble) -> Double {
    LuaMathEstimate.angle(y, x).flatMap { LuaMathEstimate.rounded($0) } ?? longAngle(y, x).high
  }

  /// Returns the angle of a point near the unit circle, by one step of Newton's method.
  static func longAngle(_ y: DoubleDouble, _ x: DoubleDouble) -> DoubleDouble {
    var guess = LuaMath.arctangent(y.high / abs(x.high))
    if x.high < 0 { guess = (y.high < 0 ? -.pi : .pi) - guess }
    let (sine, cosine) = circle(guess)
    return DoubleDouble(guess) + (y * cosine - x * sine) / (x * cosine + y * sine)
  }
}
