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
    return open.count > 0 ? stack.take(open.start) : .nil
  }

  /// Calls a function.
  package func call(_ function: LuaValue, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let place = top
    defer { top = place }
    stack.reserve(upTo: place + 1 + arguments.count)
    stack.put(function, at: place)
    for offset in arguments.indices { stack.put(arguments[offset], at: place + 1 + offset) }
    try call(at: place, count: arguments.count, title: nil)
    return stack.take(open.start..<open.start + open.count)
  }

  @inline(__always) func call(_ instruction: InstructionPointer, _ frame: LuaCallFrame, keepsAll: Bool)
    throws(LuaError)
  {
    line = instruction.line
    try call(
      at: frame.base &+ instruction.left, count: instruction.flag ? open.count : instruction.right,
      title: frame.title(instruction))
    guard !keepsAll else { return }
    let result = open.count > 0 ? stack.take(open.start) : .nil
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

  private func callFunction(at place: Int, count: Int) throws(LuaError) {
    guard let frame = LuaCallFrame(stack[place]) else { return try callNative(at: place, count: count) }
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
    var arguments: [LuaValue] = []
    swap(&arguments, &spareArguments)
    for offset in 0..<count { arguments.append(stack.take(place + 1 + offset)) }
    // The function may call the script again.
    (functionName, top) = (native.name, place)
    let before = bytesLeft
    let results = try nested(Self.nativeLevels) { [arguments] () throws(LuaError) in
      try native.body(self, arguments)
    }
    if count <= 16 {
      while arguments.popLast() != nil {}
      swap(&arguments, &spareArguments)
    }
    stack.reserve(upTo: place + results.count)
    var length = 0
    for offset in results.indices {
      stack.put(results[offset], at: place + offset)
      length += stack[place + offset].length
    }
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
    if try !iterateTable(from: first, to: place) {
      stack.copy(first..<first + 3, to: place)
      try call(at: place, count: 2, title: nil)
    }
    guard open.count > 0, !stack[open.start].isNil else { return false }
    stack.put(stack[open.start], at: first + 2)
    try charge(LuaExecutionCost.item * instruction.detail)
    for offset in 0..<instruction.detail {
      let value = offset < open.count ? stack.take(open.start + offset) : .nil
      stack.put(value, instruction.right + offset, frame)
    }
    return true
  }

  /// Does what a call of the iterator of `pairs` or `ipairs` does, at the same cost, but without lists of arguments and
  /// results. Returns false for any other call.
  private func iterateTable(from first: Int, to place: Int) throws(LuaError) -> Bool {
    guard case .function(let called) = stack[first], let iteration = called.iteration,
      case .table(let table) = stack[first + 1], hasRoom(for: Self.nativeLevels)
    else { return false }
    let pair: (key: LuaValue, value: LuaValue)?
    switch iteration {
    case .pairs:
      try charge(LuaExecutionCost.call + 2 * LuaExecutionCost.item)
      functionName = iteration.name
      pair = try LuaBaseLibrary.pair(after: stack[first + 2], in: table, self)
    case .items:
      guard case .number(let number) = stack[first + 2] else { return false }
      try charge(LuaExecutionCost.call + 2 * LuaExecutionCost.item)
      functionName = iteration.name
      pair = LuaBaseLibrary.item(after: number, in: table)
    }
    open = (place, 2)
    stack.put(pair?.key ?? .nil, at: place)
    stack.put(pair?.value ?? .nil, at: place + 1)
    try allocate(stack[place].length + stack[place + 1].length)
    return true
  }
}
