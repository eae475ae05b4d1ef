import RaftCore

/// A part of a script that has a value, and writes the instructions that compute it. The base class is `nil`, and
/// subclasses override what differs.
class LuaExpression {
  /// The line of the expression, for messages.
  let line: Int
  /// The nesting depth, which determines how much of the stack the compiler needs.
  var depth = 1

  init(line: Int) { self.line = line }

  /// Computes the value into a register. If that belongs to a variable, only the last instruction may change it.
  final func write(to target: Int, _ code: LuaInstructionEmitter) { code.scope { compute(target, code) } }

  fileprivate func compute(_ target: Int, _ code: LuaInstructionEmitter) {
    code.add(.move, target, code.constant(.nil))
  }

  /// Returns an operand that holds the value until the current scope ends.
  func operand(_ code: LuaInstructionEmitter) -> Int {
    let register = code.reserve()
    write(to: register, code)
    return register
  }

  /// Computes all values as the open values. Returns false, and writes nothing, if there is always exactly one.
  func writeOpen(_ code: LuaInstructionEmitter) -> Bool { false }

  /// Returns jumps that are taken if the value's truth equals `truth`.
  func jumps(if truth: Bool, _ code: LuaInstructionEmitter) -> [Int] {
    code.scope { [code.add(.test, 0, operand(code), flag: truth)] }
  }

  var title: LuaVariableDescription? { nil }
}

final class ConstantExpression: LuaExpression {
  let constant: LuaValue
  init(_ constant: LuaValue, line: Int) {
    self.constant = constant
    super.init(line: line)
  }
  fileprivate override func compute(_ target: Int, _ code: LuaInstructionEmitter) {
    code.add(.move, target, operand(code))
  }
  override func operand(_ code: LuaInstructionEmitter) -> Int { code.constant(constant) }
}

/// A local variable of the current function.
final class LocalVariableExpression: LuaExpression {
  let name: Bytes
  let variable: LuaLocalVariable
  init(_ name: Bytes, _ variable: LuaLocalVariable, line: Int) {
    (self.name, self.variable) = (name, variable)
    super.init(line: line)
  }
  fileprivate override func compute(_ target: Int, _ code: LuaInstructionEmitter) {
    code.add(variable.isShared ? .loadCell : .move, target, variable.slot)
  }
  /// Copies only a shared variable, because no other can change within an expression.
  override func operand(_ code: LuaInstructionEmitter) -> Int {
    variable.isShared ? super.operand(code) : variable.slot
  }
  override var title: LuaVariableDescription? { LuaVariableDescription(kind: .local, name: name) }
}

/// A local variable of an enclosing function.
final class UpvalueExpression: LuaExpression {
  let name: Bytes
  let index: Int
  init(_ name: Bytes, _ index: Int, line: Int) {
    (self.name, self.index) = (name, index)
    super.init(line: line)
  }
  fileprivate override func compute(_ target: Int, _ code: LuaInstructionEmitter) {
    code.add(.loadOuter, target, detail: index)
  }
  override var title: LuaVariableDescription? { LuaVariableDescription(kind: .upvalue, name: name) }
}

final class GlobalVariableExpression: LuaExpression {
  let name: Bytes
  init(_ name: Bytes, line: Int) {
    self.name = name
    super.init(line: line)
  }
  fileprivate override func compute(_ target: Int, _ code: LuaInstructionEmitter) {
    let key = code.constant(.string(name))
    code.charge(LuaExecutionCost.node)
    code.add(.loadGlobal, target, key, guess: code.guess(for: key), line: line)
  }
  override var title: LuaVariableDescription? { LuaVariableDescription(kind: .global, name: name) }
}

/// `...`
final class VarargExpression: LuaExpression {
  fileprivate override func compute(_ target: Int, _ code: LuaInstructionEmitter) {
    code.add(.loadRest, target)
  }
  override func writeOpen(_ code: LuaInstructionEmitter) -> Bool {
    code.charge(LuaExecutionCost.node)
    code.add(.openRest)
    return true
  }
}

/// An expression in parentheses, which has exactly one value.
final class ParenthesizedExpression: LuaExpression {
  let inner: LuaExpression
  init(_ inner: LuaExpression) {
    self.inner = inner
    super.init(line: inner.line)
  }
  fileprivate override func compute(_ target: Int, _ code: LuaInstructionEmitter) {
    code.charge(LuaExecutionCost.item)
    inner.write(to: target, code)
  }
  override func jumps(if truth: Bool, _ code: LuaInstructionEmitter) -> [Int] {
    code.charge(LuaExecutionCost.item)
    return inner.jumps(if: truth, code)
  }
}

