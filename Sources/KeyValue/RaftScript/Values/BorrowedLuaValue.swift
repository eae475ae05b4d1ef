import RaftCore

/// A value that counts no references. It is valid only while a register, a table or ``LuaValue/lend(_:)`` holds the original, so
/// nobody may keep it while the script runs.
///
/// Swift retains a ``LuaValue`` whenever it passes one from memory to a function. That would take two thirds of a lookup.
enum BorrowedLuaValue {
  case `nil`
  case boolean(Bool)
  case number(Double)
  case string(LuaText)
  case table(Unmanaged<LuaTable>)
  case function(Unmanaged<LuaFunction>)
  case null

  var isNil: Bool { if case .nil = self { true } else { false } }

  /// The number of bytes that must be read to compare or hash the value.
  var length: Int { if case .string(let text) = self { text.count } else { 0 } }

  /// Whether both values are the same, ignoring metatables.
  @inline(__always) func isSame(as other: BorrowedLuaValue) -> Bool {
    switch (self, other) {
    case (.string(let one), .string(let two)): one.equals(two)
    case (.number(let one), .number(let two)): one == two
    case (.nil, .nil), (.null, .null): true
    case (.boolean(let one), .boolean(let two)): one == two
    case (.table(let one), .table(let two)): one.toOpaque() == two.toOpaque()
    case (.function(let one), .function(let two)): one.toOpaque() == two.toOpaque()
    default: false
    }
  }

  /// The value itself, with a copy of a string.
  var owned: LuaValue {
    switch self {
    case .nil: .nil
    case .boolean(let value): .boolean(value)
    case .number(let number): .number(number)
    case .string(let text): .string(text.array)
    case .table(let table): .table(table.takeUnretainedValue())
    case .function(let function): .function(function.takeUnretainedValue())
    case .null: .null
    }
  }
}

extension LuaValue {
  /// The borrowed form of a value that stays in a register or a table. Any other needs ``lend(_:)``.
  @inline(__always) var borrowed: BorrowedLuaValue {
    switch self {
    case .nil: .nil
    case .boolean(let value): .boolean(value)
    case .number(let number): .number(number)
    case .string(let bytes): .string(bytes.withText { $0 })
    case .table(let table): .table(.passUnretained(table))
    case .function(let function): .function(.passUnretained(function))
    case .null, .cell: .null
    }
  }

  /// The same for a string, without a jump for each type; nil for other values.
  @inline(__always) var borrowedString: LuaText? {
    if case .string(let bytes) = self { bytes.withText { $0 } } else { nil }
  }

  @inline(__always) func lend<Value, Failure>(_ body: (BorrowedLuaValue) throws(Failure) -> Value)
    throws(Failure) -> Value
  {
    defer { withExtendedLifetime(self) {} }
    return try body(borrowed)
  }
}

extension Unmanaged<LuaTable> {
  /// Lends the table to `body`, without retaining it.
  @inline(__always) func use<Value>(_ body: (LuaTable) -> Value) -> Value { _withUnsafeGuaranteedRef(body) }
}
