/// The functions of `math`.
///
/// Functions that C leaves to its library are computed here, using only sums and products. Counter-example to
/// calling C: `exp` takes a different path on processors that multiply and add in one step, and rounds some
/// results differently.
package enum LuaMath {
  static var functions: LuaLibrary.Functions {
    let simple: [(String, (Double) -> Double)] = [
      ("abs", { abs($0) }), ("acos", { .pi / 2 - arcsine($0) }), ("asin", arcsine), ("atan", arctangent),
      ("ceil", { $0.rounded(.up) }), ("cos", { sine($0, quarter: 1) }),
      ("cosh", { (exponential($0) + exponential(-$0)) / 2 }),
      ("deg", { $0 * 180 / .pi }), ("exp", exponential), ("floor", { $0.rounded(.down) }), ("log", logarithm),
      ("log10", { logarithm($0) / logarithm(10) }), ("rad", { $0 * .pi / 180 }),
      ("sin", { sine($0, quarter: 0) }),
      ("sinh", { (exponential($0) - exponential(-$0)) / 2 }), ("sqrt", { $0.squareRoot() }),
      ("tan", { sine($0, quarter: 0) / sine($0, quarter: 1) }),
      ("tanh", { 1 - 2 / (exponential(2 * $0) + 1) }),
    ]
    let functions: LuaLibrary.Functions = simple.map { name, function in
      (
        name,
        { (run, arguments) throws(LuaError) in
          try run.charge(LuaExecutionCost.object)
          return [.number(function(try run.number(arguments, 0)))]
        }
      )
    }
    return functions + [
      ("atan2", arctangentOfTwo), ("fmod", remainder), ("frexp", split), ("ldexp", scale), ("max", highest),
      ("min", lowest), ("modf", parts), ("pow", power), ("random", random), ("randomseed", seed),
    ]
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

  private static func arctangentOfTwo(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let (y, x) = (try run.number(arguments, 0), try run.number(arguments, 1))
    try run.charge(LuaExecutionCost.object)
    if x == 0 { return [.number(y == 0 ? 0 : y > 0 ? .pi / 2 : -.pi / 2)] }
    let angle = arctangent(y / x)
    return [.number(x > 0 ? angle : angle + (y < 0 ? -.pi : .pi))]
  }

  // MARK: - Others

  private static func power(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    [.number(power(try run.number(arguments, 0), try run.number(arguments, 1)))]
  }

  private static func remainder(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    [.number(try run.number(arguments, 0).truncatingRemainder(dividingBy: try run.number(arguments, 1)))]
  }

  private static func parts(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let number = try run.number(arguments, 0)
    let whole = number.rounded(.towardZero)
    let rest = number.isInfinite ? 0 : number - whole
    return [.number(whole), .number(run.isFirstEdition ? rest : Double(signOf: number, magnitudeOf: rest))]
  }

  private static func split(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let number = try run.number(arguments, 0)
    guard number != 0, number.isFinite else { return [.number(number), .number(0)] }
    let mantissa = number.significand / 2
    return [.number(number < 0 ? -mantissa : mantissa), .number(Double(number.exponent + 1))]
  }

  private static func scale(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let (number, exponent) = (try run.number(arguments, 0), try run.integer(arguments, 1))
    guard number != 0, number.isFinite else { return [.number(number)] }
    return [
      .number(number * Double(sign: .plus, exponent: min(max(exponent, -2_000), 2_000), significand: 1))
    ]
  }

  private static func highest(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    try best(run, arguments) { $0 > $1 }
  }

  private static func lowest(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    try best(run, arguments) { $0 < $1 }
  }

  private static func best(
    _ run: LuaRun, _ arguments: [LuaValue], _ isBetter: (Double, Double) -> Bool
  ) throws(LuaError) -> [LuaValue] {
    var best = try run.number(arguments, 0)
    for place in arguments.indices.dropFirst() {
      let number = try run.number(arguments, place)
      if isBetter(number, best) { best = number }
    }
    return [.number(best)]
  }

  /// Returns random numbers. They follow from the seed of the run, so they are the same on all machines.
  private static func random(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    guard arguments.count <= 2 || run.isFirstEdition else { throw run.failure("wrong number of arguments") }
    run.random &+= 0x9E37_79B9_7F4A_7C15
    var bits = run.random
    bits = (bits ^ bits >> 30) &* 0xBF58_476D_1CE4_E5B9
    bits = (bits ^ bits >> 27) &* 0x94D0_49BB_1331_11EB
    let fraction = Double((bits ^ bits >> 31) >> 11) * 0x1p-53
    guard !arguments.isEmpty else { return [.number(fraction)] }
    let lower = arguments.count > 1 ? try run.number(arguments, 0).rounded(.towardZero) : 1
    let upper = try run.number(arguments, arguments.count > 1 ? 1 : 0).rounded(.towardZero)
    guard lower <= upper else { throw run.badArgument(arguments.count > 1 ? 1 : 0, "interval is empty") }
    return [.number((fraction * (upper - lower + 1)).rounded(.down) + lower)]
  }

  private static func seed(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    run.random = UInt64(bitPattern: LuaNumber.integer(try run.number(arguments, 0)))
    return []
  }
}