final class FunctionExpression: LuaExpression {
  let function: LuaFunctionCode
  init(_ function: LuaFunctionCode, line: Int) {
    self.function = function
    super.init(line: line)
    depth = 1 + function.layout.depth
  }
  fileprivate override func compute(_ target: Int, _ code: LuaInstructionEmitter) {
    code.charge(LuaExecutionCost.object + LuaExecutionCost.entry * function.captures.count)
    code.add(.makeClosure, target, detail: code.function(function))
  }
}

final class IndexExpression: LuaExpression {
  let object: LuaExpression
  let key: LuaExpression
  init(_ object: LuaExpression, _ key: LuaExpression, line: Int) {
    (self.object, self.key) = (object, key)
    super.init(line: line)
  }
  fileprivate override func compute(_ target: Int, _ code: LuaInstructionEmitter) {
    let operand = object.operand(code)
    if object is GlobalVariableExpression, key is ConstantExpression { code.flagLastInstruction() }
    code.load(key.operand(code), of: operand, object, to: target, line: line)
  }
  override var title: LuaVariableDescription? {
    guard let key = key as? ConstantExpression, case .string(let name) = key.constant else { return nil }
    return LuaVariableDescription(kind: .field, name: name)
  }
}

final class CallExpression: LuaExpression {
  let function: LuaExpression
  /// The method to call, if the function is an object.
  let method: Bytes?
  let arguments: [LuaExpression]
  private let calledTitle: LuaVariableDescription?
  init(_ function: LuaExpression, method: Bytes? = nil, _ arguments: [LuaExpression], line: Int) {
    (self.function, self.method, self.arguments) = (function, method, arguments)
    calledTitle = method.map { LuaVariableDescription(kind: .method, name: $0) } ?? function.title
    super.init(line: line)
  }
  fileprivate override func compute(_ target: Int, _ code: LuaInstructionEmitter) {
    write(.call, target, code)
  }
  override func writeOpen(_ code: LuaInstructionEmitter) -> Bool {
    code.scope { write(.callOpen, 0, code) }
    return true
  }
  private func write(_ operation: LuaInstruction.Operation, _ target: Int, _ code: LuaInstructionEmitter) {
    let called = code.reserve()
    if let method {
      let object = code.reserve()
      function.write(to: object, code)
      code.load(code.constant(.string(method)), of: object, function, to: called, line: line)
    } else {
      function.write(to: called, code)
    }
    let isOpen = code.write(arguments, gatheringFrom: called + 1)
    code.add(
      operation, target, called, code.free - called - 1, detail: code.titles([self]), flag: isOpen, line: line
    )
  }
  override var title: LuaVariableDescription? { calledTitle }
}

final class ArithmeticExpression: LuaExpression {
  let operation: ArithmeticOperation
  let left: LuaExpression
  let right: LuaExpression
  init(_ operation: ArithmeticOperation, _ left: LuaExpression, _ right: LuaExpression, line: Int) {
    (self.operation, self.left, self.right) = (operation, left, right)
    super.init(line: line)
  }
  fileprivate override func compute(_ target: Int, _ code: LuaInstructionEmitter) {
    let (one, two) = (left.operand(code), right.operand(code))
    code.charge(LuaExecutionCost.node)
    code.add(operation.instruction, target, one, two, detail: code.titles([left, right]), line: line)
  }
}

final class ComparisonExpression: LuaExpression {
  enum Operator { case equal, unequal, less, lessOrEqual, greater, greaterOrEqual }
  let comparison: Operator
  let left: LuaExpression
  let right: LuaExpression
  init(_ comparison: Operator, _ left: LuaExpression, _ right: LuaExpression, line: Int) {
    (self.comparison, self.left, self.right) = (comparison, left, right)
    super.init(line: line)
  }
  fileprivate override func compute(_ target: Int, _ code: LuaInstructionEmitter) {
    let holds = jumps(if: true, code)
    code.add(.move, target, code.constant(.boolean(false)))
    let end = code.add(.jump)
    code.direct(holds)
    code.add(.move, target, code.constant(.boolean(true)))
    code.direct([end])
  }
  override func jumps(if truth: Bool, _ code: LuaInstructionEmitter) -> [Int] {
    code.scope {
      let (one, two) = (left.operand(code), right.operand(code))
      code.charge(LuaExecutionCost.node)
      switch comparison {
      case .equal: return [code.add(.equal, 0, one, two, flag: truth, line: line)]
      case .unequal: return [code.add(.equal, 0, one, two, flag: !truth, line: line)]
      case .less: return [code.add(.less, 0, one, two, flag: truth, line: line)]
      case .lessOrEqual: return [code.add(.lessOrEqual, 0, one, two, flag: truth, line: line)]
      case .greater: return [code.add(.less, 0, two, one, flag: truth, line: line)]
      case .greaterOrEqual: return [code.add(.lessOrEqual, 0, two, one, flag: truth, line: line)]
      }
    }
  }
}

