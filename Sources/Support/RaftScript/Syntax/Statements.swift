/// The effect of a statement on the ones after it.
enum Flow {
  case next
  case broken
  case returned([LuaValue])
}

/// A part of a script that performs an action. The base class does nothing, and subclasses override that.
class Statement {
  let line: Int
  var depth = 1

  init(line: Int) { self.line = line }

  func execute(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> Flow { .next }
}

/// A sequence of statements.
final class Block {
  let statements: [Statement]
  let depth: Int

  init(_ statements: [Statement]) {
    self.statements = statements
    depth = 1 + statements.reduce(0) { max($0, $1.depth) }
  }

  func execute(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> Flow {
    for statement in statements {
      try run.charge(Work.node)
      let flow = try statement.execute(frame, run)
      if case .next = flow { continue }
      return flow
    }
    return .next
  }

  /// Runs the body of a loop.
  ///
  /// - Returns: The effect that ends the loop, or nil if it continues.
  func executeInLoop(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> Flow? {
    try run.charge(Work.node)
    switch try execute(frame, run) {
    case .next: return nil
    case .broken: return .next
    case .returned(let values): return .returned(values)
    }
  }
}

final class LocalStatement: Statement {
  let variables: [Variable]
  let values: [Expression]
  init(_ variables: [Variable], _ values: [Expression], line: Int) {
    (self.variables, self.values) = (variables, values)
    super.init(line: line)
  }
  override func execute(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> Flow {
    if variables.count == 1, values.count == 1 {
      try frame.declare(variables[0], try values[0].value(frame, run), run)
    } else {
      try run.charge(Work.item * variables.count)
      let values = try values.values(frame, run)
      for (place, variable) in variables.enumerated() {
        try frame.declare(variable, place < values.count ? values[place] : .nil, run)
      }
    }
    return .next
  }
}

/// `local function`, which allows the function to refer to itself.
final class LocalFunctionStatement: Statement {
  let variable: Variable
  let function: FunctionExpression
  init(_ variable: Variable, _ function: FunctionExpression, line: Int) {
    (self.variable, self.function) = (variable, function)
    super.init(line: line)
  }
  override func execute(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> Flow {
    try frame.declare(variable, .nil, run)
    frame[variable] = try function.value(frame, run)
    return .next
  }
}

final class Assignment: Statement {
  let targets: [Expression]
  let values: [Expression]
  init(_ targets: [Expression], _ values: [Expression], line: Int) {
    (self.targets, self.values) = (targets, values)
    super.init(line: line)
  }
  override func execute(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> Flow {
    if targets.count == 1, values.count == 1 {
      if let target = targets[0] as? LocalName {
        frame[target.variable] = try values[0].value(frame, run)
        return .next
      }
      let place = try place(of: targets[0], frame, run)
      try assign(try values[0].value(frame, run), to: targets[0], place, frame, run)
      return .next
    }
    try run.charge(Work.node * targets.count)
    // All targets and values are evaluated before any of them change, as in `a, b = b, a`.
    var places: [(LuaValue, LuaValue)] = []
    for target in targets { places.append(try place(of: target, frame, run)) }
    let values = try values.values(frame, run)
    for position in targets.indices.reversed() {
      let value = position < values.count ? values[position] : .nil
      try assign(value, to: targets[position], places[position], frame, run)
    }
    return .next
  }

  private func place(
    of target: Expression, _ frame: Frame, _ run: LuaRun
  ) throws(LuaError) -> (LuaValue, LuaValue) {
    guard let target = target as? Index else { return (.nil, .nil) }
    return (try target.object.value(frame, run), try target.key.value(frame, run))
  }

  private func assign(
    _ value: LuaValue, to target: Expression, _ place: (object: LuaValue, key: LuaValue), _ frame: Frame,
    _ run: LuaRun
  ) throws(LuaError) {
    run.line = line
    switch target {
    case let target as LocalName: frame[target.variable] = value
    case let target as OuterName: frame.upvalues[target.index].value = value
    case let target as Index: try run.setIndex(place.object, place.key, value, title: target.object)
    default: throw run.failure("Attempt to modify a readonly table", at: line)
    }
  }
}

final class CallStatement: Statement {
  let call: Call
  init(_ call: Call) {
    self.call = call
    super.init(line: call.line)
  }
  override func execute(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> Flow {
    _ = try call.values(frame, run)
    return .next
  }
}

final class BlockStatement: Statement {
  let block: Block
  init(_ block: Block, line: Int) {
    self.block = block
    super.init(line: line)
  }
  override func execute(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> Flow {
    try block.execute(frame, run)
  }
}

final class IfStatement: Statement {
  let branches: [(condition: Expression, block: Block)]
  let otherwise: Block?
  init(_ branches: [(condition: Expression, block: Block)], _ otherwise: Block?, line: Int) {
    (self.branches, self.otherwise) = (branches, otherwise)
    super.init(line: line)
  }
  override func execute(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> Flow {
    for branch in branches {
      try run.charge(Work.node)
      if try branch.condition.value(frame, run).isTrue { return try branch.block.execute(frame, run) }
    }
    return try otherwise?.execute(frame, run) ?? .next
  }
}

final class WhileStatement: Statement {
  let condition: Expression
  let body: Block
  init(_ condition: Expression, _ body: Block, line: Int) {
    (self.condition, self.body) = (condition, body)
    super.init(line: line)
  }
  override func execute(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> Flow {
    while try condition.value(frame, run).isTrue {
      if let end = try body.executeInLoop(frame, run) { return end }
    }
    return .next
  }
}

final class RepeatStatement: Statement {
  let body: Block
  let condition: Expression
  init(_ body: Block, until condition: Expression, line: Int) {
    (self.condition, self.body) = (condition, body)
    super.init(line: line)
  }
  override func execute(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> Flow {
    repeat {
      if let end = try body.executeInLoop(frame, run) { return end }
    } while try !condition.value(frame, run).isTrue
    return .next
  }
}

/// `for i = 1, 10 do`
final class CountStatement: Statement {
  let variable: Variable
  let bounds: [Expression]
  let body: Block
  init(_ variable: Variable, _ bounds: [Expression], _ body: Block, line: Int) {
    (self.variable, self.bounds, self.body) = (variable, bounds, body)
    super.init(line: line)
  }
  override func execute(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> Flow {
    var numbers: [Double] = []
    for (bound, name) in zip(bounds, ["initial", "limit", "step"]) {
      let value = try bound.value(frame, run)
      guard let number = try run.number(value) else {
        throw run.failure("'for' \(name)\(name == "initial" ? " value" : "") must be a number", at: line)
      }
      numbers.append(number)
    }
    var index = numbers[0]
    let (limit, step) = (numbers[1], numbers.count > 2 ? numbers[2] : 1)
    while step > 0 ? index <= limit : index >= limit {
      try frame.declare(variable, .number(index), run)
      if let end = try body.executeInLoop(frame, run) { return end }
      index += step
    }
    return .next
  }
}

/// `for key, value in pairs(table) do`
final class EachStatement: Statement {
  let variables: [Variable]
  let source: [Expression]
  let body: Block
  init(_ variables: [Variable], _ source: [Expression], _ body: Block, line: Int) {
    (self.variables, self.source, self.body) = (variables, source, body)
    super.init(line: line)
  }
  override func execute(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> Flow {
    let source = try source.values(frame, run)
    let (function, state) = (source.first ?? .nil, source.count > 1 ? source[1] : .nil)
    var control = source.count > 2 ? source[2] : .nil
    while true {
      run.line = line
      let values = try run.call(function, [state, control], title: nil)
      control = values.first ?? .nil
      if control.isNil { return .next }
      try run.charge(Work.item * variables.count)
      for (place, variable) in variables.enumerated() {
        try frame.declare(variable, place < values.count ? values[place] : .nil, run)
      }
      if let end = try body.executeInLoop(frame, run) { return end }
    }
  }
}

final class ReturnStatement: Statement {
  let values: [Expression]
  init(_ values: [Expression], line: Int) {
    self.values = values
    super.init(line: line)
  }
  override func execute(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> Flow {
    .returned(try values.values(frame, run))
  }
}

final class BreakStatement: Statement {
  override func execute(_ frame: Frame, _ run: LuaRun) throws(LuaError) -> Flow { .broken }
}
