import RaftCore

/// Lua's basic functions.
enum LuaBaseLibrary {
  static var functions: LuaLibrary.Functions {
    [
      ("assert", assert), ("collectgarbage", collectGarbage), ("error", error),
      ("getmetatable", getMetatable),
      ("ipairs", ipairs), ("loadstring", loadString), ("next", next), ("pairs", pairs),
      ("pcall", protectedCall),
      ("rawequal", rawEqual), ("rawget", rawGet), ("rawset", rawSet), ("select", select),
      ("setmetatable", setMetatable), ("tonumber", toNumber), ("tostring", toString), ("type", type),
      ("unpack", unpack), ("xpcall", handledCall),
    ]
  }

  /// The functions that the first edition lacks.
  static var laterFunctions: LuaLibrary.Functions { [("gcinfo", collectGarbage), ("load", load)] }

  // MARK: - Errors

  private static func assert(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    guard try run.any(arguments, 0).isTrue else {
      guard arguments.count > 1 else { throw run.failure("assertion failed!") }
      throw .thrown(arguments[1])
    }
    return arguments
  }

  private static func error(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let value = arguments.first ?? .nil
    let level = try run.integer(arguments, 1, default: 1)
    guard case .string(let text) = value, level > 0 else { throw .thrown(value) }
    try run.charge(LuaExecutionCost.object + 2 * text.count)
    let line = level == 1 ? run.line : run.callers.dropLast(level - 2).last ?? run.line
    throw .thrown(.string(Bytes("\(LuaLexer.chunkName):\(line): ".utf8) + text))
  }

  private static func protectedCall(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let function = try run.any(arguments, 0)
    do throws(LuaError) {
      return [.boolean(true)] + (try run.copying(run.call(function, Array(arguments.dropFirst()))))
    } catch {
      guard case .thrown(let value) = error else { throw error }
      // A failed command throws a table. Scripts written for earlier versions of Redis expect its text.
      if case .table(let table) = value, case .string = table["err"] {
        return [.boolean(false), table["err"]]
      }
      return [.boolean(false), value]
    }
  }

  private static func handledCall(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let (function, handler) = (try run.any(arguments, 0), try run.any(arguments, 1))
    do throws(LuaError) {
      return [.boolean(true)] + (try run.copying(run.call(function, [])))
    } catch {
      guard case .thrown(let value) = error else { throw error }
      do throws(LuaError) {
        return [.boolean(false)] + (try run.copying(run.call(handler, [value])))
      } catch {
        guard case .thrown = error, !run.isFirstEdition else { throw error }
        return [.boolean(false), .text("error in error handling")]
      }
    }
  }

  // MARK: - Tables

  private static func next(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let table = try run.table(arguments, 0)
    let key = arguments.count > 1 ? arguments[1] : .nil
    return try pair(after: key, in: table, run).map { [$0.key, $0.value] } ?? [.nil]
  }

  /// Returns the next pair for `pairs`.
  @inline(__always) static func pair(
    after key: LuaValue, in table: LuaTable, _ run: LuaRun
  ) throws(LuaError) -> (key: LuaValue, value: LuaValue)? {
    try run.charge(8 * key.length)
    guard let (pair, passed) = table.next(after: key, guess: &run.pairGuess) else {
      throw run.failure("invalid key to 'next'")
    }
    try run.charge(16 * passed)
    return pair
  }

  /// Returns the next pair for `ipairs`.
  @inline(__always) static func item(after index: Double, in table: LuaTable) -> (
    key: LuaValue, value: LuaValue
  )? {
    var value = table.item(at: index + 1)
    if value.isNil { value = table[.number(index + 1)] }
    return value.isNil ? nil : (.number(index + 1), value)
  }

  private static func pairs(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    [.function(LuaNativeFunction(.pairs, next)), .table(try run.table(arguments, 0)), .nil]
  }

  private static func ipairs(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    [.function(LuaNativeFunction(.items, nextItem)), .table(try run.table(arguments, 0)), .number(0)]
  }

  private static func nextItem(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let index = try run.number(arguments, 1)
    return item(after: index, in: try run.table(arguments, 0)).map { [$0.key, $0.value] } ?? [.nil]
  }

  private static func getMetatable(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    if case .string? = arguments.first, !run.isFirstEdition { return [.table(run.library.stringMetatable)] }
    guard case .table(let table) = try run.any(arguments, 0), let metatable = table.metatable else {
      return [.nil]
    }
    let shown = metatable[Metamethod.metatable]
    return [shown.isNil ? .table(metatable) : shown]
  }

