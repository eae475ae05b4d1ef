import RaftCore

/// The costs of running a script, in budget units. One unit is about half a nanosecond.
enum Work {
  /// Evaluating part of the script.
  static let node = 512
  /// Creating a table, string or function.
  static let object = 3_072
  /// Adding a pair to a table.
  static let entry = 2_048
  /// Passing on a value.
  static let item = 128
  /// Calling a function.
  static let call = 4_096
  /// Creating the text of an error.
  static let failure = 32 << 10
  /// Computing a function of ``RoundedMath``.
  static let rounded = 6_144
  /// Continuing on a ``FurtherStack``.
  static let stack = 1 << 20
}

/// A single run of a script, from its first statement to its result.
///
/// All work is charged before it is done, and the total depends only on the script and its input. If a run
/// uses up its budget, it therefore ends at the same point on all machines. It also ends soon. Its memory
/// is counted in the same way.
///
/// No code of a script runs while a property of a run or a table changes, so accesses need no checks for overlap.
package final class LuaRun {
  /// The remaining budget.
  @exclusivity(unchecked) package var unitsLeft: Int
  /// The memory that the run may still allocate, in bytes; negative once it has asked for more. Freed memory isn't
  /// returned, because that would depend on reference counts.
  @exclusivity(unchecked) package var bytesLeft = Int.max
  /// The object that the host's own functions need.
  package let host: AnyObject?
  /// The current line, for messages.
  @exclusivity(unchecked) package var line = 1
  /// The library function that is running, for messages.
  @exclusivity(unchecked) private(set) var functionName = "?"
  /// The script's settings for ``LuaJSON``.
  var json = JSONSettings()
  /// The state of the random numbers in ``LuaMath``.
  var random: UInt64

  let library: LuaLibrary
  /// Whether the run has the results and charges of ``LuaLibrary/Edition/first``.
  package let isFirstEdition: Bool
  /// Named values that only this run can access.
  @exclusivity(unchecked) private var globals: [(name: Bytes, value: LuaValue)] = []
  /// The lines from which the running functions were called.
  private(set) var callers: [Int] = []
  @exclusivity(unchecked) private var levels = 0
  @exclusivity(unchecked) private var objectCount = 0
  // All objects that may refer to themselves. They are taken apart when the run ends. Counter-example to
  // relying on reference counting: a local function that calls itself is never freed.
  @exclusivity(unchecked) private var tables: [LuaTable] = []
  @exclusivity(unchecked) private var cells: [LuaCell] = []

  /// The total nesting depth of the running functions that the current stack has room for. A level takes up to
  /// 1.1 KiB in a debug build.
  @exclusivity(unchecked) private var levelsOfStack = 2_000
  /// The depth that each further stack adds.
  private static let levelsOfFurtherStack = 4_000
  /// The maximum total nesting depth, since the second edition.
  private static let levelsMax = 18_000

  /// Creates a run.
  ///
  /// - Parameters:
  ///   - library: The functions available to the script.
  ///   - units: The budget.
  ///   - seed: The seed for random numbers.
  ///   - host: The object that the host's functions in the library need.
  package init(
    _ library: LuaLibrary, units: Int, seed: UInt64, host: AnyObject? = nil
  ) {
    self.library = library
    isFirstEdition = library.edition == .first
    unitsLeft = units
    random = seed
    self.host = host
    tables.reserveCapacity(8)
  }

  deinit {
    // All objects are still held here. Releasing one therefore never frees a long chain of others
    // recursively.
    for cell in cells { cell.value = .nil }
    for table in tables { table.removeAll() }
  }

  /// Makes these values available to the script by name.
  package func define(_ values: [(name: Bytes, value: LuaValue)]) { globals = values }

  /// Runs a script, and returns the first of its results.
  package func execute(_ script: LuaScript) throws(LuaError) -> LuaValue {
    try run(LuaClosure(script.code, [], number: 0), []).first ?? .nil
  }

  /// Charges work that is about to be done.
  package func charge(_ units: Int) throws(LuaError) {
    guard units <= unitsLeft else {
      unitsLeft = 0
      throw .exhausted
    }
    unitsLeft -= units
  }

  /// Accounts for memory that is about to be allocated.
  package func allocate(_ bytes: Int) throws(LuaError) {
    guard bytes <= bytesLeft else {
      (bytesLeft, unitsLeft) = (-1, 0)
      throw .exhausted
    }
    bytesLeft -= bytes
  }

  /// Charges for copying the results of a call, and returns them. The charge for the call covers a short list.
  func copying(_ results: [LuaValue]) throws(LuaError) -> [LuaValue] {
    if results.count > 256 { try charge(Work.item / 8 * results.count) }
    return results
  }

  // MARK: - Objects of the script

  /// Creates a table that holds values at 1, 2, 3 and so on.
  package func makeTable(_ values: [LuaValue] = []) throws(LuaError) -> LuaTable {
    try charge(Work.object + Work.item * values.count)
    try allocate(256 + 32 * values.count)
    let table = LuaTable(values)
    objectCount += 1
    table.number = objectCount
    tables.append(table)
    return table
  }

  func makeCell(_ value: LuaValue) throws(LuaError) -> LuaCell {
    try charge(Work.entry)
    try allocate(64)
    let cell = LuaCell(value)
    cells.append(cell)
    return cell
  }

  func makeClosure(_ code: FunctionCode, _ cells: [LuaCell]) -> LuaClosure {
    objectCount += 1
    return LuaClosure(code, cells, number: objectCount)
  }

  // MARK: - Errors

  /// Creates an error with a text that includes the line.
  package func failure(_ text: String, at line: Int? = nil) -> LuaError {
    if let line { self.line = line }
    unitsLeft -= min(unitsLeft, Work.failure)
    return .thrown(.text("\(Lexer.chunkName):\(self.line): \(text)"))
  }

  /// Returns a description of a value for messages.
  func describe(_ value: LuaValue, _ source: Expression?) -> String {
    source?.title.map { "\($0) (a \(value.typeName) value)" } ?? "a \(value.typeName) value"
  }

  // MARK: - Names and keys

  func global(_ name: Bytes) -> LuaValue? {
    for global in globals where global.name == name { return global.value }
    let value = library.globals[.string(name)]
    return value.isNil ? nil : value
  }

  private static let indirectionsMax = 100

  func index(_ value: LuaValue, _ key: LuaValue, title: Expression? = nil) throws(LuaError) -> LuaValue {
    var object = value
    for _ in 0..<Self.indirectionsMax {
      try charge(Work.node + 8 * key.length)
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
      if case .function = handler { return try call(handler, [object, key], title: nil).first ?? .nil }
      object = handler
    }
    throw failure("loop in gettable")
  }

  func setIndex(
    _ value: LuaValue, _ key: LuaValue, _ new: LuaValue, title: Expression?
  ) throws(LuaError) {
    var object = value
    for _ in 0..<Self.indirectionsMax {
      guard case .table(let table) = object else {
        throw failure("attempt to index \(describe(object, title))")
      }
      guard let metatable = table.metatable, table[key].isNil else { return try set(table, key, new) }
      try charge(Work.node + 8 * key.length)
      let handler = metatable[Metamethod.newIndex]
      if handler.isNil { return try set(table, key, new) }
      if case .function = handler {
        _ = try call(handler, [object, key, new], title: nil)
        return
      }
      object = handler
    }
    throw failure("loop in settable")
  }

  /// Sets a value in a table directly, ignoring its metatable.
  package func set(_ table: LuaTable, _ key: LuaValue, _ value: LuaValue) throws(LuaError) {
    try charge(Work.entry + 8 * key.length)
    guard !table.isReadOnly else { throw failure("Attempt to modify a readonly table") }
    if key.isNil { throw failure("table index is nil") }
    if case .number(let number) = key, number.isNaN { throw failure("table index is NaN") }
    try allocate(64)
    table[key] = value
    guard table.rehashedBytes > 0 else { return }
    try charge(8 * table.rehashedBytes)
    table.rehashedBytes = 0
  }

  // MARK: - Calls

  /// Calls a function.
  package func call(_ function: LuaValue, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    try call(function, arguments, title: nil)
  }

  func call(
    _ function: LuaValue, _ arguments: [LuaValue], title: Expression?
  ) throws(LuaError) -> [LuaValue] {
    try charge(Work.call + Work.item * arguments.count)
    guard case .function(let called) = function else {
      let handler = metamethod(Metamethod.call, of: function)
      guard case .function = handler else { throw failure("attempt to call \(describe(function, title))") }
      return try call(handler, [function] + arguments, title: title)
    }
    if let native = called as? LuaNative {
      functionName = native.name
      // The function may call the script again.
      let before = bytesLeft
      let results = try nested(Self.nativeLevels) { () throws(LuaError) in try native.body(self, arguments) }
      // A function whose result can be far longer than its arguments has accounted for it in advance.
      try allocate(max(results.reduce(0) { $0 + $1.length } - (before - bytesLeft), 0))
      return results
    }
    guard let closure = called as? LuaClosure else { return [] }
    callers.append(line)
    defer { callers.removeLast() }
    return try run(closure, arguments)
  }

  private static let nativeLevels = 4

  private func run(_ closure: LuaClosure, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    try charge(Work.item * closure.code.slotCount)
    return try nested(closure.code.body.depth + 2) { () throws(LuaError) in
      let frame = try Frame(closure.code, closure.upvalues, arguments, self)
      guard case .returned(let values) = try closure.code.body.execute(frame, self) else { return [] }
      return values
    }
  }

  /// Runs `body` with the nesting depth increased by `count`.
  func nested<Result>(_ count: Int, _ body: () throws(LuaError) -> Result) throws(LuaError) -> Result {
    guard levels + count <= levelsOfStack else { return try onFurtherStack(count, body) }
    levels += count
    defer { levels -= count }
    return try body()
  }

  @inline(never)
  private func onFurtherStack<Result>(
    _ count: Int, _ body: () throws(LuaError) -> Result
  ) throws(LuaError) -> Result {
    guard !isFirstEdition, levelsOfStack < Self.levelsMax else { throw failure("stack overflow") }
    try charge(Work.stack)
    levelsOfStack += Self.levelsOfFurtherStack
    defer { levelsOfStack -= Self.levelsOfFurtherStack }
    var outcome = Swift.Result<Result, LuaError>.failure(.exhausted)
    FurtherStack.run {
      do throws(LuaError) { outcome = .success(try nested(count, body)) } catch { outcome = .failure(error) }
    }
    return try outcome.get()
  }
}
