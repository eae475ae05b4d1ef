import RaftCore

/// Collects the instructions of one function.
///
/// The first registers hold the local variables. The others hold intermediate values, and are reserved like a stack.
final class LuaInstructionEmitter {
  private(set) var instructions: [LuaInstruction] = []
  private(set) var constants: [LuaValue] = []
  private(set) var titles: [LuaVariableDescription?] = []
  private(set) var functions: [LuaFunctionCode] = []
  private(set) var registerCount: Int
  /// The number of registers for local variables.
  let slotCount: Int
  /// The first register that isn't reserved.
  private(set) var free: Int
  private var cost = 0
  /// The operands of short strings. Equal ones share their memory, so comparing them reads no bytes.
  private var nameOperands: [Bytes: Int] = [:]
  /// The jumps that leave the innermost loop.
  private var exits: [Int] = []

  /// The maximum length of a key that counts as a name.
  private static let nameBytesMax = 40

  init(slotCount: Int) {
    self.slotCount = slotCount
    (free, registerCount) = (slotCount, slotCount)
  }

  // MARK: - Registers and constants

  /// Reserves registers until the current scope ends, and returns the first.
  @discardableResult func reserve(_ count: Int = 1) -> Int {
    free += count
    registerCount = max(registerCount, free)
    return free - count
  }

  func scope<Result>(_ body: () -> Result) -> Result {
    let before = free
    defer { free = before }
    return body()
  }

  /// Returns the operand for a constant.
  func constant(_ value: LuaValue) -> Int {
    if case .string(let name) = value, name.count <= Self.nameBytesMax {
      if let known = nameOperands[name] { return known }
      nameOperands[name] = ~constants.count
    }
    constants.append(value)
    return -constants.count
  }

  /// Returns the number of an inner function.
  func function(_ code: LuaFunctionCode) -> Int {
    functions.append(code)
    return functions.count - 1
  }

  /// Returns the number of the first title.
  func titles(_ sources: [LuaExpression]) -> Int {
    for source in sources { titles.append(source.title) }
    return titles.count - sources.count
  }

  /// Returns the place in ``LuaRun/guesses`` for an operand, or nil if it's not a name.
  func guess(for operand: Int) -> UInt8? {
    guard operand < 0, case .string(let name) = constants[~operand], name.count <= Self.nameBytesMax else {
      return nil
    }
    return name.reduce(0) { $0 &* 37 &+ $1 }
  }

  // MARK: - Instructions

  /// Adds work to the cost of the next instruction. It never moves past one. Counter-example to charging for a whole
  /// block at its start: the first statement raises an error that `pcall` catches, and the others were paid for.
  func charge(_ units: Int) { cost += units }

  /// Adds an instruction, and returns its position.
  @discardableResult func add(
    _ operation: LuaInstruction.Operation, _ target: Int = 0, _ left: Int = 0, _ right: Int = 0,
    detail: Int = 0,
    flag: Bool = false, guess: UInt8? = nil, line: Int = 0
  ) -> Int {
    instructions.append(
      LuaInstruction(
        operation: operation, flag: flag, guess: guess ?? 0, target: Int32(target), left: Int32(left),
        right: Int32(right), detail: Int32(detail), line: Int32(line), free: Int32(free), cost: cost))
    cost = 0
    return instructions.count - 1
  }

  /// Gives a new variable its value. If a function was created in an earlier iteration of a loop, it keeps the earlier
  /// variable.
  func declare(_ variable: LuaLocalVariable, from operand: Int) {
    if variable.isShared {
      add(.makeCell, variable.slot, operand)
    } else if operand != variable.slot {
      add(.move, variable.slot, operand)
    }
  }

  func flagLastInstruction() { instructions[instructions.count - 1].flag = true }

  /// Loads the value at a key. `source` is the expression that the object came from.
  func load(_ key: Int, of object: Int, _ source: LuaExpression, to target: Int, line: Int) {
    let guess = guess(for: key)
    add(
      guess == nil ? .loadIndex : .loadField, target, object, key, detail: titles([source]), guess: guess,
      line: line)
  }

  // MARK: - Jumps

  /// Returns the position of the next instruction, as the goal of jumps. They skip the work before it.
  func label() -> Int {
    if cost > 0 { add(.pay) }
    return instructions.count
  }

  /// Lets jumps lead to a label, or to the next instruction.
  func direct(_ jumps: [Int], to goal: Int? = nil) {
    guard !jumps.isEmpty else { return }
    let goal = goal ?? label()
    for jump in jumps { instructions[jump].target = Int32(goal - jump) }
  }

  /// Writes a loop, or the body of a function, which `break` ends too.
  func breakable(_ body: () -> Void) {
    let outer = exits
    exits = []
    scope(body)
    direct(exits)
    exits = outer
  }

  func addBreak() { exits.append(add(.jump)) }
}

/// Lists of expressions, of which the last may have many values.
extension LuaInstructionEmitter {
  /// Evaluates a list into new registers.
  ///
  /// - Parameter first: The register from which the open values must be stored, if their place matters.
  /// - Returns: Whether the list ends up as the open values.
  func write(_ list: [LuaExpression], gatheringFrom first: Int? = nil) -> Bool {
    guard let last = list.last else { return false }
    let start = first ?? free
    charge(LuaExecutionCost.item * list.count)
    for expression in list.dropLast() { expression.write(to: reserve(), self) }
    guard last.writeOpen(self) else {
      last.write(to: reserve(), self)
      return false
    }
    if list.count > 1 || first != nil { add(.gather, 0, start, free - start, flag: list.count > 1) }
    return true
  }

  /// Evaluates a list into at least `count` new registers, and returns the first. Missing values are nil.
  func write(_ list: [LuaExpression], count: Int) -> Int {
    let first = free
    let isOpen = write(list)
    let missing = reserve(max(first + count - free, 0))
    if isOpen {
      add(.take, first, 0, count)
    } else {
      for register in missing..<free { add(.move, register, constant(.nil)) }
    }
    return first
  }
}
