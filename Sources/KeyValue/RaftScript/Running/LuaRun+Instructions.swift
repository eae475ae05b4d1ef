import RaftCore

/// The register machine. The common case of an instruction is inlined into the loop, and all others are kept out of it.
extension LuaRun {
  /// Runs a function whose arguments are in its registers. Its results become the open values.
  func interpret(_ frame: LuaCallFrame) throws(LuaError) {
    var next = InstructionPointer(startOf: frame.layout)
    let shift = costShift
    while true {
      let instruction = next
      next = instruction.following
      try charge(instruction.cost &>> shift)
      switch instruction.operation {
      case .pay: break
      case .mark: line = instruction.line
      case .move: move(instruction, frame)
      case .makeCell: try makeCell(instruction, frame)
      case .loadCell: loadCell(instruction, frame)
      case .storeCell: storeCell(instruction, frame)
      case .loadOuter: loadOuter(instruction, frame)
      case .storeOuter: storeOuter(instruction, frame)
      case .loadGlobal: next = try loadGlobal(instruction, frame)
      case .storeGlobal: throw failure("Attempt to modify a readonly table", at: instruction.line)
      case .loadIndex: try loadIndex(instruction, frame)
      case .loadField: try loadField(instruction, frame)
      case .storeIndex: try storeIndex(instruction, frame)
      case .storeField: try storeField(instruction, frame)
      case .add: try calculate(.add, instruction, frame)
      case .subtract: try calculate(.subtract, instruction, frame)
      case .multiply: try calculate(.multiply, instruction, frame)
      case .divide: try calculate(.divide, instruction, frame)
      case .modulo: try calculate(.modulo, instruction, frame)
      case .power: try calculate(.power, instruction, frame)
      case .not: invert(instruction, frame)
      case .minus: try negate(instruction, frame)
      case .length: try measure(instruction, frame)
      case .payText:
        if let number = stack.number(instruction.left, frame) { try charge(LuaNumber.units(number)) }
      case .concatenate: try concatenate(instruction, frame)
      case .makeTable: try makeTable(instruction, frame)
      case .makeClosure: try makeClosure(instruction, frame)
      case .jump: next = instruction.goal
      case .test: if stack[instruction.left, frame].isTrue == instruction.flag { next = instruction.goal }
      case .equal: if try compare(==, instruction, frame) == instruction.flag { next = instruction.goal }
      case .less: if try compare(<, instruction, frame) == instruction.flag { next = instruction.goal }
      case .lessOrEqual:
        if try compare(<=, instruction, frame) == instruction.flag { next = instruction.goal }
      case .checkBound:
        if stack.number(instruction.target, frame) == nil { try convertBound(instruction, frame) }
      case .startCount: if !count(instruction, frame, advancing: false) { next = instruction.goal }
      case .count: if count(instruction, frame, advancing: true) { next = instruction.goal }
      case .iterate: if try iterate(instruction, frame) { next = instruction.goal }
      case .call: try call(instruction, frame, keepsAll: false)
      case .callOpen: try call(instruction, frame, keepsAll: true)
      case .loadRest: loadRest(instruction, frame)
      case .openRest: try openRest(frame)
      case .gather: try gather(instruction, frame)
      case .take: copyOpen(to: frame.base + instruction.target, count: instruction.right)
      case .finish:
        open = (frame.base &+ instruction.left, instruction.right)
        return
      case .finishOpen: return
      }
    }
  }

  /// Prepares for an operation that may raise an error, or call a function.
  func prepare(_ instruction: InstructionPointer, _ frame: LuaCallFrame) {
    (line, top) = (instruction.line, frame.base + instruction.free)
  }

  // MARK: - Variables

  private func move(_ instruction: InstructionPointer, _ frame: LuaCallFrame) {
    if let number = stack.number(instruction.left, frame) {
      stack.put(.number(number), instruction.target, frame)
    } else {
      stack.put(stack[instruction.left, frame], instruction.target, frame)
    }
  }

  @inline(never) private func makeCell(_ instruction: InstructionPointer, _ frame: LuaCallFrame)
    throws(LuaError)
  {
    stack.put(.cell(try makeCell(stack[instruction.left, frame])), instruction.target, frame)
  }

