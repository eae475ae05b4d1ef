import RaftCore

/// Access to tables and global names.
extension LuaRun {
  private static let indirectionsMax = 100

  func index(_ value: LuaValue, _ key: LuaValue, title: Title? = nil) throws(LuaError) -> LuaValue {
    var object = value
    for _ in 0..<Self.indirectionsMax {
      try charge(Work.lookup(key))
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
      if case .function = handler { return try call(handler, [object, key]).first ?? .nil }
      object = handler
    }
    throw failure("loop in gettable")
  }

  private func setIndex(_ value: LuaValue, _ key: LuaValue, _ new: LuaValue, title: Title?) throws(LuaError) {
    var object = value
    for _ in 0..<Self.indirectionsMax {
      guard case .table(let table) = object else {
        throw failure("attempt to index \(describe(object, title))")
      }
      guard let metatable = table.metatable, table[key].isNil else { return try set(table, key, new) }
      try charge(Work.lookup(key))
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
    try charge(Work.store(key))
    guard !table.isReadOnly else { throw failure("Attempt to modify a readonly table") }
    if key.isNil { throw failure("table index is nil") }
    if case .number(let number) = key, number.isNaN { throw failure("table index is NaN") }
    try allocate(Work.pairBytes)
    table[key] = value
    guard table.rehashedBytes > 0 else { return }
    try charge(8 * table.rehashedBytes)
    table.rehashedBytes = 0
  }

  // MARK: - Instructions

  @inline(never) func makeTable(_ step: Step, _ frame: Frame) throws(LuaError) {
    line = step.line
    // The deposit of ``TableExpression``.
    unitsLeft += (Work.item &>> costShift) * (step.right + step.detail)
    let (pairs, items) = (frame.base + step.left, frame.base + step.left + 2 * step.right)
    let table = try makeTable(count: step.flag ? open.count : step.detail) { stack.take(items + $0) }
    for pair in stride(from: pairs, to: items, by: 2) {
      let (key, value) = (stack.take(pair), stack.take(pair + 1))
      try set(table, key, value)
    }
    stack.put(.table(table), step.target, frame)
  }

  @inline(never) func loadGlobal(_ step: Step, _ frame: Frame) throws(LuaError) {
    try chargeForSlowCase(Work.item)
    var value = global(stack[step.left, frame])
    if value.isNil { value = library.globals.value(at: guesses[step.guess], named: stack[step.left, frame]) }
    if value.isNil { value = search(stack[step.left, frame], in: library.globals, step) }
    guard !value.isNil else {
      let name = String(decoding: stack[step.left, frame].bytes ?? [], as: UTF8.self)
      throw failure("Script attempted to access nonexistent global variable '\(name)'", at: step.line)
    }
    stack.put(value, step.target, frame)
  }

  /// Returns the value at a name, and remembers its position for the next time.
  private func search(_ name: LuaValue, in table: LuaTable, _ step: Step) -> LuaValue {
    guard let place = table.place(of: name) else { return .nil }
    guesses[step.guess] = place
    return table.value(at: place, named: name)
  }

  @inline(__always) func loadIndex(_ step: Step, _ frame: Frame) throws(LuaError) {
    guard let key = stack.number(step.right, frame), case .table(let table) = stack[step.left, frame] else {
      return try loadOthers(step, frame)
    }
    try finishLoad(table.item(at: key), units: Work.node, step, frame)
  }

  @inline(__always) func loadField(_ step: Step, _ frame: Frame) throws(LuaError) {
    guard case .table(let table) = stack[step.left, frame] else { return try loadOthers(step, frame) }
    let value = table.value(at: guesses[step.guess], named: stack[step.right, frame])
    try finishLoad(value, units: Work.lookup(stack[step.right, frame]), step, frame)
  }

  @inline(__always)
  private func finishLoad(_ value: consuming LuaValue, units: Int, _ step: Step, _ frame: Frame)
    throws(LuaError)
  {
    if value.isNil { return try loadOthers(step, frame) }
    line = step.line
    try charge(units)
    stack.put(value, step.target, frame)
  }

  @inline(never) private func loadOthers(_ step: Step, _ frame: Frame) throws(LuaError) {
    prepare(step, frame)
    let (object, key) = (stack[step.left, frame], stack[step.right, frame])
    if step.operation == .loadField, case .table(let table) = object {
      let value = search(key, in: table, step)
      if !value.isNil || table.metatable == nil {
        try charge(Work.lookup(key))
        return stack.put(value, step.target, frame)
      }
    }
    let value = try index(object, key, title: frame.title(step))
    stack.put(value, step.target, frame)
  }

  // The shortcuts of a table can't fail and run no metamethod. They may therefore precede their charge: if that
  // ends the run, nobody sees the table again.

  @inline(__always) func storeIndex(_ step: Step, _ frame: Frame) throws(LuaError) {
    guard let key = stack.number(step.left, frame), case .table(let table) = stack[step.target, frame],
      table.storeItem(stack[step.right, frame], at: key)
    else { return try storeOthers(step, frame) }
    line = step.line
    try charge(Work.entry)
    try allocate(Work.pairBytes)
  }

  @inline(never) func storeField(_ step: Step, _ frame: Frame) throws(LuaError) {
    guard case .table(let table) = stack[step.target, frame],
      table.replaceValue(
        at: guesses[step.guess], named: stack[step.left, frame], with: stack[step.right, frame])
    else { return try storeOthers(step, frame) }
    line = step.line
    try charge(Work.store(stack[step.left, frame]))
    try allocate(Work.pairBytes)
  }

  @inline(never) private func storeOthers(_ step: Step, _ frame: Frame) throws(LuaError) {
    prepare(step, frame)
    let (object, key) = (stack[step.target, frame], stack[step.left, frame])
    if step.operation == .storeField, case .table(let table) = object { _ = search(key, in: table, step) }
    try setIndex(object, key, stack[step.right, frame], title: frame.title(step))
  }
}
