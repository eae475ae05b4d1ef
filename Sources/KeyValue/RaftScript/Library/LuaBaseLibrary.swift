import RaftCore

/// Lua's basic functions.
enum LuaBaseLibrary {
  static var functions: LuaLibrary.Functions {
    [
      .init("assert", assert), .init("collectgarbage", collectGarbage), .init("error", error),
      .init("getmetatable", getMetatable),
      .init("ipairs", ipairs), .init("loadstring", loadString), .init("next", next), .init("pairs", pairs),
      .init("pcall", protectedCall),
      .init("rawequal", rawEqual), .init("rawget", rawGet), .init("rawset", rawSet), .init("select", select),
      .init("setmetatable", setMetatable), .init("tonumber", toNumber), .init("tostring", toString),
      .init("type", type),
      .init("unpack", unpack), .init("xpcall", handledCall),
    ]
  }

  /// The functions that the first edition lacks.
  static var laterFunctions: LuaLibrary.Functions { [.init("gcinfo", collectGarbage), .init("load", load)] }

  // MARK: - Errors

  private static func assert(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    guard try run.any(arguments, 0).isTrue else {
      guard arguments.count > 1 else { throw run.failure("assertion failed!") }
      throw .thrown(arguments[1])
    }
    return run.results(count: arguments.count) { arguments[$0] }
  }

  private static func error(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let value = arguments.first ?? .nil
    let level = try run.integer(arguments, 1, default: 1)
    guard case .string(let text) = value, level > 0 else { throw .thrown(value) }
    try run.charge(LuaExecutionCost.object + 2 * text.count)
    let line = level == 1 ? run.line : run.callers.dropLast(level - 2).last ?? run.line
    throw .thrown(.string(Bytes("\(LuaLexer.chunkName):\(line): ".utf8) + text))
  }

  private static func protectedCall(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let function = try run.any(arguments, 0)
    do throws(LuaError) {
      try run.call(function, count: arguments.count - 1) { arguments[$0 + 1] }
      return try run.resultsOfCall(after: .boolean(true))
    } catch {
      guard case .thrown(let value) = error else { throw error }
      // A failed command throws a table. Scripts written for earlier versions of Redis expect its text.
      if case .table(let table) = value, case .string = table["err"] {
        return run.results(.boolean(false), table["err"])
      }
      return run.results(.boolean(false), value)
    }
  }

  private static func handledCall(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let (function, handler) = (try run.any(arguments, 0), try run.any(arguments, 1))
    do throws(LuaError) {
      try run.call(function, count: 0) { _ in .nil }
      return try run.resultsOfCall(after: .boolean(true))
    } catch {
      guard case .thrown(let value) = error else { throw error }
      do throws(LuaError) {
        try run.call(handler, count: 1) { _ in value }
        return try run.resultsOfCall(after: .boolean(false))
      } catch {
        guard case .thrown = error, !run.isFirstEdition else { throw error }
        return run.results(.boolean(false), .text("error in error handling"))
      }
    }
  }

  // MARK: - Tables

  private static func next(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let table = try run.borrowTable(arguments, 0)
    let key = arguments.count > 1 ? arguments[1].borrowed : .nil
    guard let place = try place(after: key, in: table, run) else { return run.results(.nil) }
    return run.results(table.use { $0.key(at: place) }, table.use { $0.value(at: place) })
  }

  /// Returns the position of the next pair for `pairs`, or nil after the last one.
  @inline(__always) static func place(
    after key: BorrowedLuaValue, in table: Unmanaged<LuaTable>, _ run: LuaRun
  ) throws(LuaError)
    -> Int?
  {
    try run.charge(8 * key.length)
    guard let (place, passed) = table.use({ $0.next(after: key, guess: &run.pairGuess) }) else {
      throw run.failure("invalid key to 'next'")
    }
    try run.charge(16 * passed)
    return place < table.use { $0.placeCount } ? place : nil
  }

  private static func pairs(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    run.results(.function(LuaNativeFunction(.pairs, next)), .table(try run.table(arguments, 0)), .nil)
  }

  private static func ipairs(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    run.results(
      .function(LuaNativeFunction(.items, nextItem)), .table(try run.table(arguments, 0)), .number(0))
  }

  private static func nextItem(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let index = try run.number(arguments, 1)
    let value = try run.table(arguments, 0)[.number(index + 1)]
    return value.isNil ? run.results(.nil) : run.results(.number(index + 1), value)
  }

  private static func getMetatable(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    if case .string? = arguments.first, !run.isFirstEdition {
      return run.results(.table(run.library.stringMetatable))
    }
    guard case .table(let table) = try run.any(arguments, 0), let metatable = table.metatable else {
      return run.results(.nil)
    }
    let shown = metatable[Metamethod.metatable]
    return run.results(shown.isNil ? .table(metatable) : shown)
  }

