import RaftCore

/// The register machine. The common case of an instruction is inlined into the loop, and all others are kept out of it.
extension LuaRun {
  /// Runs a function whose arguments are in its registers. Its results become the open values.
  func interpret(_ frame: Frame) throws(LuaError) {
    var next = Step(startOf: frame.layout)
    let shift = costShift
    while true {
      let step = next
      next = step.following
      try charge(step.cost &>> shift)
      switch step.operation {
      case .pay: break
      case .mark: line = step.line
      case .move: move(step, frame)
      case .makeCell: try makeCell(step, frame)
      case .loadCell: loadCell(step, frame)
      case .storeCell: storeCell(step, frame)
      case .loadOuter: loadOuter(step, frame)
      case .storeOuter: storeOuter(step, frame)
      case .loadGlobal: try loadGlobal(step, frame)
      case .storeGlobal: throw failure("Attempt to modify a readonly table", at: step.line)
      case .loadIndex: try loadIndex(step, frame)
      case .loadField: try loadField(step, frame)
      case .storeIndex: try storeIndex(step, frame)
      case .storeField: try storeField(step, frame)
      case .add: try calculate(.add, step, frame)
      case .subtract: try calculate(.subtract, step, frame)
      case .multiply: try calculate(.multiply, step, frame)
      case .divide: try calculate(.divide, step, frame)
      case .modulo: try calculate(.modulo, step, frame)
      case .power: try calculate(.power, step, frame)
      case .not: invert(step, frame)
      case .minus: try negate(step, frame)
      case .length: try measure(step, frame)
      case .payText: if let number = stack.number(step.left, frame) { try charge(LuaNumber.units(number)) }
      case .concatenate: try concatenate(step, frame)
      case .makeTable: try makeTable(step, frame)
      case .makeClosure: try makeClosure(step, frame)
      case .jump: next = step.goal
      case .test: if stack[step.left, frame].isTrue == step.flag { next = step.goal }
      case .equal: if try compare(==, step, frame) == step.flag { next = step.goal }
      case .less: if try compare(<, step, frame) == step.flag { next = step.goal }
      case .lessOrEqual: if try compare(<=, step, frame) == step.flag { next = step.goal }
      case .checkBound: if stack.number(step.target, frame) == nil { try convertBound(step, frame) }
      case .startCount: if !count(step, frame, advancing: false) { next = step.goal }
      case .count: if count(step, frame, advancing: true) { next = step.goal }
      case .iterate: if try iterate(step, frame) { next = step.goal }
      case .call: try call(step, frame, keepsAll: false)
      case .callOpen: try call(step, frame, keepsAll: true)
      case .loadRest: loadRest(step, frame)
      case .openRest: try openRest(frame)
      case .gather: try gather(step, frame)
      case .take: copyOpen(to: frame.base + step.target, count: step.right)
      case .finish:
        open = (frame.base &+ step.left, step.right)
        return
      case .finishOpen: return
      }
    }
  }

  /// Prepares for an operation that may raise an error, or call a function.
  @inline(__always) func prepare(_ step: Step, _ frame: Frame) {
    (line, top) = (step.line, frame.base + step.free)
  }

  // MARK: - Variables

  @inline(__always) private func move(_ step: Step, _ frame: Frame) {
    if let number = stack.number(step.left, frame) {
      stack.put(.number(number), step.target, frame)
    } else {
      stack.put(stack[step.left, frame], step.target, frame)
    }
  }

  @inline(never) private func makeCell(_ step: Step, _ frame: Frame) throws(LuaError) {
    stack.put(.cell(try makeCell(stack[step.left, frame])), step.target, frame)
  }

  @inline(__always) private func loadCell(_ step: Step, _ frame: Frame) {
    stack.put(stack[step.left, frame].cellValue, step.target, frame)
  }

  @inline(never) private func storeCell(_ step: Step, _ frame: Frame) {
    if case .cell(let cell) = stack[step.target, frame] { cell.value = stack[step.left, frame] }
  }

  @inline(__always) private func loadOuter(_ step: Step, _ frame: Frame) {
    stack.put(frame.outer(step.detail), step.target, frame)
  }

  @inline(never) private func storeOuter(_ step: Step, _ frame: Frame) {
    line = step.line
    frame.setOuter(step.detail, to: stack[step.left, frame])
  }

  @inline(never) private func makeClosure(_ step: Step, _ frame: Frame) throws(LuaError) {
    let code = frame.closure.code.functions[step.detail]
    try chargeForSlowCase(Work.item)
    if !isFirstEdition { try allocate(128 + 8 * code.captures.count) }
    let cells = code.captures.map { capture -> LuaCell in
      switch capture {
      case .outer(let index): return frame.closure.upvalues[index]
      case .variable(let slot):
        if case .cell(let cell) = stack[slot, frame] { return cell }
        return LuaCell(stack[slot, frame])
      }
    }
    stack.put(.function(makeClosure(code, cells)), step.target, frame)
  }

  // MARK: - Operators

  @inline(__always)
  private func calculate(_ operation: ArithmeticOperation, _ step: Step, _ frame: Frame) throws(LuaError) {
    guard let one = stack.number(step.left, frame), let two = stack.number(step.right, frame) else {
      return try calculateOthers(operation, step, frame)
    }
    line = step.line
    stack.put(.number(try operation(one, two, self)), step.target, frame)
  }

