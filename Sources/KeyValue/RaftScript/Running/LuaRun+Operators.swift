import RaftCore

/// The metatable keys that change a table's behavior.
enum Metamethod {
  static let newIndex = LuaValue.text("__newindex")
  static let call = LuaValue.text("__call")
  static let equal = LuaValue.text("__eq")
  static let less = LuaValue.text("__lt")
  static let lessOrEqual = LuaValue.text("__le")
  static let concatenate = LuaValue.text("__concat")
  static let minus = LuaValue.text("__unm")
  static let text = LuaValue.text("__tostring")
  static let metatable = LuaValue.text("__metatable")
}

/// The arithmetic operations on two numbers.
enum ArithmeticOperation: String {
  case add = "+"
  case subtract = "-"
  case multiply = "*"
  case divide = "/"
  case modulo = "%"
  case power = "^"

  @inline(__always)
  func callAsFunction(_ one: Double, _ two: Double, _ run: LuaRun) throws(LuaError) -> Double {
    switch self {
    case .add: one + two
    case .subtract: one - two
    case .multiply: one * two
    case .divide: one / two
    case .modulo: one - (one / two).rounded(.down) * two
    case .power: run.isFirstEdition ? LuaMath.power(one, two) : try LuaRoundedMath.power(one, two, run)
    }
  }

  var instruction: LuaInstruction.Operation {
    switch self {
    case .add: .add
    case .subtract: .subtract
    case .multiply: .multiply
    case .divide: .divide
    case .modulo: .modulo
    case .power: .power
    }
  }

  var metamethod: LuaValue {
    switch self {
    case .add: .text("__add")
    case .subtract: .text("__sub")
    case .multiply: .text("__mul")
    case .divide: .text("__div")
    case .modulo: .text("__mod")
    case .power: .text("__pow")
    }
  }
}

extension LuaRun {
  func metamethod(_ name: LuaValue, of value: LuaValue) -> LuaValue {
    if case .table(let table) = value { table.metatable?[name] ?? .nil } else { .nil }
  }

  /// Converts a value to a number. The cost grows with the length of its text.
  func number(_ value: LuaValue) throws(LuaError) -> Double? {
    try charge(8 * value.length)
    if case .string = value { try chargeForSlowCase() }
    return value.double
  }

  /// Performs an operation on values that are not both numbers.
  func calculate(
    _ operation: ArithmeticOperation, _ one: LuaValue, _ two: LuaValue,
    _ titles: (LuaVariableDescription?, LuaVariableDescription?)
  ) throws(LuaError) -> LuaValue {
    if let one = try number(one), let two = try number(two) { return .number(try operation(one, two, self)) }
    if let result = try callEither(operation.metamethod, one, two) { return result }
    let (wrong, title) = one.double == nil ? (one, titles.0) : (two, titles.1)
    throw failure("attempt to perform arithmetic on \(describe(wrong, title))")
  }

  private func callEither(
    _ name: LuaValue, _ one: LuaValue, _ two: LuaValue
  ) throws(LuaError) -> LuaValue? {
    var handler = metamethod(name, of: one)
    if handler.isNil { handler = metamethod(name, of: two) }
    return handler.isNil ? nil : try call(handler, one, two)
  }

  func negate(_ value: LuaValue, _ title: LuaVariableDescription?) throws(LuaError) -> LuaValue {
    if let number = try number(value) { return .number(-number) }
    if let result = try callEither(Metamethod.minus, value, value) { return result }
    throw failure("attempt to perform arithmetic on \(describe(value, title))")
  }

  func concatenate(
    _ one: LuaValue, _ two: LuaValue, _ titles: (LuaVariableDescription?, LuaVariableDescription?)
  ) throws(LuaError) -> LuaValue {
    if let result = try callEither(Metamethod.concatenate, one, two) { return result }
    let (wrong, title) = one.bytes == nil ? (one, titles.0) : (two, titles.1)
    throw failure("attempt to concatenate \(describe(wrong, title))")
  }

  /// Compares two values that are not the same.
  func isEqualByMetatable(_ one: LuaValue, _ two: LuaValue) throws(LuaError) -> Bool {
    guard case .table(let first) = one, case .table(let second) = two, let metatable = first.metatable else {
      return false
    }
    try chargeForSlowCase()
    let handler = metatable[Metamethod.equal]
    guard !handler.isNil, handler.isSame(as: second.metatable?[Metamethod.equal] ?? .nil) else {
      return false
    }
    return try call(handler, one, two).isTrue
  }

  func isLess(_ one: LuaValue, _ two: LuaValue, orEqual: Bool = false) throws(LuaError) -> Bool {
    switch (one, two) {
    case (.number(let one), .number(let two)): return orEqual ? one <= two : one < two
    case (.string(let one), .string(let two)):
      return one.withText { one in two.withText { orEqual ? !$0.precedes(one) : one.precedes($0) } }
    default: break
    }
    if let result = try callEither(orEqual ? Metamethod.lessOrEqual : Metamethod.less, one, two) {
      return result.isTrue
    }
    if orEqual, let result = try callEither(Metamethod.less, two, one) { return !result.isTrue }
    let (first, second) = (one.typeName, two.typeName)
    throw failure(
      first == second
        ? "attempt to compare two \(first) values" : "attempt to compare \(first) with \(second)")
  }

  /// Returns a value in the form that `tostring` writes.
  func text(_ value: LuaValue) throws(LuaError) -> Bytes {
    let handler = metamethod(Metamethod.text, of: value)
    if !handler.isNil {
      guard let text = try call(handler, [value]).bytes else {
        throw failure("'tostring' must return a string to 'print'")
      }
      return text
    }
    // Tables and functions are identified by number, because memory addresses differ between machines.
    switch value {
    case .nil: return Bytes("nil".utf8)
    case .boolean(let value): return Bytes(String(value).utf8)
    case .table(let table): return Bytes("table: \(Self.address(table.number))".utf8)
    case .function(let function): return Bytes("function: \(Self.address(function.number))".utf8)
    case .null, .cell: return Bytes("userdata: NULL".utf8)
    case .number, .string:
      try charge(value.textUnits)
      return value.bytes ?? []
    }
  }

  private static func address(_ number: Int) -> String {
    let digits = String(number, radix: 16)
    return "0x" + String(repeating: "0", count: max(0, 8 - digits.count)) + digits
  }
}