  private static func setMetatable(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let table = try run.table(arguments, 0)
    if table.isReadOnly { throw run.failure("Attempt to modify a readonly table") }
    if let known = table.metatable, !known[Metamethod.metatable].isNil {
      throw run.failure("cannot change a protected metatable")
    }
    table.metatable = try run.any(arguments, 1).isNil ? nil : try run.table(arguments, 1)
    return run.results(.table(table))
  }

  private static func rawEqual(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let (one, two) = (try run.any(arguments, 0), try run.any(arguments, 1))
    try run.charge(min(one.length, two.length))
    return run.results(.boolean(one.isSame(as: two)))
  }

  private static func rawGet(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    guard arguments.count > 1 else { throw run.badArgument(1, "value expected") }
    let key = arguments[1].borrowed
    try run.charge(8 * key.length)
    return run.results(try run.borrowTable(arguments, 0).use { $0.value(for: key) })
  }

  private static func rawSet(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let table = try run.table(arguments, 0)
    try run.set(table, try run.any(arguments, 1), try run.any(arguments, 2))
    return run.results(.table(table))
  }

  private static let unpackedMax = 8_000

  private static func unpack(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let table = try run.borrowTable(arguments, 0)
    let first = try run.integer(arguments, 1, default: 1)
    let last = try run.integer(arguments, 2, default: table.use { $0.count })
    guard first <= last else { return .none }
    let (distance, isTooFar) = last.subtractingReportingOverflow(first)
    guard !isTooFar, distance < unpackedMax else { throw run.failure("too many results to unpack") }
    try run.charge(LuaExecutionCost.item * (distance + 1))
    return run.results(count: distance + 1) { offset in
      table.use { $0.value(for: .number(Double(first + offset))) }
    }
  }

  private static func select(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    if case .string(let word)? = arguments.first, word.count == 1, word[0] == UInt8(ascii: "#") {
      return run.results(.number(Double(arguments.count - 1)))
    }
    let place = try run.integer(arguments, 0)
    guard place != 0, place >= 1 - arguments.count else { throw run.badArgument(0, "index out of range") }
    let first = place < 0 ? arguments.count + place : min(place, arguments.count)
    return run.results(count: arguments.count - first) { arguments[first + $0] }
  }

  // MARK: - Types

  /// The names that scripts ask for most.
  private static let typeNames = (
    nil: LuaValue.text("nil"), number: LuaValue.text("number"), string: LuaValue.text("string"),
    table: LuaValue.text("table")
  )

  private static func type(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    switch try run.any(arguments, 0) {
    case .nil: run.results(typeNames.nil)
    case .number: run.results(typeNames.number)
    case .string: run.results(typeNames.string)
    case .table: run.results(typeNames.table)
    case let other: run.results(.text(other.typeName))
    }
  }

  private static func toString(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    run.results(.string(try run.text(try run.any(arguments, 0))))
  }

  private static func toNumber(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let value = try run.any(arguments, 0)
    let base = try run.integer(arguments, 1, default: 10)
    if base == 10 { return run.results(try run.number(value).map { .number($0) } ?? .nil) }
    guard (2...36).contains(base) else { throw run.badArgument(1, "base out of range") }
    let text = try run.string(arguments, 0)
    if !run.isFirstEdition { try run.charge(128 * min(text.count, 256)) }
    guard text.count <= 256, text.allSatisfy({ $0 < 0x80 }) else { return run.results(.nil) }
    let digits = String(decoding: text, as: UTF8.self).split(whereSeparator: \.isWhitespace)
    guard digits.count == 1,
      let number = run.isFirstEdition ? UInt64(digits[0], radix: base) : unsigned(digits[0], base: base)
    else { return run.results(.nil) }
    return run.results(.number(Double(number)))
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
  private static func collectGarbage(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults
  {
    run.results(.number(0))
  }

  /// Compiles the pieces that a function returns.
  private static func load(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    guard case .function? = arguments.first else { throw run.badArgument(0, "function expected") }
    var text: Bytes = []
    while case let piece = try run.call(arguments[0], []), !piece.isNil {
      try run.charge(piece.textUnits)
      guard let bytes = piece.bytes else {
        return run.results(.nil, .text("reader function must return a string"))
      }
      if bytes.isEmpty { break }
      try run.allocate(bytes.count)
      text += bytes
    }
    return try compile(text, run)
  }

  private static func loadString(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    try compile(try run.string(arguments, 0), run)
  }

  private static func compile(_ text: Bytes, _ run: LuaRun) throws(LuaError) -> LuaResults {
    try run.charge(LuaScript.units(of: text))
    try run.allocate(LuaScript.bytes(of: text))
    do throws(LuaSyntaxError) {
      return run.results(.function(run.makeClosure(try LuaScript(text, run.library.edition).main.code, [])))
    } catch {
      return run.results(.nil, .text(error.text))
    }
  }
}
