/// The functions of `bit`, which work on 32-bit integers.
enum LuaBitLibrary {
  static var functions: LuaLibrary.Functions {
    [
      .init(
        "arshift",
        { (run, list) throws(LuaError) in try shift(run, list) { Int32(bitPattern: $0) >> Int32($1) } }
      ),
      .init("band", { (run, list) throws(LuaError) in try combine(run, list) { $0 & $1 } }),
      .init("bnot", { (run, list) throws(LuaError) in made(run, ~(try bits(run, list, 0))) }),
      .init("bor", { (run, list) throws(LuaError) in try combine(run, list) { $0 | $1 } }),
      .init("bswap", { (run, list) throws(LuaError) in made(run, try bits(run, list, 0).byteSwapped) }),
      .init("bxor", { (run, list) throws(LuaError) in try combine(run, list) { $0 ^ $1 } }),
      .init(
        "lshift", { (run, list) throws(LuaError) in try shift(run, list) { Int32(bitPattern: $0 << $1) } }),
      .init("rol", { (run, list) throws(LuaError) in try shift(run, list) { rotate($0, $1) } }),
      .init("ror", { (run, list) throws(LuaError) in try shift(run, list) { rotate($0, (32 - $1) & 31) } }),
      .init(
        "rshift", { (run, list) throws(LuaError) in try shift(run, list) { Int32(bitPattern: $0 >> $1) } }),
      .init("tobit", { (run, list) throws(LuaError) in made(run, try bits(run, list, 0)) }),
      .init("tohex", hexadecimal),
    ]
  }

  private static func bits(_ run: LuaRun, _ arguments: LuaArguments, _ place: Int) throws(LuaError) -> UInt32
  {
    let number = try run.number(arguments, place).rounded(.toNearestOrEven)
    let rest = abs(number) < 0x1p63 ? number : number.truncatingRemainder(dividingBy: 0x1p32)
    return UInt32(truncatingIfNeeded: LuaNumber.integer(rest))
  }

  private static func made(_ run: LuaRun, _ bits: UInt32) -> LuaResults {
    run.results(.number(Double(Int32(bitPattern: bits))))
  }

  private static func rotate(_ bits: UInt32, _ count: UInt32) -> Int32 {
    Int32(bitPattern: bits << count | bits >> ((32 - count) & 31))
  }

  private static func combine(
    _ run: LuaRun, _ arguments: LuaArguments, _ operation: (UInt32, UInt32) -> UInt32
  ) throws(LuaError) -> LuaResults {
    var result = try bits(run, arguments, 0)
    for place in arguments.indices.dropFirst() { result = operation(result, try bits(run, arguments, place)) }
    return made(run, result)
  }

  private static func shift(
    _ run: LuaRun, _ arguments: LuaArguments, _ operation: (UInt32, UInt32) -> Int32
  ) throws(LuaError) -> LuaResults {
    run.results(.number(Double(operation(try bits(run, arguments, 0), try bits(run, arguments, 1) & 31))))
  }

  private static func hexadecimal(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let bits = UInt64(try bits(run, arguments, 0))
    let asked = try run.integer(arguments, 1, default: 8)
    let count = Int(min(asked.magnitude, 8))
    let text = try run.makeString {
      LuaNumberFormat(precision: count).write(
        bits: bits & (1 << (4 * count) - 1), as: UInt8(ascii: asked < 0 ? "X" : "x"), into: &$0)
    }
    return run.results(text)
  }
}