  private func loadCell(_ instruction: InstructionPointer, _ frame: LuaCallFrame) {
    stack.put(stack[instruction.left, frame].cellValue, instruction.target, frame)
  }

  @inline(never) private func storeCell(_ instruction: InstructionPointer, _ frame: LuaCallFrame) {
    if case .cell(let cell) = stack[instruction.target, frame] { cell.value = stack[instruction.left, frame] }
  }

  private func loadOuter(_ instruction: InstructionPointer, _ frame: LuaCallFrame) {
    stack.put(frame.outer(instruction.detail), instruction.target, frame)
  }

  @inline(never) private func storeOuter(_ instruction: InstructionPointer, _ frame: LuaCallFrame) {
    line = instruction.line
    frame.setOuter(instruction.detail, to: stack[instruction.left, frame])
  }

  private func makeClosure(_ instruction: InstructionPointer, _ frame: LuaCallFrame) throws(LuaError) {
    let code = frame.closure.code.functions[instruction.detail]
    try chargeForSlowCase(LuaExecutionCost.item)
    if !isFirstEdition { try allocate(128 + 8 * code.captures.count) }
    let cells = code.captures.map { capture -> LuaUpvalueCell in
      switch capture {
      case .outer(let index): return frame.closure.upvalues[index]
      case .variable(let slot):
        if case .cell(let cell) = stack[slot, frame] { return cell }
        return LuaUpvalueCell(stack[slot, frame])
      }
    }
    stack.put(.function(makeClosure(code, cells)), instruction.target, frame)
  }

  // MARK: - Operators

  @inline(__always)
  private func calculate(
    _ operation: ArithmeticOperation, _ instruction: InstructionPointer, _ frame: LuaCallFrame
  )
    throws(LuaError)
  {
    guard let one = stack.number(instruction.left, frame), let two = stack.number(instruction.right, frame)
    else {
      return try calculateOthers(operation, instruction, frame)
    }
    line = instruction.line
    stack.put(.number(try operation(one, two, self)), instruction.target, frame)
  }

  @inline(never)
  private func calculateOthers(
    _ operation: ArithmeticOperation, _ instruction: InstructionPointer, _ frame: LuaCallFrame
  )
    throws(LuaError)
  {
    prepare(instruction, frame)
    let titles = (frame.title(instruction), frame.title(instruction, 1))
    let result = try calculate(
      operation, stack[instruction.left, frame], stack[instruction.right, frame], titles)
    stack.put(result, instruction.target, frame)
  }

  @inline(__always)
  private func compare(
    _ holds: (Double, Double) -> Bool, _ instruction: InstructionPointer, _ frame: LuaCallFrame
  )
    throws(LuaError)
    -> Bool
  {
    guard let one = stack.number(instruction.left, frame), let two = stack.number(instruction.right, frame)
    else {
      return try compareOthers(instruction, frame)
    }
    line = instruction.line
    return holds(one, two)
  }

  private func compareOthers(_ instruction: InstructionPointer, _ frame: LuaCallFrame)
    throws(LuaError) -> Bool
  {
    prepare(instruction, frame)
    let (one, two) = (stack.borrow(instruction.left, frame), stack.borrow(instruction.right, frame))
    try charge(min(one.length, two.length))
    guard instruction.operation == .equal else {
      if case (.string(let one), .string(let two)) = (one, two) {
        return instruction.operation == .less ? one.precedes(two) : !two.precedes(one)
      }
      return try isLess(
        stack[instruction.left, frame], stack[instruction.right, frame],
        orEqual: instruction.operation != .less)
    }
    if one.isSame(as: two) { return true }
    guard case .table = two else { return false }
    return try isEqualByMetatable(stack[instruction.left, frame], stack[instruction.right, frame])
  }

  private func invert(_ instruction: InstructionPointer, _ frame: LuaCallFrame) {
    line = instruction.line
    stack.put(.boolean(!stack[instruction.left, frame].isTrue), instruction.target, frame)
  }

  private func negate(_ instruction: InstructionPointer, _ frame: LuaCallFrame) throws(LuaError) {
    prepare(instruction, frame)
    if let number = stack.number(instruction.left, frame) {
      return stack.put(.number(-number), instruction.target, frame)
    }
    let result = try negate(stack[instruction.left, frame], frame.title(instruction))
    stack.put(result, instruction.target, frame)
  }

