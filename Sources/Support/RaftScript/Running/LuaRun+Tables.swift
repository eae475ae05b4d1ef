import RaftCore

/// Access to tables and global names.
extension LuaRun {
  private static let indirectionsMax = 100

  func index(_ value: LuaValue, _ key: LuaValue, title: LuaVariableDescription? = nil) throws(LuaError)
    -> LuaValue
  {
    var object = value
    for _ in 0..<Self.indirectionsMax {
      try charge(LuaExecutionCost.lookup(key))
      let handler: LuaValue
      switch object {
      case .table(let table):
        let found = table[key]
        guard found.isNil, let metatable = table.metatable else { return found }
        handler = metatable[Metamethod.index]
        if handler.isNil { return .nil }
      case .string: handler = library.strings
      default: throw failure("attempt to index \(describe(object, title))")
      }
      if case .function = handler { return try call(handler, object, key) }
      object = handler
    }
    throw failure("loop in gettable")
  }

  private func setIndex(_ value: LuaValue, _ key: LuaValue, _ new: LuaValue, title: LuaVariableDescription?)
    throws(LuaError)
  {
    var object = value
    for _ in 0..<Self.indirectionsMax {
      guard case .table(let table) = object else {
        throw failure("attempt to index \(describe(object, title))")
      }
      guard let metatable = table.metatable, table[key].isNil else { return try set(table, key, new) }
      try charge(LuaExecutionCost.lookup(key))
      let handler = metatable[Metamethod.newIndex]
      if handler.isNil { return try set(table, key, new) }
      if case .function = handler {
        _ = try call(handler, [object, key, new])
        return
      }
      object = handler
    }
    throw failure("loop in settable")
  }

  /// Sets a value in a table directly, ignoring its metatable.
  package func set(_ table: LuaTable, _ key: LuaValue, _ value: LuaValue) throws(LuaError) {
    try charge(LuaExecutionCost.store(key))
    guard !table.isReadOnly else { throw failure("Attempt to modify a readonly table") }
    if key.isNil { throw failure("table index is nil") }
    if case .number(let number) = key, number.isNaN { throw failure("table index is NaN") }
    try allocate(LuaExecutionCost.pairBytes)
    table[key] = value
    guard table.rehashedBytes > 0 else { return }
    try charge(8 * table.rehashedBytes)
    table.rehashedBytes = 0
  }

  // MARK: - Instructions

  func makeTable(_ instruction: InstructionPointer, _ frame: LuaCallFrame) throws(LuaError) {
    line = instruction.line
    // The deposit of ``TableExpression``.
    unitsLeft += (LuaExecutionCost.item &>> costShift) * (instruction.right + instruction.detail)
    let (pairs, items) = (
      frame.base + instruction.left, frame.base + instruction.left + 2 * instruction.right
    )
    let table = try makeTable(count: instruction.flag ? open.count : instruction.detail) {
      stack.take(items + $0)
    }
    for pair in stride(from: pairs, to: items, by: 2) {
      let (key, value) = (stack.take(pair), stack.take(pair + 1))
      try set(table, key, value)
    }
    stack.put(.table(table), instruction.target, frame)
  }

  func loadGlobal(_ instruction: InstructionPointer, _ frame: LuaCallFrame) throws(LuaError) {
    try chargeForSlowCase(LuaExecutionCost.item)
    var value = global(stack[instruction.left, frame])
    if value.isNil {
      value = library.globals.value(at: guesses[instruction.guess], named: stack[instruction.left, frame])
    }
    if value.isNil { value = search(stack[instruction.left, frame], in: library.globals, instruction) }
    guard !value.isNil else {
      let name = String(decoding: stack[instruction.left, frame].bytes ?? [], as: UTF8.self)
      throw failure("Script attempted to access nonexistent global variable '\(name)'", at: instruction.line)
    }
    stack.put(value, instruction.target, frame)
  }

  /// Returns the value at a name, and remembers its position for the next time.
  private func search(_ name: LuaValue, in table: LuaTable, _ instruction: InstructionPointer) -> LuaValue {
    guard let place = table.place(of: name) else { return .nil }
    guesses[instruction.guess] = place
    return table.value(at: place, named: name)
  }

  @inline(__always) func loadIndex(_ instruction: InstructionPointer, _ frame: LuaCallFrame) throws(LuaError)
  {
    guard let key = stack.number(instruction.right, frame),
      case .table(let table) = stack[instruction.left, frame]
    else {
      return try loadOthers(instruction, frame)
    }
    try finishLoad(table.item(at: key), units: LuaExecutionCost.node, instruction, frame)
  }

  @inline(__always) func loadField(_ instruction: InstructionPointer, _ frame: LuaCallFrame) throws(LuaError)
  {
    guard case .table(let table) = stack[instruction.left, frame] else {
      return try loadOthers(instruction, frame)
    }
    let value = table.value(at: guesses[instruction.guess], named: stack[instruction.right, frame])
    try finishLoad(value, units: LuaExecutionCost.lookup(stack[instruction.right, frame]), instruction, frame)
  }

  private func finishLoad(
    _ value: consuming LuaValue, units: Int, _ instruction: InstructionPointer, _ frame: LuaCallFrame
  )
    throws(LuaError)
  {
    if value.isNil { return try loadOthers(instruction, frame) }
    line = instruction.line
    try charge(units)
    stack.put(value, instruction.target, frame)
  }

  @inline(never) private func loadOthers(_ instruction: InstructionPointer, _ frame: LuaCallFrame)
    throws(LuaError)
  {
    prepare(instruction, frame)
    let (object, key) = (stack[instruction.left, frame], stack[instruction.right, frame])
    if instruction.operation == .loadField, case .table(let table) = object {
      let value = search(key, in: table, instruction)
      if !value.isNil || table.metatable == nil {
        try charge(LuaExecutionCost.lookup(key))
        return stack.put(value, instruction.target, frame)
      }
    }
    let value = try index(object, key, title: frame.title(instruction))
    stack.put(value, instruction.target, frame)
  }

  // The shortcuts of a table can't fail and run no metamethod. They may therefore precede their charge: if that
  // ends the run, nobody sees the table again.

  @inline(__always) func storeIndex(_ instruction: InstructionPointer, _ frame: LuaCallFrame) throws(LuaError)
  {
    guard let key = stack.number(instruction.left, frame),
      case .table(let table) = stack[instruction.target, frame],
      table.storeItem(stack[instruction.right, frame], at: key)
    else { return try storeOthers(instruction, frame) }
    line = instruction.line
    try charge(LuaExecutionCost.entry)
    try allocate(LuaExecutionCost.pairBytes)
  }

  func storeField(_ instruction: InstructionPointer, _ frame: LuaCallFrame) throws(LuaError) {
    guard case .table(let table) = stack[instruction.target, frame],
      table.replaceValue(
        at: guesses[instruction.guess], named: stack[instruction.left, frame],
        with: stack[instruction.right, frame])
    else { return try storeOthers(instruction, frame) }
    line = instruction.line
    try charge(LuaExecutionCost.store(stack[instruction.left, frame]))
    try allocate(LuaExecutionCost.pairBytes)
  }

  private func storeOthers(_ instruction: InstructionPointer, _ frame: LuaCallFrame) throws(LuaError) {
    prepare(instruction, frame)
    let (object, key) = (stack[instruction.target, frame], stack[instruction.left, frame])
    if instruction.operation == .storeField, case .table(let table) = object {
      _ = search(key, in: table, instruction)
    }
    try setIndex(object, key, stack[instruction.right, frame], title: frame.title(instruction))
  }
}
