import RaftCore

/// A part of a script that has a value. The base class is `nil`, and subclasses override what differs.
///
/// Expressions never change once a script is compiled, and hold no state of a run.
class Expression {
  /// The line of the expression, for messages.
  let line: Int
  /// The nesting depth, which determines how much of the stack the expression needs.
  var depth = 1

  init(line: Int) { self.line = line }

  func value(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> LuaValue { .nil }
  /// Returns all values, if there can be more than one.
  func values(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> [LuaValue] { [try value(frame, run)] }
  var hasManyValues: Bool { false }
  /// The name of the expression in messages.
  var title: String? { nil }
}

extension [Expression] {
  /// Returns the values of a list. The last expression may have many.
  func values(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> [LuaValue] {
    guard let last else { return [] }
    try run.charge(Work.item * count)
    if count == 1, last.hasManyValues { return try last.values(frame, run) }
    var values: [LuaValue] = []
    values.reserveCapacity(count)
    for expression in dropLast() { values.append(try expression.value(frame, run)) }
    if last.hasManyValues {
      values += try run.copying(try last.values(frame, run))
    } else {
      values.append(try last.value(frame, run))
    }
    return values
  }
}

final class Constant: Expression {
  let constant: LuaValue
  init(_ constant: LuaValue, line: Int) {
    self.constant = constant
    super.init(line: line)
  }
  override func value(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> LuaValue { constant }
}

/// A local variable of the current function.
final class LocalName: Expression {
  let name: Bytes
  let variable: Variable
  init(_ name: Bytes, _ variable: Variable, line: Int) {
    (self.name, self.variable) = (name, variable)
    super.init(line: line)
  }
  override func value(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> LuaValue { frame[variable] }
  override var title: String? { "local '\(String(decoding: name, as: UTF8.self))'" }
}

/// A local variable of an enclosing function.
final class OuterName: Expression {
  let name: Bytes
  let index: Int
  init(_ name: Bytes, _ index: Int, line: Int) {
    (self.name, self.index) = (name, index)
    super.init(line: line)
  }
  override func value(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> LuaValue {
    frame.upvalues[index].value
  }
  override var title: String? { "upvalue '\(String(decoding: name, as: UTF8.self))'" }
}

final class GlobalName: Expression {
  let name: Bytes
  init(_ name: Bytes, line: Int) {
    self.name = name
    super.init(line: line)
  }
  override func value(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> LuaValue {
    try run.charge(Work.node)
    if let value = run.global(name) { return value }
    let text = String(decoding: name, as: UTF8.self)
    throw run.failure("Script attempted to access nonexistent global variable '\(text)'", at: line)
  }
  override var title: String? { "global '\(String(decoding: name, as: UTF8.self))'" }
}

/// `...`
final class Rest: Expression {
  override func value(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> LuaValue { frame.rest.first ?? .nil }
  override func values(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> [LuaValue] {
    try run.charge(Work.node + 16 * frame.rest.count)
    return frame.rest
  }
  override var hasManyValues: Bool { true }
}

/// An expression in parentheses, which has exactly one value.
final class Single: Expression {
  let inner: Expression
  init(_ inner: Expression) {
    self.inner = inner
    super.init(line: inner.line)
  }
  override func value(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> LuaValue {
    try run.charge(Work.item)
    return try inner.value(frame, run)
  }
}

final class FunctionExpression: Expression {
  let code: FunctionCode
  init(_ code: FunctionCode) {
    self.code = code
    super.init(line: code.line)
    depth = 1 + code.body.depth
  }
  override func value(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> LuaValue {
    try run.charge(Work.object + Work.entry * code.captures.count)
    let cells = code.captures.map { capture -> LuaCell in
      switch capture {
      case .outer(let index): return frame.upvalues[index]
      case .variable(let variable):
        if case .cell(let cell) = frame.slots[variable.slot] { return cell }
        return LuaCell(frame.slots[variable.slot])
      }
    }
    return .function(run.makeClosure(code, cells))
  }
}

final class Index: Expression {
  let object: Expression
  let key: Expression
  init(_ object: Expression, _ key: Expression, line: Int) {
    (self.object, self.key) = (object, key)
    super.init(line: line)
  }
  override func value(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> LuaValue {
    let (object, key) = (try object.value(frame, run), try key.value(frame, run))
    run.line = line
    return try run.index(object, key, title: self.object)
  }
  override var title: String? {
    guard let key = key as? Constant, case .string(let name) = key.constant else { return nil }
    return "field '\(String(decoding: name.prefix(80), as: UTF8.self))'"
  }
}

final class Call: Expression {
  let function: Expression
  /// The method to call, if the function is an object.
  let method: LuaValue?
  let arguments: [Expression]
  init(_ function: Expression, method: LuaValue? = nil, _ arguments: [Expression], line: Int) {
    (self.function, self.method, self.arguments) = (function, method, arguments)
    super.init(line: line)
  }
  override func value(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> LuaValue {
    try values(frame, run).first ?? .nil
  }
  override func values(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> [LuaValue] {
    var called = try function.value(frame, run)
    var list: [LuaValue]
    if let method {
      run.line = line
      let object = called
      called = try run.index(object, method, title: function)
      list = [object]
      list += try arguments.values(frame, run)
    } else {
      list = try arguments.values(frame, run)
    }
    run.line = line
    return try run.call(called, list, title: self)
  }
  override var hasManyValues: Bool { true }
  override var title: String? {
    guard let method, case .string(let name) = method else { return function.title }
    return "method '\(String(decoding: name, as: UTF8.self))'"
  }
}

final class Arithmetic: Expression {
  let operation: ArithmeticOperation
  let left: Expression
  let right: Expression
  init(_ operation: ArithmeticOperation, _ left: Expression, _ right: Expression, line: Int) {
    (self.operation, self.left, self.right) = (operation, left, right)
    super.init(line: line)
  }
  override func value(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> LuaValue {
    let (one, two) = (try left.value(frame, run), try right.value(frame, run))
    run.line = line
    try run.charge(Work.node)
    if case .number(let one) = one, case .number(let two) = two {
      return .number(try operation(one, two, run))
    }
    return try run.calculate(operation, one, two, (left, right))
  }
}

final class Comparison: Expression {
  enum Operator { case equal, unequal, less, lessOrEqual, greater, greaterOrEqual }
  let comparison: Operator
  let left: Expression
  let right: Expression
  init(_ comparison: Operator, _ left: Expression, _ right: Expression, line: Int) {
    (self.comparison, self.left, self.right) = (comparison, left, right)
    super.init(line: line)
  }
  override func value(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> LuaValue {
    let (one, two) = (try left.value(frame, run), try right.value(frame, run))
    run.line = line
    try run.charge(Work.node + min(one.length, two.length))
    switch comparison {
    case .equal: return .boolean(try run.isEqual(one, two))
    case .unequal: return .boolean(try !run.isEqual(one, two))
    case .less: return .boolean(try run.isLess(one, two))
    case .lessOrEqual: return .boolean(try run.isLess(one, two, orEqual: true))
    case .greater: return .boolean(try run.isLess(two, one))
    case .greaterOrEqual: return .boolean(try run.isLess(two, one, orEqual: true))
    }
  }
}

/// `and` and `or`. The right side is evaluated only if the left side does not decide the result.
final class Choice: Expression {
  let left: Expression
  let right: Expression
  let isAnd: Bool
  init(_ left: Expression, _ right: Expression, isAnd: Bool, line: Int) {
    (self.left, self.right, self.isAnd) = (left, right, isAnd)
    super.init(line: line)
  }
  override func value(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> LuaValue {
    try run.charge(Work.node)
    let first = try left.value(frame, run)
    return first.isTrue == isAnd ? try right.value(frame, run) : first
  }
}

final class Unary: Expression {
  enum Operator { case not, minus, length }
  let operation: Operator
  let operand: Expression
  init(_ operation: Operator, _ operand: Expression, line: Int) {
    (self.operation, self.operand) = (operation, operand)
    super.init(line: line)
  }
  override func value(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> LuaValue {
    let value = try operand.value(frame, run)
    run.line = line
    try run.charge(Work.node)
    switch (operation, value) {
    case (.not, _): return .boolean(!value.isTrue)
    case (.minus, .number(let number)): return .number(-number)
    case (.minus, _): return try run.negate(value, operand)
    case (.length, .string(let bytes)): return .number(Double(bytes.count))
    case (.length, .table(let table)): return .number(Double(table.count))
    case (.length, _): throw run.failure("attempt to get length of \(run.describe(value, operand))", at: line)
    }
  }
}

/// A sequence of `..` operators with all its parts.
final class Concatenation: Expression {
  let parts: [Expression]
  init(_ parts: [Expression], line: Int) {
    self.parts = parts
    super.init(line: line)
  }
  override func value(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> LuaValue {
    var values: [LuaValue] = []
    for part in parts {
      values.append(try part.value(frame, run))
      if case .number(let number)? = values.last { try run.charge(LuaNumber.units(number)) }
    }
    run.line = line
    var result = values.removeLast()
    while let left = values.popLast() {
      // The strings are joined at once, unless a metatable defines the operation.
      var strings: [Bytes] = []
      if let last = result.bytes, let text = left.bytes {
        strings = [last, text]
        while let text = values.last?.bytes {
          strings.append(text)
          values.removeLast()
        }
        let count = strings.reduce(0) { $0 + $1.count }
        try run.charge(Work.object + Work.node * strings.count + 2 * count)
        try run.allocate(count)
        result = .string(strings.count == 2 ? text + last : Bytes(strings.reversed().joined()))
      } else {
        result = try run.concatenate(left, result, (parts[values.count], parts[values.count + 1]))
      }
    }
    return result
  }
}

/// `{ … }`
final class TableExpression: Expression {
  /// The fields. Those without a key get the next number.
  let fields: [(key: Expression?, value: Expression)]
  init(_ fields: [(key: Expression?, value: Expression)], line: Int) {
    self.fields = fields
    super.init(line: line)
  }
  override func value(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> LuaValue {
    var (items, pairs): ([LuaValue], [(key: LuaValue, value: LuaValue)]) = ([], [])
    // A deposit, because a field may raise an error, or recurse, before the table is charged.
    let deposit = Work.item * fields.count
    try run.charge(deposit)
    for (place, field) in fields.enumerated() {
      if let key = field.key {
        pairs.append((try key.value(frame, run), try field.value.value(frame, run)))
      } else if place == fields.count - 1, field.value.hasManyValues {
        items += try field.value.values(frame, run)
      } else {
        items.append(try field.value.value(frame, run))
      }
    }
    run.line = line
    run.unitsLeft += deposit
    let table = try run.makeTable(items)
    for pair in pairs { try run.set(table, pair.key, pair.value) }
    return .table(table)
  }
}
