/// The functions of `math`.
///
/// Functions that C leaves to its library are computed here, using only sums and products. Counter-example to
/// calling C: `exp` takes a different path on processors that multiply and add in one step, and rounds some
/// results differently.
package enum LuaMath {
  static var functions: LuaLibrary.Functions {
    [
      simple("abs") { abs($0) }, simple("acos") { .pi / 2 - arcsine($0) }, simple("asin", arcsine),
      simple("atan", arctangent),
      simple("ceil") { $0.rounded(.up) }, simple("cos") { sine($0, quarter: 1) },
      simple("cosh") { (exponential($0) + exponential(-$0)) / 2 }, simple("deg") { $0 * 180 / .pi },
      simple("exp", exponential), simple("floor") { $0.rounded(.down) }, simple("log", logarithm),
      simple("log10") { logarithm($0) / logarithm(10) }, simple("rad") { $0 * .pi / 180 },
      simple("sin") { sine($0, quarter: 0) }, simple("sinh") { (exponential($0) - exponential(-$0)) / 2 },
      simple("sqrt") { $0.squareRoot() }, simple("tan") { sine($0, quarter: 0) / sine($0, quarter: 1) },
      simple("tanh") { 1 - 2 / (exponential(2 * $0) + 1) },
      .init("atan2", arctangentOfTwo), .init("fmod", remainder), .init("frexp", split), .init("ldexp", scale),
      .init("max", highest), .init("min", lowest), .init("modf", parts), .init("pow", power),
      .init("random", random),
      .init("randomseed", seed),
    ]
  }

  /// Returns a function of one number.
  static func simple(
    _ name: StaticString, units: Int = LuaExecutionCost.object, _ function: @escaping (Double) -> Double
  ) -> LuaNativeFunction {
    LuaNativeFunction(name) { (run, arguments) throws(LuaError) in
      try run.charge(units)
      return run.results(.number(function(try run.number(arguments, 0))))
    }
  }

  // MARK: - Powers

  private static let (logarithmOf2, restOfLogarithmOf2) = (0x1.62e42fefa3800p-1, 0x1.ef35793c76730p-45)

  static func exponential(_ x: Double) -> Double {
    guard x.isFinite else { return x == -.infinity ? 0 : x }
    guard x < 710 else { return .infinity }
    guard x > -746 else { return 0 }
    let power = (x / 0.6931471805599453).rounded()
    let rest = x - power * logarithmOf2 - power * restOfLogarithmOf2
    var sum = 1.0
    for divisor in stride(from: 14.0, to: 0, by: -1) { sum = 1 + sum * rest / divisor }
    return Double(sign: .plus, exponent: Int(power), significand: sum)
  }

  static func logarithm(_ x: Double) -> Double {
    guard x > 0, x.isFinite else { return x == 0 ? -.infinity : x > 0 ? x : .nan }
    var (exponent, mantissa) = (Double(x.exponent), x.significand)
    if mantissa > 1.4142135623730951 { (exponent, mantissa) = (exponent + 1, mantissa / 2) }
    let ratio = (mantissa - 1) / (mantissa + 1)
    let square = ratio * ratio
    var sum = 0.0
    for divisor in stride(from: 25.0, to: 0, by: -2) { sum = sum * square + 1 / divisor }
    return exponent * logarithmOf2 + (exponent * restOfLogarithmOf2 + 2 * ratio * sum)
  }

  package static func power(_ base: Double, _ exponent: Double) -> Double {
    if exponent == exponent.rounded(), abs(exponent) <= 1_024 {
      var (result, factor, left) = (1.0, base, Int(abs(exponent)))
      while left > 0 {
        if left & 1 == 1 { result *= factor }
        factor *= factor
        left >>= 1
      }
      return exponent < 0 ? 1 / result : result
    }
    if exponent == 0.5 { return base.squareRoot() }
    if base == 0 { return exponent > 0 ? 0 : .infinity }
    let isOdd = base < 0 && exponent == exponent.rounded() && exponent.truncatingRemainder(dividingBy: 2) != 0
    if base < 0, exponent != exponent.rounded() { return .nan }
    return exponential(exponent * logarithm(abs(base))) * (isOdd ? -1 : 1)
  }

  // MARK: - Angles

  /// Returns the sine of an angle plus a number of quarter turns.
  package static func sine(_ x: Double, quarter: Int) -> Double {
    guard x.isFinite else { return .nan }
    let quarters = (x.truncatingRemainder(dividingBy: 2 * .pi) / (.pi / 2)).rounded()
    let rest = x.truncatingRemainder(dividingBy: 2 * .pi) - quarters * (.pi / 2)
    let turn = (Int(quarters) + quarter) & 3
    let square = rest * rest
    // An odd number of quarter turns needs the cosine, whose series begins with 1.
    var sum = 1.0
    for step in stride(from: 20, to: 0, by: -2) {
      let divisor = turn & 1 == 1 ? Double(step * (step - 1)) : Double(step * (step + 1))
      sum = 1 - sum * square / divisor
    }
    return (turn & 1 == 1 ? sum : rest * sum) * (turn < 2 ? 1 : -1)
  }

  package static func arctangent(_ x: Double) -> Double {
    guard abs(x) <= 1 else { return x.isNaN ? x : (x > 0 ? .pi / 2 : -.pi / 2) - arctangent(1 / x) }
    // The angle is halved twice, so that the series needs few terms.
    var small = x
    for _ in 0..<2 { small /= 1 + (1 + small * small).squareRoot() }
    let square = small * small
    var sum = 0.0
    for divisor in stride(from: 27.0, to: 0, by: -2) { sum = 1 / divisor - sum * square }
    return 4 * small * sum
  }

  package static func arcsine(_ x: Double) -> Double {
    abs(x) == 1 ? x * .pi / 2 : arctangent(x / (1 - x * x).squareRoot())
  }

  private static func arctangentOfTwo(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults
  {
    let (y, x) = (try run.number(arguments, 0), try run.number(arguments, 1))
    try run.charge(LuaExecutionCost.object)
    if x == 0 { return run.results(.number(y == 0 ? 0 : y > 0 ? .pi / 2 : -.pi / 2)) }
    let angle = arctangent(y / x)
    return run.results(.number(x > 0 ? angle : angle + (y < 0 ? -.pi : .pi)))
  }

  // MARK: - Others

  private static func power(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    run.results(.number(power(try run.number(arguments, 0), try run.number(arguments, 1))))
  }

  private static func remainder(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    run.results(
      .number(try run.number(arguments, 0).truncatingRemainder(dividingBy: try run.number(arguments, 1))))
  }

  private static func parts(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let number = try run.number(arguments, 0)
    let whole = number.rounded(.towardZero)
    let rest = number.isInfinite ? 0 : number - whole
    return run.results(
      .number(whole), .number(run.isFirstEdition ? rest : Double(signOf: number, magnitudeOf: rest)))
  }

  private static func split(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let number = try run.number(arguments, 0)
    guard number != 0, number.isFinite else { return run.results(.number(number), .number(0)) }
    let mantissa = number.significand / 2
    return run.results(.number(number < 0 ? -mantissa : mantissa), .number(Double(number.exponent + 1)))
  }

  private static func scale(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let (number, exponent) = (try run.number(arguments, 0), try run.integer(arguments, 1))
    guard number != 0, number.isFinite else { return run.results(.number(number)) }
    return run.results(
      .number(number * Double(sign: .plus, exponent: min(max(exponent, -2_000), 2_000), significand: 1)))
  }

  private static func highest(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    try best(run, arguments) { $0 > $1 }
  }

  private static func lowest(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    try best(run, arguments) { $0 < $1 }
  }

  private static func best(
    _ run: LuaRun, _ arguments: LuaArguments, _ isBetter: (Double, Double) -> Bool
  ) throws(LuaError) -> LuaResults {
    var best = try run.number(arguments, 0)
    for place in arguments.indices.dropFirst() {
      let number = try run.number(arguments, place)
      if isBetter(number, best) { best = number }
    }
    return run.results(.number(best))
  }

  /// Returns random numbers. They follow from the seed of the run, so they are the same on all machines.
  private static func random(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    guard arguments.count <= 2 || run.isFirstEdition else { throw run.failure("wrong number of arguments") }
    run.random &+= 0x9E37_79B9_7F4A_7C15
    var bits = run.random
    bits = (bits ^ bits >> 30) &* 0xBF58_476D_1CE4_E5B9
    bits = (bits ^ bits >> 27) &* 0x94D0_49BB_1331_11EB
    let fraction = Double((bits ^ bits >> 31) >> 11) * 0x1p-53
    guard !arguments.isEmpty else { return run.results(.number(fraction)) }
    let lower = arguments.count > 1 ? try run.number(arguments, 0).rounded(.towardZero) : 1
    let upper = try run.number(arguments, arguments.count > 1 ? 1 : 0).rounded(.towardZero)
    guard lower <= upper else { throw run.badArgument(arguments.count > 1 ? 1 : 0, "interval is empty") }
    return run.results(.number((fraction * (upper - lower + 1)).rounded(.down) + lower))
  }

  private static func seed(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    run.random = UInt64(bitPattern: LuaNumber.integer(try run.number(arguments, 0)))
    return .none
  }
}