  private static func setMetatable(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let table = try run.table(arguments, 0)
    if table.isReadOnly { throw run.failure("Attempt to modify a readonly table") }
    if let known = table.metatable, !known[Metamethod.metatable].isNil {
      throw run.failure("cannot change a protected metatable")
    }
    table.metatable = try run.any(arguments, 1).isNil ? nil : try run.table(arguments, 1)
    return [.table(table)]
  }

  private static func rawEqual(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let (one, two) = (try run.any(arguments, 0), try run.any(arguments, 1))
    try run.charge(min(one.length, two.length))
    return [.boolean(one.isSame(as: two))]
  }

  private static func rawGet(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let key = try run.any(arguments, 1)
    try run.charge(8 * key.length)
    return [try run.table(arguments, 0)[key]]
  }

  private static func rawSet(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let table = try run.table(arguments, 0)
    try run.set(table, try run.any(arguments, 1), try run.any(arguments, 2))
    return [.table(table)]
  }

  private static let unpackedMax = 8_000

  private static func unpack(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let table = try run.table(arguments, 0)
    let first = try run.integer(arguments, 1, default: 1)
    let last = try run.integer(arguments, 2, default: table.count)
    guard first <= last else { return [] }
    let (distance, isTooFar) = last.subtractingReportingOverflow(first)
    guard !isTooFar, distance < unpackedMax else { throw run.failure("too many results to unpack") }
    try run.charge(LuaExecutionCost.item * (distance + 1))
    return (first...last).map { table[.number(Double($0))] }
  }

  private static func select(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    if case .string(let word)? = arguments.first, word == [UInt8(ascii: "#")] {
      return [.number(Double(arguments.count - 1))]
    }
    let place = try run.integer(arguments, 0)
    guard place != 0, place >= 1 - arguments.count else { throw run.badArgument(0, "index out of range") }
    if place < 0 { return Array(arguments.suffix(-place)) }
    return place < arguments.count ? Array(arguments[place...]) : []
  }

  // MARK: - Types

  private static func type(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    [.text(try run.any(arguments, 0).typeName)]
  }

  private static func toString(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    [.string(try run.text(try run.any(arguments, 0)))]
  }

  private static func toNumber(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let value = try run.any(arguments, 0)
    let base = try run.integer(arguments, 1, default: 10)
    if base == 10 { return [try run.number(value).map { .number($0) } ?? .nil] }
    guard (2...36).contains(base) else { throw run.badArgument(1, "base out of range") }
    let text = try run.string(arguments, 0)
    if !run.isFirstEdition { try run.charge(128 * min(text.count, 256)) }
    guard text.count <= 256, text.allSatisfy({ $0 < 0x80 }) else { return [.nil] }
    let digits = String(decoding: text, as: UTF8.self).split(whereSeparator: \.isWhitespace)
    guard digits.count == 1,
      let number = run.isFirstEdition ? UInt64(digits[0], radix: base) : unsigned(digits[0], base: base)
    else { return [.nil] }
    return [.number(Double(number))]
  }

  /// Parses a word as C's `strtoul` does.
  private static func unsigned(_ word: Substring, base: Int) -> UInt64? {
    var digits = word.first == "-" || word.first == "+" ? word.dropFirst() : word
    if base == 16, digits.hasPrefix("0x") || digits.hasPrefix("0X") { digits = digits.dropFirst(2) }
    guard !digits.isEmpty, digits.allSatisfy({ UInt8(String($0), radix: base) != nil }) else { return nil }
    guard let number = UInt64(digits, radix: base) else { return .max }
    return word.first == "-" ? 0 &- number : number
  }

  // MARK: - Others

  /// Does nothing, because all memory is freed when the run ends.
  private static func collectGarbage(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    [.number(0)]
  }

  /// Compiles the pieces that a function returns.
  private static func load(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    guard case .function? = arguments.first else { throw run.badArgument(0, "function expected") }
    var text: Bytes = []
    while let piece = try run.call(arguments[0], []).first, !piece.isNil {
      try run.charge(piece.textUnits)
      guard let bytes = piece.bytes else { return [.nil, .text("reader function must return a string")] }
      if bytes.isEmpty { break }
      try run.allocate(bytes.count)
      text += bytes
    }
    return try loadString(run, [.string(text)])
  }

  private static func loadString(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let text = try run.string(arguments, 0)
    try run.charge(LuaScript.units(of: text))
    try run.allocate(LuaScript.bytes(of: text))
    do throws(LuaSyntaxError) {
      return [.function(run.makeClosure(try LuaScript(text, run.library.edition).main.code, []))]
    } catch {
      return [.nil, .text(error.text)]
    }
  }
}
