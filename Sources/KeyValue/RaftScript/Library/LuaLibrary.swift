import RaftCore

/// The functions available to scripts by name. Many runs share them, because no script can change them.
package final class LuaLibrary: @unchecked Sendable {
  typealias Functions = [LuaNativeFunction]

  /// The behavior of scripts. Logs hold scripts that ran in earlier editions, so their results and charges must never
  /// change.
  package enum BehaviorVersion: Int, CaseIterable, Sendable {
    case first
    /// It is closer to Redis: it rounds correctly, recurses deeper, and has more names and formats. It also
    /// charges less for instructions, calls, shared variables and joining strings.
    case second
    /// A function with `...` also has the local variable `arg`, as in Lua 5.0.
    case third
    /// A line may end with CRLF also inside a string, where it stands for LF.
    case fourth
  }

  package let edition: BehaviorVersion
  let globals = LuaTable()
  /// The metatable of strings.
  let stringMetatable = LuaTable()
  /// The functions that serve as methods of strings.
  let strings: LuaValue

  /// Creates a library with Lua's own functions and those of `cjson`, `cmsgpack`, `struct` and `bit`.
  ///
  /// - Parameters:
  ///   - edition: The behavior of the runs that use it.
  ///   - additions: Tables with the host's functions, by name.
  package init(_ edition: BehaviorVersion = .second, adding additions: [(name: String, table: LuaTable)] = [])
  {
    self.edition = edition
    let strings = Self.table(LuaStringLibrary.functions)
    self.strings = .table(strings)
    Self.fill(globals, LuaBaseLibrary.functions)
    globals["string"] = self.strings
    globals["table"] = .table(Self.table(LuaTableLibrary.functions))
    globals["math"] = .table(Self.table(LuaMath.functions))
    globals["bit"] = .table(Self.table(LuaBitLibrary.functions))
    globals["struct"] = .table(Self.table(LuaStructLibrary.functions))
    globals["cmsgpack"] = .table(Self.table(MessagePack.functions))
    let json = Self.table(LuaJSON.functions)
    json["null"] = .null
    globals["cjson"] = .table(json)
    if case .table(let math) = globals["math"] {
      math["pi"] = .number(.pi)
      math["huge"] = .number(.infinity)
    }
    globals["_VERSION"] = .text("Lua 5.1")
    if edition != .first { addSecondEdition() }
    for addition in additions { globals[addition.name] = .table(addition.table) }
    globals["_G"] = .table(globals)
    globals.protect()
    stringMetatable["__index"] = self.strings
    stringMetatable.protect()
  }

  /// Adds the names that the first edition lacks, and replaces its inexact functions.
  private func addSecondEdition() {
    func library(_ name: String) -> LuaTable {
      if case .table(let table) = globals[name] { table } else { LuaTable() }
    }
    Self.fill(globals, LuaBaseLibrary.laterFunctions)
    Self.fill(library("table"), LuaTableLibrary.laterFunctions)
    Self.fill(library("math"), LuaRoundedMath.functions)
    Self.fill(library("cjson"), LuaCJSONSettings.laterFunctions)
    library("math")["mod"] = library("math")["fmod"]
    library("string")["gfind"] = library("string")["gmatch"]
    for (name, version) in [("cjson", "2.1.0"), ("cmsgpack", "lua-cmsgpack 0.4.0")] {
      library(name)["_NAME"] = .text(name)
      library(name)["_VERSION"] = .text(version)
    }
  }

  /// Returns a table of functions.
  package static func table(_ functions: [LuaNativeFunction]) -> LuaTable {
    let table = LuaTable()
    fill(table, functions)
    return table
  }

  private static func fill(_ table: LuaTable, _ functions: Functions) {
    for function in functions { table[function.name.description] = .function(function) }
  }
}

/// Access to the arguments of a library function.
extension LuaRun {
  func badArgument(_ place: Int, _ reason: String) -> LuaError {
    failure("bad argument #\(place + 1) to '\(functionName)' (\(reason))")
  }

  private func badType(_ arguments: LuaArguments, _ place: Int, _ expected: String) -> LuaError {
    let found = place < arguments.count ? arguments[place].typeName : "no value"
    return badArgument(place, "\(expected) expected, got \(found)")
  }

  /// Returns the argument at `place` as a string.
  package func string(_ arguments: LuaArguments, _ place: Int) throws(LuaError) -> Bytes {
    if place < arguments.count, case .string(let bytes) = arguments[place] { return bytes }
    guard place < arguments.count, case .number(let number) = arguments[place] else {
      throw badType(arguments, place, "string")
    }
    try charge(LuaNumber.units(number))
    return LuaNumber.text(number)
  }

  /// Returns the same without counting a reference. It is valid until the function returns, and replaces a number.
  @inline(__always) func borrowString(_ arguments: LuaArguments, _ place: Int) throws(LuaError) -> LuaText {
    if place < arguments.count, let text = arguments[place].borrowedString { return text }
    arguments.replace(place, with: .string(try string(arguments, place)))
    return arguments[place].borrowedString ?? LuaText("")
  }

  /// Returns the argument at `place` as a number.
  @inline(__always) package func number(_ arguments: LuaArguments, _ place: Int) throws(LuaError) -> Double {
    if place < arguments.count, case .number(let number) = arguments[place] { return number }
    return try convertedNumber(arguments, place)
  }

  @inline(never) private func convertedNumber(_ arguments: LuaArguments, _ place: Int) throws(LuaError)
    -> Double
  {
    guard place < arguments.count, let number = try number(arguments[place]) else {
      throw badType(arguments, place, "number")
    }
    return number
  }

  /// Returns the argument at `place` as an integer, or a default if it is missing.
  func integer(_ arguments: LuaArguments, _ place: Int, default standard: Int? = nil) throws(LuaError) -> Int
  {
    if let standard, place >= arguments.count || arguments[place].isNil { return standard }
    return LuaNumber.int(try number(arguments, place))
  }

  /// Returns the argument at `place` as a table.
  func table(_ arguments: LuaArguments, _ place: Int) throws(LuaError) -> LuaTable {
    try borrowTable(arguments, place).takeUnretainedValue()
  }

  @inline(__always) func borrowTable(_ arguments: LuaArguments, _ place: Int) throws(LuaError) -> Unmanaged<
    LuaTable
  > {
    guard place < arguments.count, case .table(let table) = arguments[place].borrowed else {
      throw badType(arguments, place, "table")
    }
    return table
  }

  /// Returns the argument at `place`, which may be nil but not missing.
  func any(_ arguments: LuaArguments, _ place: Int) throws(LuaError) -> LuaValue {
    guard place < arguments.count else { throw badArgument(place, "value expected") }
    return arguments[place]
  }
}
