/// Calls. The function and its arguments are adjacent in the stack, and its results become the open values.
///
/// Results stay where they are until an instruction needs them. Counter-example to moving them at each return: a
/// thousand nested `return f()` pass on a million results, and nothing charges for it.
extension LuaRun {
  private static let nativeLevels = 4

  /// Runs a script, and returns the first of its results.
  package func execute(_ script: LuaScript) throws(LuaError) -> LuaValue {
    let (place, closure) = (top, script.main)
    defer { top = place }
    stack.reserve(upTo: place + 1)
    stack.put(.function(closure), at: place)
    try enter(LuaCallFrame(closure), at: place, count: 0)
    return takeFirstResult()
  }

  /// Calls a function with `count` arguments, which `argument` returns by their offsets. Its results become the open values.
  @inline(__always) func call(_ function: LuaValue, count: Int, _ argument: (Int) -> LuaValue)
    throws(LuaError)
  {
    let place = top
    defer { top = place }
    stack.reserve(upTo: place + 1 + count)
    stack.put(function, at: place)
    for offset in 0..<count { stack.put(argument(offset), at: place + 1 + offset) }
    try call(at: place, count: count, title: nil)
  }

  /// Calls a function, and returns its first result, or nil if it has none.
  package func call(_ function: LuaValue, _ arguments: [LuaValue]) throws(LuaError) -> LuaValue {
    try call(function, count: arguments.count) { arguments[$0] }
    return takeFirstResult()
  }

  /// Does the same with two arguments.
  package func call(_ function: LuaValue, _ first: LuaValue, _ second: LuaValue) throws(LuaError) -> LuaValue
  {
    try call(function, count: 2) { $0 == 0 ? first : second }
    return takeFirstResult()
  }

  @inline(__always) func takeFirstResult() -> LuaValue { open.count > 0 ? stack.take(open.start) : .nil }

  /// Returns a value, followed by the results of the call that has just ended. It charges for copying those.
  func resultsOfCall(after first: LuaValue) throws(LuaError) -> LuaResults {
    try chargeForCopying(open.count)
    if open.count == 1 { return results(first, takeFirstResult()) }
    return results(first, followedBy: open.count == 0 ? [] : stack.take(open.start..<open.start + open.count))
  }

  @inline(__always) func call(_ instruction: InstructionPointer, _ frame: LuaCallFrame, keepsAll: Bool)
    throws(LuaError)
  {
    line = instruction.line
    try call(
      at: frame.base &+ instruction.left, count: instruction.flag ? open.count : instruction.right,
      title: frame.title(instruction))
    guard !keepsAll else { return }
    let result = takeFirstResult()
    stack.put(result, instruction.target, frame)
  }

  @inline(__always)
  private func call(at place: Int, count: Int, title: @autoclosure () -> LuaVariableDescription?)
    throws(LuaError)
  {
    guard case .function = stack[place] else { return try callHandler(at: place, count: count, title()) }
    try callFunction(at: place, count: count)
  }

  private func callHandler(at place: Int, count: Int, _ title: LuaVariableDescription?) throws(LuaError) {
    try charge(LuaExecutionCost.call + LuaExecutionCost.item * count)
    let handler = metamethod(Metamethod.call, of: stack[place])
    guard case .function = handler else { throw failure("attempt to call \(describe(stack[place], title))") }
    stack.reserve(upTo: place + count + 2)
    for source in (place...place + count).reversed() { stack.put(stack[source], at: source + 1) }
    stack.put(handler, at: place)
    try callFunction(at: place, count: count + 1)
  }

  @inline(__always) private func callFunction(at place: Int, count: Int) throws(LuaError) {
    guard let frame = LuaCallFrame(stack[place]) else { return try callNative(at: place, count: count) }
    try callClosure(frame, at: place, count: count)
  }

  @inline(never) private func callClosure(_ frame: LuaCallFrame, at place: Int, count: Int) throws(LuaError) {
    try charge(
      (isFirstEdition ? LuaExecutionCost.call : LuaExecutionCost.closureCall) + LuaExecutionCost.item * count)
    callers.append(line)
    defer { callers.removeLast() }
    try enter(frame, at: place, count: count)
  }

  @inline(__always) private func enter(_ called: LuaCallFrame, at place: Int, count: Int) throws(LuaError) {
    var frame = called
    let layout = frame.layout
    try charge(LuaExecutionCost.item * layout.slotCount)
    frame.base = place + 1
    if layout.takesRest, count > layout.parameterCount {
      (frame.base, frame.restCount) = (place + 1 + count, count - layout.parameterCount)
      stack.copy(place + 1..<place + 1 + layout.parameterCount, to: frame.base)
    }
    let end = frame.base + layout.registerCount
    if end > countedPlaces { try countPlaces(upTo: end) }
    stack.reserve(upTo: end)
    for missing in min(count, layout.parameterCount)..<layout.parameterCount {
      stack.put(.nil, missing, frame)
    }
    try nested(layout.depth + 2) { [frame] () throws(LuaError) in try interpret(frame) }
  }