  private func measure(_ instruction: InstructionPointer, _ frame: LuaCallFrame) throws(LuaError) {
    line = instruction.line
    guard let count = stack[instruction.left, frame].count else {
      throw failure(
        "attempt to get length of \(describe(stack[instruction.left, frame], frame.title(instruction)))")
    }
    stack.put(.number(Double(count)), instruction.target, frame)
  }

  /// Joins the parts from the right. Adjacent strings and numbers are joined at once.
  private func concatenate(_ instruction: InstructionPointer, _ frame: LuaCallFrame) throws(LuaError) {
    prepare(instruction, frame)
    let first = frame.base + instruction.left
    var last = first + instruction.right - 1
    while last > first {
      var start = last
      while start > first, stack[start].isText, stack[start - 1].isText { start -= 1 }
      let result: LuaValue
      if start < last {
        result = .string(try join(start..<last + 1))
      } else {
        start -= 1
        let titles = (frame.title(instruction, start - first), frame.title(instruction, last - first))
        result = try concatenate(stack[start], stack[last], titles)
      }
      stack.put(result, at: start)
      last = start
    }
    let result = stack.take(first)
    stack.put(result, instruction.target, frame)
  }

  private func join(_ places: Range<Int>) throws(LuaError) -> Bytes {
    var count = 0
    for place in places {
      if case .number(let number) = stack[place] { stack.put(.string(LuaNumber.text(number)), at: place) }
      count += stack[place].length
    }
    let (whole, part) =
      isFirstEdition
      ? (LuaExecutionCost.object, LuaExecutionCost.node)
      : (LuaExecutionCost.join, LuaExecutionCost.joinedPart)
    try charge(whole + part * places.count + 2 * count)
    try allocate(count)
    var text: Bytes = []
    text.reserveCapacity(count)
    for place in places { if case .string(let part) = stack.take(place) { text += part } }
    return text
  }

  // MARK: - Counting loops

  private func convertBound(_ instruction: InstructionPointer, _ frame: LuaCallFrame) throws(LuaError) {
    guard let number = try number(stack[instruction.target, frame]) else {
      throw failure(
        "'for' \(["initial value", "limit", "step"][instruction.detail]) must be a number",
        at: instruction.line)
    }
    stack.put(.number(number), instruction.target, frame)
  }

  /// Sets the variable of a loop, and returns whether the loop continues.
  private func count(_ instruction: InstructionPointer, _ frame: LuaCallFrame, advancing: Bool)
    -> Bool
  {
    let first = frame.base &+ instruction.left
    guard case .number(var index) = stack[first], case .number(let limit) = stack[first &+ 1],
      case .number(let distance) = stack[first &+ 2]
    else { return false }
    if advancing { index += distance }
    guard distance > 0 ? index <= limit : index >= limit else { return false }
    stack.put(.number(index), at: first)
    stack.put(.number(index), instruction.right, frame)
    return true
  }

  // MARK: - Open values

  @inline(never) private func loadRest(_ instruction: InstructionPointer, _ frame: LuaCallFrame) {
    stack.put(frame.restCount > 0 ? stack[frame.base - frame.restCount] : .nil, instruction.target, frame)
  }

  private func openRest(_ frame: LuaCallFrame) throws(LuaError) {
    try charge(16 * frame.restCount)
    open = (frame.base - frame.restCount, frame.restCount)
  }

  @inline(never) private func gather(_ instruction: InstructionPointer, _ frame: LuaCallFrame)
    throws(LuaError)
  {
    if instruction.flag { try chargeForCopying(open.count) }
    let first = frame.base + instruction.left
    stack.copy(open.start..<open.start + open.count, to: first + instruction.right)
    open = (first, instruction.right + open.count)
  }

  /// Copies exactly `count` of the open values. Missing ones are nil.
  @inline(never) func copyOpen(to place: Int, count: Int) {
    let known = min(open.count, count)
    stack.copy(open.start..<open.start + known, to: place)
    for offset in known..<count { stack.put(.nil, at: place + offset) }
  }
}
