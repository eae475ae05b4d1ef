import RaftCore

/// A value of a script.
///
/// `@unchecked Sendable` because everything that a run creates stays on its thread, and libraries never
/// change once they are created.
package enum LuaValue: @unchecked Sendable {
  case `nil`
  case boolean(Bool)
  case number(Double)
  case string(Bytes)
  case table(LuaTable)
  case function(LuaFunction)
  /// `cjson.null`. Unlike nil, a table can hold it.
  case null
  /// A local variable that inner functions share. Scripts never see it.
  case cell(LuaUpvalueCell)

  /// Creates a string value.
  package static func text(_ text: String) -> LuaValue { .string(Bytes(text.utf8)) }

  /// Whether the value counts as true in a condition.
  @inline(__always) package var isTrue: Bool {
    switch self {
    case .nil, .boolean(false): false
    default: true
    }
  }

  /// Whether the value is nil.
  package var isNil: Bool { if case .nil = self { true } else { false } }

  /// The name of the value's type, as returned by `type`.
  package var typeName: String {
    switch self {
    case .nil: "nil"
    case .boolean: "boolean"
    case .number: "number"
    case .string: "string"
    case .table: "table"
    case .function: "function"
    case .null, .cell: "userdata"
    }
  }

  /// The number of bytes that must be read to compare or hash the value.
  var length: Int { if case .string(let bytes) = self { bytes.count } else { 0 } }

  /// The result of `#`, or nil if the value has no length.
  var count: Int? {
    switch self {
    case .string(let bytes): bytes.count
    case .table(let table): table.count
    default: nil
    }
  }

  /// Whether the value is a string or a number.
  var isText: Bool {
    switch self {
    case .string, .number: true
    default: false
    }
  }

  /// The value in a cell.
  var cellValue: LuaValue { if case .cell(let cell) = self { cell.value } else { self } }

  /// The cost of converting the value to text.
  var textUnits: Int {
    switch self {
    case .string(let bytes): bytes.count
    case .number(let number): LuaNumber.units(number)
    default: 0
    }
  }

  /// The string, or the number as text. Nil for other types.
  package var bytes: Bytes? {
    switch self {
    case .string(let bytes): bytes
    case .number(let number): LuaNumber.text(number)
    default: nil
    }
  }

  /// The number, or the string as a number. Nil for other types.
  package var double: Double? {
    switch self {
    case .number(let number): number
    case .string(let bytes): LuaNumber.parse(bytes)
    default: nil
    }
  }

  /// Whether both values are the same, ignoring metatables.
  func isSame(as other: LuaValue) -> Bool { lend { one in other.lend { one.isSame(as: $0) } } }
}

/// A variable that several functions share.
package final class LuaUpvalueCell {
  var value: LuaValue
  init(_ value: LuaValue) { self.value = value }
}

/// A function that scripts can call.
package class LuaFunction {
  /// The function's number within its run, in order of creation.
  let number: Int
  /// The order in which the function goes through a table, if it's the iterator of `pairs` or `ipairs`.
  let iteration: Iteration?

  enum Iteration {
    case pairs, items

    /// The name of the function.
    var name: StaticString { self == .pairs ? "next" : "ipairs" }
  }

  init(number: Int, iteration: Iteration? = nil) { (self.number, self.iteration) = (number, iteration) }
}

/// A function provided by a library.
package final class LuaNativeFunction: LuaFunction {
  /// The implementation of the function.
  package typealias Body = (LuaRun, LuaArguments) throws(LuaError) -> LuaResults

  let name: StaticString
  let body: Body

  /// Creates a function with a name.
  package init(_ name: StaticString, _ body: @escaping Body) {
    self.name = name
    self.body = body
    super.init(number: 0)
  }

  init(_ iteration: Iteration, _ body: @escaping Body) {
    name = iteration.name
    self.body = body
    super.init(number: 0, iteration: iteration)
  }
}

/// A function of the script, with the variables that it captures.
final class LuaClosure: LuaFunction {
  let code: LuaFunctionCode
  let upvalues: [LuaUpvalueCell]

  init(_ code: LuaFunctionCode, _ upvalues: [LuaUpvalueCell], number: Int) {
    self.code = code
    self.upvalues = upvalues
    super.init(number: number)
  }
}

/// An error that ends a script early.
package enum LuaError: Error {
  /// An error that `pcall` catches.
  case thrown(LuaValue)
  /// The run has used up its budget. Scripts can't catch this. Counter-example to letting `pcall` catch it: a
  /// script calls itself again forever.
  case exhausted
}
