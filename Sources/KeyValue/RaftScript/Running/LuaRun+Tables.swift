import RaftCore

/// Access to tables and global names.
extension LuaRun {
  private static let indirectionsMax = 100

  /// Returns the value at a key, as the metatables define it.
  ///
  /// - Parameters:
  ///   - guess: The key's place in ``guesses``, if it's a name.
  ///   - original: The key that was borrowed, for a metamethod.
  @inline(__always) func index(
    _ value: BorrowedLuaValue, _ key: BorrowedLuaValue, guess: Int? = nil,
    original: @autoclosure () -> LuaValue,
    title: @autoclosure () -> LuaVariableDescription? = nil
  )
    throws(LuaError) -> LuaValue
  {
    var object = value
    for _ in 0..<Self.indirectionsMax {
      try charge(LuaExecutionCost.lookup(key))
      let handler: BorrowedLuaValue
      switch object {
      case .table(let table):
        let found = table.use {
          if let guess { $0.value(named: key, guess: &guesses[guess]) } else { $0.value(for: key) }
        }
        if !found.isNil { return found }
        let metatable = table.use { $0.metatable.map(Unmanaged.passUnretained) }
        handler = metatable?.use { $0.borrow(named: .string(LuaText("__index")), guess: &guesses[0]) } ?? .nil
        if handler.isNil { return .nil }
      case .string: handler = library.strings.borrowed
      default: throw failure("attempt to index \(describe(object.owned, title()))")
      }
      if case .function = handler { return try call(handler.owned, object.owned, original()) }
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
      try charge(LuaExecutionCost.lookup(key.borrowed))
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
  package func set(_ table: LuaTable, _ key: LuaValue, _ value: consuming LuaValue) throws(LuaError) {
    try charge(LuaExecutionCost.store(key.borrowed))
    guard !table.isReadOnly else { throw failure("Attempt to modify a readonly table") }
    if key.isNil { throw failure("table index is nil") }
    if case .number(let number) = key, number.isNaN { throw failure("table index is NaN") }
    try allocate(LuaExecutionCost.pairBytes)
    table.set(value, for: key)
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

  /// Runs both instructions of an expression such as `math.floor`, without counting a reference to the library. Returns false,
  /// and does nothing, unless the name is that of a library with this field.
  private func loadFromLibrary(_ instruction: InstructionPointer, _ frame: LuaCallFrame) throws(LuaError)
    -> Bool
  {
    let next = instruction.following
    guard
      let name = stack[instruction.left, frame].borrowedString,
      let field = stack[next.right, frame].borrowedString,
      place(ofGlobal: name) == nil,
      case .table(let table) = Unmanaged.passUnretained(library.globals).use({
        $0.borrow(named: .string(name), guess: &guesses[Self.guessCount + instruction.guess])
      })
    else { return false }
    let value = table.use { $0.value(named: .string(field), guess: &guesses[next.guess]) }
    guard !value.isNil else { return false }
    try chargeForSlowCase(LuaExecutionCost.item)
    try charge(next.cost &>> costShift)
    line = next.line
    try charge(LuaExecutionCost.lookup(.string(field)))
    stack.put(value, next.target, frame)
    return true
  }

  /// Returns the next instruction to run.
  func loadGlobal(_ instruction: InstructionPointer, _ frame: LuaCallFrame) throws(LuaError)
    -> InstructionPointer
  {
    if instruction.flag, try loadFromLibrary(instruction, frame) { return instruction.following.following }
    try chargeForSlowCase(LuaExecutionCost.item)
    let name = stack[instruction.left, frame].borrowedString ?? LuaText("")
    let value =
      place(ofGlobal: name).map { globals[$0].value }
      ?? Unmanaged.passUnretained(library.globals).use {
        $0.value(named: .string(name), guess: &guesses[Self.guessCount + instruction.guess])
      }
    guard !value.isNil else {
      let name = String(decoding: name, as: UTF8.self)
      throw failure("Script attempted to access nonexistent global variable '\(name)'", at: instruction.line)
    }
    stack.put(value, instruction.target, frame)
    return instruction.following
  }

  @inline(__always) func loadIndex(_ instruction: InstructionPointer, _ frame: LuaCallFrame) throws(LuaError)
  {
    guard let key = stack.number(instruction.right, frame),
      case .table(let table) = stack.borrow(instruction.left, frame)
    else { return try loadOthers(instruction, frame) }
    try finishLoad(table.use { $0.item(at: key) }, units: LuaExecutionCost.node, instruction, frame)
  }

  func loadField(_ instruction: InstructionPointer, _ frame: LuaCallFrame) throws(LuaError) {
    guard case .table(let table) = stack.borrow(instruction.left, frame) else {
      return try loadOthers(instruction, frame)
    }
    let key = stack.borrow(instruction.right, frame)
    let value = table.use { $0.value(named: key, guess: &guesses[instruction.guess]) }
    try finishLoad(value, units: LuaExecutionCost.lookup(key), instruction, frame)
  }

  @inline(__always) private func finishLoad(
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
    let value = try index(
      stack.borrow(instruction.left, frame), stack.borrow(instruction.right, frame),
      guess: instruction.operation == .loadField ? instruction.guess : nil,
      original: stack[instruction.right, frame], title: frame.title(instruction))
    stack.put(value, instruction.target, frame)
  }

  // The shortcuts of a table can't fail and run no metamethod. They may therefore precede their charge: if that
  // ends the run, nobody sees the table again.

  @inline(__always) func storeIndex(_ instruction: InstructionPointer, _ frame: LuaCallFrame) throws(LuaError)
  {
    guard let key = stack.number(instruction.left, frame) else { return try storeField(instruction, frame) }
    guard case .table(let table) = stack.borrow(instruction.target, frame),
      !stack[instruction.right, frame].isNil,
      table.use({ $0.storeItem(stack[instruction.right, frame], at: key) })
    else { return try storeOthers(instruction, frame) }
    line = instruction.line
    try charge(LuaExecutionCost.entry)
    try allocate(LuaExecutionCost.pairBytes)
  }

  /// Stores a value at a key that isn't a number.
  @inline(never) func storeField(_ instruction: InstructionPointer, _ frame: LuaCallFrame) throws(LuaError) {
    let key = stack.borrow(instruction.left, frame)
    guard case .table(let table) = stack.borrow(instruction.target, frame),
      !stack[instruction.right, frame].isNil,
      table.use({
        $0.replaceValue(named: key, guess: &guesses[instruction.guess], with: stack[instruction.right, frame])
      })
    else { return try storeOthers(instruction, frame) }
    line = instruction.line
    try charge(LuaExecutionCost.store(key))
    try allocate(LuaExecutionCost.pairBytes)
  }

  private func storeOthers(_ instruction: InstructionPointer, _ frame: LuaCallFrame) throws(LuaError) {
    prepare(instruction, frame)
    if case .table(let table) = stack[instruction.target, frame], table.metatable == nil {
      return try set(table, stack[instruction.left, frame], stack[instruction.right, frame])
    }
    try setIndex(
      stack[instruction.target, frame], stack[instruction.left, frame], stack[instruction.right, frame],
      title: frame.title(instruction))
  }
}
