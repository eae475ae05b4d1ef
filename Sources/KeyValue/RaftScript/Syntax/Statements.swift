/// A part of a script that performs an action, and writes the instructions for it. The base class does nothing, and
/// subclasses override that.
class LuaStatement {
  let line: Int
  var depth = 1

  init(line: Int) { self.line = line }

  func write(_ code: LuaInstructionEmitter) {}
}

/// A sequence of statements.
final class LuaBlock {
  let statements: [LuaStatement]
  let depth: Int

  init(_ statements: [LuaStatement]) {
    self.statements = statements
    depth = 1 + statements.reduce(0) { max($0, $1.depth) }
  }

  func write(_ code: LuaInstructionEmitter) {
    for statement in statements {
      code.charge(LuaExecutionCost.node)
      code.scope { statement.write(code) }
    }
  }

  /// Writes the body of a loop whose variables are in their registers, and returns its label.
  @discardableResult func writeInLoop(_ variables: [LuaLocalVariable] = [], _ code: LuaInstructionEmitter)
    -> Int
  {
    let start = code.label()
    for variable in variables { code.declare(variable, from: variable.slot) }
    code.charge(LuaExecutionCost.node)
    write(code)
    return start
  }
}

final class LocalStatement: LuaStatement {
  let variables: [LuaLocalVariable]
  let values: [LuaExpression]
  init(_ variables: [LuaLocalVariable], _ values: [LuaExpression], line: Int) {
    (self.variables, self.values) = (variables, values)
    super.init(line: line)
  }
  override func write(_ code: LuaInstructionEmitter) {
    if variables.count == 1, values.count == 1 {
      values[0].write(to: variables[0].slot, code)
      code.declare(variables[0], from: variables[0].slot)
    } else {
      code.charge(LuaExecutionCost.item * variables.count)
      let first = code.write(values, count: variables.count)
      for (place, variable) in variables.enumerated() { code.declare(variable, from: first + place) }
    }
  }
}

/// `local function`, which allows the function to refer to itself.
final class LocalFunctionStatement: LuaStatement {
  let variable: LuaLocalVariable
  let function: FunctionExpression
  init(_ variable: LuaLocalVariable, _ function: FunctionExpression, line: Int) {
    (self.variable, self.function) = (variable, function)
    super.init(line: line)
  }
  override func write(_ code: LuaInstructionEmitter) {
    guard variable.isShared else { return function.write(to: variable.slot, code) }
    code.declare(variable, from: code.constant(.nil))
    code.add(.storeCell, variable.slot, function.operand(code))
  }
}

final class AssignmentStatement: LuaStatement {
  /// The operands for the object and the key of a target.
  private typealias Place = (object: Int, key: Int)

  let targets: [LuaExpression]
  let values: [LuaExpression]
  init(_ targets: [LuaExpression], _ values: [LuaExpression], line: Int) {
    (self.targets, self.values) = (targets, values)
    super.init(line: line)
  }
  override func write(_ code: LuaInstructionEmitter) {
    if targets.count == 1, values.count == 1 {
      if let target = targets[0] as? LocalVariableExpression, !target.variable.isShared {
        return values[0].write(to: target.variable.slot, code)
      }
      let place = (targets[0] as? IndexExpression).map { ($0.object.operand(code), $0.key.operand(code)) }
      return assign(values[0].operand(code), to: targets[0], place ?? (0, 0), code)
    }
    code.charge(LuaExecutionCost.node * targets.count)
    // All targets and values are copied before any of them change, as in `t[a], a = b, t[a]`.
    let places = targets.map { target -> Place in
      guard let target = target as? IndexExpression else { return (0, 0) }
      let object = code.reserve(2)
      target.object.write(to: object, code)
      target.key.write(to: object + 1, code)
      return (object, object + 1)
    }
    let first = code.write(values, count: targets.count)
    for position in targets.indices.reversed() {
      if targets[position] is LocalVariableExpression { code.add(.mark, line: line) }
      assign(first + position, to: targets[position], places[position], code)
    }
  }

  private func assign(_ value: Int, to target: LuaExpression, _ place: Place, _ code: LuaInstructionEmitter) {
    switch target {
    case let target as LocalVariableExpression:
      code.add(target.variable.isShared ? .storeCell : .move, target.variable.slot, value)
    case let target as UpvalueExpression: code.add(.storeOuter, 0, value, detail: target.index, line: line)
    case let target as IndexExpression:
      let guess = code.guess(for: place.key)
      code.add(
        guess == nil ? .storeIndex : .storeField, place.object, place.key, value,
        detail: code.titles([target.object]), guess: guess, line: line)
    default: code.add(.storeGlobal, line: line)
    }
  }
}