/// `and` and `or`. The right side is evaluated only if the left side does not decide the result.
final class LogicalExpression: LuaExpression {
  let left: LuaExpression
  let right: LuaExpression
  let isAnd: Bool
  init(_ left: LuaExpression, _ right: LuaExpression, isAnd: Bool, line: Int) {
    (self.left, self.right, self.isAnd) = (left, right, isAnd)
    super.init(line: line)
  }
  fileprivate override func compute(_ target: Int, _ code: LuaInstructionEmitter) {
    // Counter-example to computing the left side into a variable: `a = b and a`.
    let result = target < code.slotCount ? code.reserve() : target
    code.charge(LuaExecutionCost.node)
    left.write(to: result, code)
    let decided = code.add(.test, 0, result, flag: !isAnd)
    right.write(to: result, code)
    code.direct([decided])
    if result != target { code.add(.move, target, result) }
  }
  override func jumps(if truth: Bool, _ code: LuaInstructionEmitter) -> [Int] {
    code.charge(LuaExecutionCost.node)
    let decided = left.jumps(if: !isAnd, code)
    let others = right.jumps(if: truth, code)
    if truth != isAnd { return decided + others }
    code.direct(decided)
    return others
  }
}

final class UnaryExpression: LuaExpression {
  /// `not`, `minus` or `length`.
  let operation: LuaInstruction.Operation
  let inner: LuaExpression
  init(_ operation: LuaInstruction.Operation, _ inner: LuaExpression, line: Int) {
    (self.operation, self.inner) = (operation, inner)
    super.init(line: line)
  }
  fileprivate override func compute(_ target: Int, _ code: LuaInstructionEmitter) {
    let value = inner.operand(code)
    code.charge(LuaExecutionCost.node)
    code.add(operation, target, value, detail: code.titles([inner]), line: line)
  }
}

/// A sequence of `..` operators with all its parts.
final class ConcatenationExpression: LuaExpression {
  let parts: [LuaExpression]
  init(_ parts: [LuaExpression], line: Int) {
    self.parts = parts
    super.init(line: line)
  }
  fileprivate override func compute(_ target: Int, _ code: LuaInstructionEmitter) {
    let first = code.free
    for part in parts {
      let register = code.reserve()
      part.write(to: register, code)
      code.add(.payText, 0, register)
    }
    code.add(.concatenate, target, first, parts.count, detail: code.titles(parts), line: line)
  }
}

/// `{ … }`
final class TableExpression: LuaExpression {
  /// The fields. Those without a key get the next number.
  let fields: [(key: LuaExpression?, value: LuaExpression)]
  init(_ fields: [(key: LuaExpression?, value: LuaExpression)], line: Int) {
    self.fields = fields
    super.init(line: line)
  }
  fileprivate override func compute(_ target: Int, _ code: LuaInstructionEmitter) {
    // A deposit, because a field may raise an error, or recurse, before the table is charged.
    code.charge(LuaExecutionCost.item * fields.count)
    let pairCount = fields.count { $0.key != nil }
    let first = code.reserve(2 * pairCount)
    let items = code.free
    var (pair, isOpen) = (first, false)
    for (place, field) in fields.enumerated() {
      if let key = field.key {
        key.write(to: pair, code)
        field.value.write(to: pair + 1, code)
        pair += 2
      } else if place == fields.count - 1, field.value.writeOpen(code) {
        code.add(.gather, 0, items, code.free - items)
        isOpen = true
      } else {
        field.value.write(to: code.reserve(), code)
      }
    }
    code.add(.makeTable, target, first, pairCount, detail: fields.count - pairCount, flag: isOpen, line: line)
  }
}