  @inline(never)
  private func calculateOthers(_ operation: ArithmeticOperation, _ step: Step, _ frame: Frame)
    throws(LuaError)
  {
    prepare(step, frame)
    let titles = (frame.title(step), frame.title(step, 1))
    let result = try calculate(operation, stack[step.left, frame], stack[step.right, frame], titles)
    stack.put(result, step.target, frame)
  }

  @inline(__always)
  private func compare(_ holds: (Double, Double) -> Bool, _ step: Step, _ frame: Frame) throws(LuaError)
    -> Bool
  {
    guard let one = stack.number(step.left, frame), let two = stack.number(step.right, frame) else {
      return try compareOthers(step, frame)
    }
    line = step.line
    return holds(one, two)
  }

  @inline(never) private func compareOthers(_ step: Step, _ frame: Frame) throws(LuaError) -> Bool {
    prepare(step, frame)
    try charge(min(stack[step.left, frame].length, stack[step.right, frame].length))
    guard step.operation == .equal else {
      return try isLess(stack[step.left, frame], stack[step.right, frame], orEqual: step.operation != .less)
    }
    if stack[step.left, frame].isSame(as: stack[step.right, frame]) { return true }
    guard case .table = stack[step.right, frame] else { return false }
    return try isEqualByMetatable(stack[step.left, frame], stack[step.right, frame])
  }

  @inline(__always) private func invert(_ step: Step, _ frame: Frame) {
    line = step.line
    stack.put(.boolean(!stack[step.left, frame].isTrue), step.target, frame)
  }

  @inline(never) private func negate(_ step: Step, _ frame: Frame) throws(LuaError) {
    prepare(step, frame)
    if let number = stack.number(step.left, frame) { return stack.put(.number(-number), step.target, frame) }
    let result = try negate(stack[step.left, frame], frame.title(step))
    stack.put(result, step.target, frame)
  }

  @inline(never) private func measure(_ step: Step, _ frame: Frame) throws(LuaError) {
    line = step.line
    guard let count = stack[step.left, frame].count else {
      throw failure("attempt to get length of \(describe(stack[step.left, frame], frame.title(step)))")
    }
    stack.put(.number(Double(count)), step.target, frame)
  }

  /// Joins the parts from the right. Adjacent strings and numbers are joined at once.
  @inline(never) private func concatenate(_ step: Step, _ frame: Frame) throws(LuaError) {
    prepare(step, frame)
    let first = frame.base + step.left
    var last = first + step.right - 1
    while last > first {
      var start = last
      while start > first, stack[start].isText, stack[start - 1].isText { start -= 1 }
      let result: LuaValue
      if start < last {
        result = .string(try join(start..<last + 1))
      } else {
        start -= 1
        let titles = (frame.title(step, start - first), frame.title(step, last - first))
        result = try concatenate(stack[start], stack[last], titles)
      }
      stack.put(result, at: start)
      last = start
    }
    let result = stack.take(first)
    stack.put(result, step.target, frame)
  }

  private func join(_ places: Range<Int>) throws(LuaError) -> Bytes {
    var count = 0
    for place in places {
      if case .number(let number) = stack[place] { stack.put(.string(LuaNumber.text(number)), at: place) }
      count += stack[place].length
    }
    let (whole, part) = isFirstEdition ? (Work.object, Work.node) : (Work.join, Work.joinedPart)
    try charge(whole + part * places.count + 2 * count)
    try allocate(count)
    var text: Bytes = []
    text.reserveCapacity(count)
    for place in places { if case .string(let part) = stack.take(place) { text += part } }
    return text
  }

  // MARK: - Counting loops

  @inline(never) private func convertBound(_ step: Step, _ frame: Frame) throws(LuaError) {
    guard let number = try number(stack[step.target, frame]) else {
      throw failure(
        "'for' \(["initial value", "limit", "step"][step.detail]) must be a number", at: step.line)
    }
    stack.put(.number(number), step.target, frame)
  }

  /// Sets the variable of a loop, and returns whether the loop continues.
  @inline(__always) private func count(_ step: Step, _ frame: Frame, advancing: Bool) -> Bool {
    let first = frame.base &+ step.left
    guard case .number(var index) = stack[first], case .number(let limit) = stack[first &+ 1],
      case .number(let distance) = stack[first &+ 2]
    else { return false }
    if advancing { index += distance }
    guard distance > 0 ? index <= limit : index >= limit else { return false }
    stack.put(.number(index), at: first)
    stack.put(.number(index), step.right, frame)
    return true
  }

  // MARK: - Open values

  @inline(never) private func loadRest(_ step: Step, _ frame: Frame) {
    stack.put(frame.restCount > 0 ? stack[frame.base - frame.restCount] : .nil, step.target, frame)
  }

  private func openRest(_ frame: Frame) throws(LuaError) {
    try charge(16 * frame.restCount)
    open = (frame.base - frame.restCount, frame.restCount)
  }

  @inline(never) private func gather(_ step: Step, _ frame: Frame) throws(LuaError) {
    if step.flag { try chargeForCopying(open.count) }
    let first = frame.base + step.left
    stack.copy(open.start..<open.start + open.count, to: first + step.right)
    open = (first, step.right + open.count)
  }

  /// Copies exactly `count` of the open values. Missing ones are nil.
  @inline(never) func copyOpen(to place: Int, count: Int) {
    let known = min(open.count, count)
    stack.copy(open.start..<open.start + known, to: place)
    for offset in known..<count { stack.put(.nil, at: place + offset) }
  }
}