  /// Accounts for a deeper stack, which doubles when it grows. Counter-example: a function calls itself inside a table
  /// of 30,000 fields, and the stack takes gigabytes.
  @inline(never) private func countPlaces(upTo end: Int) throws(LuaError) {
    try allocate(48 * (end - countedPlaces))
    countedPlaces = end
  }

  /// Checks that a library function can hold more values. They are freed after the call, so they only have to fit.
  /// Counter-example: `string.byte` turns a string of 64 MiB into 3 GiB of numbers, on every replica.
  @inline(__always) func expectRoom(forValues count: Int) throws(LuaError) {
    let bytes = 48 * (heldArguments + count)
    if bytes > bytesLeft, limitsLists { try allocate(bytes) }
  }

  private func callNative(at place: Int, count: Int) throws(LuaError) {
    try charge(LuaExecutionCost.call + LuaExecutionCost.item * count)
    open = (place, 0)
    guard case .function(let called) = stack.take(place), let native = called as? LuaNativeFunction else {
      return
    }
    try expectRoom(forValues: count)
    heldArguments += count
    defer { heldArguments -= count }
    // The function may call the script again, which reuses the places of the arguments.
    (functionName, top) = (native.name, place)
    let before = bytesLeft
    let results = try withUnsafeTemporaryAllocation(of: LuaValue.self, capacity: max(count, 1)) { room in
      Result { () throws(LuaError) in
        guard let start = room.baseAddress else { return LuaResults.none }
        for offset in 0..<count { (start + offset).initialize(to: stack.take(place &+ 1 &+ offset)) }
        defer { for offset in 0..<count { LuaRegisterStack.release(start + offset) } }
        return try nested(Self.nativeLevels) { () throws(LuaError) in
          try native.body(self, LuaArguments(start: start, count: count))
        }
      }
    }.get()
    var length = 0
    for offset in 0..<results.count { length += stack[place &+ offset].length }
    open = (place, results.count)
    // A function whose result can be far longer than its arguments has accounted for it in advance.
    try allocate(max(length - (before - bytesLeft), 0))
  }

  // MARK: - Loops with an iterator

  /// Sets the variables of a loop, and returns whether the loop continues.
  func iterate(_ instruction: InstructionPointer, _ frame: LuaCallFrame) throws(LuaError) -> Bool {
    line = instruction.line
    let (first, place) = (frame.base + instruction.left, frame.base + instruction.free)
    stack.reserve(upTo: place + 3)
    if case .function(let called) = stack[first].borrowed,
      let iteration = called._withUnsafeGuaranteedRef({ $0.iteration }),
      case .table(let table) = stack[first + 1].borrowed, hasRoom(for: Self.nativeLevels),
      iteration == .pairs || stack.number(instruction.left + 2, frame) != nil
    {
      return try iterate(table, iteration, instruction, frame)
    }
    stack.copy(first..<first + 3, to: place)
    try call(at: place, count: 2, title: nil)
    guard open.count > 0, !stack[open.start].isNil else { return false }
    stack.put(stack[open.start], at: first + 2)
    try charge(LuaExecutionCost.item * instruction.detail)
    for offset in 0..<instruction.detail {
      let value = offset < open.count ? stack.take(open.start + offset) : .nil
      stack.put(value, instruction.right + offset, frame)
    }
    return true
  }

  /// Does what a call of the iterator of `pairs` or `ipairs` does, at the same cost, but sets the variables directly.
  @inline(__always) private func iterate(
    _ table: Unmanaged<LuaTable>, _ iteration: LuaFunction.Iteration, _ instruction: InstructionPointer,
    _ frame: LuaCallFrame
  ) throws(LuaError) -> Bool {
    try charge(LuaExecutionCost.call + 2 * LuaExecutionCost.item)
    functionName = iteration.name
    let control = frame.base + instruction.left + 2
    let found: Int?
    if iteration == .items, case .number(let index) = stack[control] {
      found = table.use { table in
        table.position(of: .number(index + 1)).flatMap { table.hasPair(at: $0) ? $0 : nil }
      }
      stack.put(.number(index + 1), at: control)
    } else {
      found = try LuaBaseLibrary.place(after: stack[control].borrowed, in: table, self)
      if let found { stack.put(table.use { $0.key(at: found) }, at: control) }
    }
    // Even nothing may not fit, after a command's reply has taken the last memory.
    try allocate(
      found.map { place in stack[control].length + table.use { $0.borrowValue(at: place).length } } ?? 0)
    guard let found else { return false }
    try charge(LuaExecutionCost.item * instruction.detail)
    stack.put(stack[control], instruction.right, frame)
    guard instruction.detail > 1 else { return true }
    stack.put(table.use { $0.value(at: found) }, instruction.right + 1, frame)
    for offset in 2..<instruction.detail { stack.put(.nil, instruction.right + offset, frame) }
    return true
  }
}
