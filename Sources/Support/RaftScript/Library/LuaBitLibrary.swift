/// The functions of `bit`, which work on 32-bit integers.
enum LuaBitLibrary {
  static var functions: LuaLibrary.Functions {
    [
      (
        "arshift",
        { (run, list) throws(LuaError) in try shift(run, list) { Int32(bitPattern: $0) >> Int32($1) } }
      ),
      ("band", { (run, list) throws(LuaError) in try combine(run, list) { $0 & $1 } }),
      ("bnot", { (run, list) throws(LuaError) in made(~(try bits(run, list, 0))) }),
      ("bor", { (run, list) throws(LuaError) in try combine(run, list) { $0 | $1 } }),
      ("bswap", { (run, list) throws(LuaError) in made(try bits(run, list, 0).byteSwapped) }),
      ("bxor", { (run, list) throws(LuaError) in try combine(run, list) { $0 ^ $1 } }),
      ("lshift", { (run, list) throws(LuaError) in try shift(run, list) { Int32(bitPattern: $0 << $1) } }),
      ("rol", { (run, list) throws(LuaError) in try shift(run, list) { rotate($0, $1) } }),
      ("ror", { (run, list) throws(LuaError) in try shift(run, list) { rotate($0, (32 - $1) & 31) } }),
      ("rshift", { (run, list) throws(LuaError) in try shift(run, list) { Int32(bitPattern: $0 >> $1) } }),
      ("tobit", { (run, list) throws(LuaError) in made(try bits(run, list, 0)) }),
      ("tohex", hexadecimal),
    ]
  }

  private static func bits(_ run: LuaRun, _ arguments: [LuaValue], _ place: Int) throws(LuaError) -> UInt32 {
    let number = try run.number(arguments, place).rounded(.toNearestOrEven)
    return UInt32(truncatingIfNeeded: LuaNumber.integer(number.truncatingRemainder(dividingBy: 0x1p32)))
  }

  private static func made(_ bits: UInt32) -> [LuaValue] { [.number(Double(Int32(bitPattern: bits)))] }

  private static func rotate(_ bits: UInt32, _ count: UInt32) -> Int32 {
    Int32(bitPattern: bits << count | bits >> ((32 - count) & 31))
  }

  private static func combine(
    _ run: LuaRun, _ arguments: [LuaValue], _ operation: (UInt32, UInt32) -> UInt32
  ) throws(LuaError) -> [LuaValue] {
    var result = try bits(run, arguments, 0)
    for place in arguments.indices.dropFirst() { result = operation(result, try bits(run, arguments, place)) }
    return made(result)
  }

  private static func shift(
    _ run: LuaRun, _ arguments: [LuaValue], _ operation: (UInt32, UInt32) -> Int32
  ) throws(LuaError) -> [LuaValue] {
    [.number(Double(operation(try bits(run, arguments, 0), try bits(run, arguments, 1) & 31)))]
  }

  private static func hexadecimal(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let digits = String(try bits(run, arguments, 0), radix: 16)
    let asked = try run.integer(arguments, 1, default: 8)
    let count = Int(min(asked.magnitude, 8))
    let text = String((String(repeating: "0", count: 8 - digits.count) + digits).suffix(count))
    return [.text(asked < 0 ? text.uppercased() : text)]
  }
}