final class CallStatement: LuaStatement {
  let call: CallExpression
  init(_ call: CallExpression) {
    self.call = call
    super.init(line: call.line)
  }
  override func write(_ code: LuaInstructionEmitter) { _ = call.writeOpen(code) }
}

final class DoBlockStatement: LuaStatement {
  let block: LuaBlock
  init(_ block: LuaBlock, line: Int) {
    self.block = block
    super.init(line: line)
  }
  override func write(_ code: LuaInstructionEmitter) { block.write(code) }
}

final class IfStatement: LuaStatement {
  let branches: [(condition: LuaExpression, block: LuaBlock)]
  let otherwise: LuaBlock?
  init(_ branches: [(condition: LuaExpression, block: LuaBlock)], _ otherwise: LuaBlock?, line: Int) {
    (self.branches, self.otherwise) = (branches, otherwise)
    super.init(line: line)
  }
  override func write(_ code: LuaInstructionEmitter) {
    var ends: [Int] = []
    for (place, branch) in branches.enumerated() {
      code.charge(LuaExecutionCost.node)
      let skips = branch.condition.jumps(if: false, code)
      branch.block.write(code)
      if place < branches.count - 1 || otherwise != nil { ends.append(code.add(.jump)) }
      code.direct(skips)
    }
    otherwise?.write(code)
    code.direct(ends)
  }
}

final class WhileStatement: LuaStatement {
  let condition: LuaExpression
  let body: LuaBlock
  init(_ condition: LuaExpression, _ body: LuaBlock, line: Int) {
    (self.condition, self.body) = (condition, body)
    super.init(line: line)
  }
  override func write(_ code: LuaInstructionEmitter) {
    code.breakable {
      let entry = code.add(.jump)
      let start = body.writeInLoop([], code)
      code.direct([entry])
      code.direct(condition.jumps(if: true, code), to: start)
    }
  }
}

final class RepeatStatement: LuaStatement {
  let body: LuaBlock
  let condition: LuaExpression
  init(_ body: LuaBlock, until condition: LuaExpression, line: Int) {
    (self.condition, self.body) = (condition, body)
    super.init(line: line)
  }
  override func write(_ code: LuaInstructionEmitter) {
    code.breakable {
      let start = body.writeInLoop([], code)
      code.direct(condition.jumps(if: false, code), to: start)
    }
  }
}

/// `for i = 1, 10 do`
final class NumericForStatement: LuaStatement {
  let variable: LuaLocalVariable
  let bounds: [LuaExpression]
  let body: LuaBlock
  init(_ variable: LuaLocalVariable, _ bounds: [LuaExpression], _ body: LuaBlock, line: Int) {
    (self.variable, self.bounds, self.body) = (variable, bounds, body)
    super.init(line: line)
  }
  override func write(_ code: LuaInstructionEmitter) {
    code.breakable {
      let first = code.reserve(3)
      for (place, bound) in bounds.enumerated() {
        bound.write(to: first + place, code)
        code.add(.checkBound, first + place, detail: place, line: line)
      }
      if bounds.count == 2 { code.add(.move, first + 2, code.constant(.number(1))) }
      let skip = code.add(.startCount, 0, first, variable.slot)
      let start = body.writeInLoop([variable], code)
      code.direct([code.add(.count, 0, first, variable.slot)], to: start)
      code.direct([skip])
    }
  }
}

/// `for key, value in pairs(table) do`
final class GenericForStatement: LuaStatement {
  let variables: [LuaLocalVariable]
  let source: [LuaExpression]
  let body: LuaBlock
  init(_ variables: [LuaLocalVariable], _ source: [LuaExpression], _ body: LuaBlock, line: Int) {
    (self.variables, self.source, self.body) = (variables, source, body)
    super.init(line: line)
  }
  override func write(_ code: LuaInstructionEmitter) {
    code.breakable {
      let first = code.write(source, count: 3)
      let entry = code.add(.jump)
      let start = body.writeInLoop(variables, code)
      code.direct([entry])
      let end = code.add(.iterate, 0, first, variables[0].slot, detail: variables.count, line: line)
      code.direct([end], to: start)
    }
  }
}

final class ReturnStatement: LuaStatement {
  let values: [LuaExpression]
  init(_ values: [LuaExpression], line: Int) {
    self.values = values
    super.init(line: line)
  }
  override func write(_ code: LuaInstructionEmitter) {
    let first = code.free
    if values.count == 1, let name = values[0] as? LocalVariableExpression {
      code.charge(LuaExecutionCost.item)
      code.add(.finish, 0, name.operand(code), 1)
    } else {
      code.add(code.write(values) ? .finishOpen : .finish, 0, first, values.count)
    }
  }
}

final class BreakStatement: LuaStatement {
  override func write(_ code: LuaInstructionEmitter) { code.addBreak() }
}
