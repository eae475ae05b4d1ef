import RaftCore
import RaftSystem

/// The costs of running a script, in budget units. One unit is about half a nanosecond.
enum LuaExecutionCost {
  /// Evaluating part of the script.
  static let node = 512
  /// Creating a table, string or function.
  static let object = 3_072
  /// Adding a pair to a table.
  static let entry = 2_048
  /// Passing on a value.
  static let item = 128
  /// Calling a function. It covers the fixed cost of any library function.
  static let call = 4_096
  /// Calling a function of the script, since the second edition.
  static let closureCall = 1_024
  /// Creating a variable that functions share, since the second edition.
  static let cell = 512
  /// Since the second edition, the costs of instructions are divided by 2 to this power. They were set for an
  /// interpreter that walked the tree. Counter-example to keeping them: a limit of 5 s ends a loop after 60 ms.
  static let instructionShift = 4
  /// Joining strings, and each of them, since the second edition.
  static let join = 512
  static let joinedPart = 256
  /// Creating the text of an error.
  static let failure = 32 << 10
  /// Computing a function of ``LuaRoundedMath``.
  static let rounded = 6_144
  /// Continuing on a ``DeepRecursionStack``.
  static let stack = 1 << 20
  /// The memory that setting a value in a table counts for, in bytes.
  static let pairBytes = 64

  /// Returns the cost of looking up a key in a table.
  static func lookup(_ key: BorrowedLuaValue) -> Int { node + 8 * key.length }
  /// Returns the cost of setting the value at a key.
  static func store(_ key: BorrowedLuaValue) -> Int { entry + 8 * key.length }
}

/// A single run of a script, from its first statement to its result.
///
/// All work is charged before it is done, and the total depends only on the script and its input. If a run
/// uses up its budget, it therefore ends at the same point on all machines. It also ends soon. Its memory
/// is counted in the same way.
///
/// After ``clear()``, the object can ``restart(units:seed:host:)`` for another script, which reuses its memory.
///
/// No code of a script runs while a property of a run or a table changes, so accesses need no checks for overlap.
package final class LuaRun {
  /// The remaining budget.
  package var unitsLeft: Int
  /// The memory that the run may still allocate, in bytes; negative once it has asked for more. Freed memory isn't
  /// returned, because that would depend on reference counts.
  package var bytesLeft = Int.max
  /// The memory that the run may allocate before it next tells a ``LuaMemoryHost``.
  private var unannouncedBytesLeft = announcedBytesMin
  package static var announcedBytesMin: Int { 4 << 20 }
  /// Whether the arguments and results of library functions must fit into that memory.
  package var limitsLists = false
  /// The number of arguments that the running library functions hold.
  var heldArguments = 0
  /// The places of the stack whose memory is accounted for. The first ones are free.
  var countedPlaces = freePlaces
  private static let freePlaces = 1_024
  /// The object that the host's own functions need.
  package private(set) var host: AnyObject?
  /// The current line, for messages.
  package var line = 1
  /// The library function that is running, for messages.
  var functionName: StaticString = "?"
  /// The script's settings for ``LuaJSON``.
  var json = LuaCJSONSettings()
  /// The state of the random numbers in ``LuaMath``.
  var random: UInt64

  package let library: LuaLibrary
  /// Whether the run has the results and charges of ``LuaLibrary/BehaviorVersion/first``.
  package let isFirstEdition: Bool
  /// The power of 2 by which the costs of instructions are divided.
  let costShift: Int
  /// Named values that only this run can access.
  private(set) var globals: [(name: Bytes, value: LuaValue)] = []
  /// The lines from which the running functions were called.
  var callers: [Int] = []
  var stack = LuaRegisterStack()
  /// The first place in the stack that a library function or a metamethod may use for a call.
  var top = 0
  /// The places of the open values in the stack. See ``LuaInstruction``.
  var open = (start: 0, count: 0)
  /// An empty buffer, whose memory the next new string reuses.
  var spareText = ByteBuffer()
  /// The positions at which names were last found in a table. A right guess saves the search, and changes no charge.
  let guesses = UnsafeMutableBufferPointer<Int>.allocate(capacity: 2 * guessCount)
  /// The number of guesses for fields. As many for global names follow them.
  static var guessCount: Int { Int(UInt8.max) + 1 }
  /// The position of the pair that `next` returned last, as a guess for its next call.
  var pairGuess = 0
  private var levels = 0
  private var objectCount = 0
  // All objects that may refer to themselves. They are taken apart when the run ends. Counter-example to
  // relying on reference counting: a local function that calls itself is never freed.
  private var tables: [LuaTable] = []
  private var cells: [LuaUpvalueCell] = []
  /// Empty tables from earlier runs.
  private var spareTables: [LuaTable] = []
  private static let spareTablesMax = 32

  /// The total nesting depth of the running functions that the current stack has room for. A level takes up to
  /// 1.1 KiB in a debug build.
  private var levelsOfStack = 2_000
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
    costShift = isFirstEdition ? 0 : LuaExecutionCost.instructionShift
    unitsLeft = units
    random = seed
    self.host = host
    guesses.initialize(repeating: 0)
  }

  deinit {
    takeObjectsApart()
    guesses.deallocate()
  }

  private func takeObjectsApart() {
    // All objects are still held here. Releasing one therefore never frees a long chain of others
    // recursively.
    for cell in cells { cell.value = .nil }
    for table in tables { table.removeAll() }
  }

  /// Ends the run, and releases its host and its values. Nobody may use its tables afterwards.
  package func clear() {
    assert(levels == 0 && heldArguments == 0 && top == 0 && callers.isEmpty, "no function is running")
    takeObjectsApart()
    while spareTables.count < Self.spareTablesMax, let table = tables.popLast() { spareTables.append(table) }
    tables.recycle()
    cells.recycle()
    globals.recycle()
    callers.recycle()
    stack.clear()
    host = nil
  }

  /// Begins another run after ``clear()``. It has the same results and charges as a new one.
  ///
  /// Every property that a script can change must be reset here. Counter-example: a script sets the precision of
  /// `cjson`, and the next one stores other digits than on a replica that has just started.
  package func restart(units: Int, seed: UInt64, host: AnyObject? = nil) {
    (unitsLeft, random, self.host) = (units, seed, host)
    (bytesLeft, limitsLists, countedPlaces) = (.max, false, Self.freePlaces)
    unannouncedBytesLeft = Self.announcedBytesMin
    (line, functionName, json) = (1, "?", LuaCJSONSettings())
    (open, pairGuess, objectCount) = ((0, 0), 0, 0)
  }

  /// Makes a value available to the script by name.
  package func define(_ name: Bytes, as value: consuming LuaValue) { globals.append((name, value)) }

  /// Returns the position of a name in ``globals``, unless its value is nil.
  @inline(__always) func place(ofGlobal name: LuaText) -> Int? {
    for place in globals.indices where globals[place].name.withText(name.equals) {
      return globals[place].value.isNil ? nil : place
    }
    return nil
  }

  /// Charges work that is about to be done.
  @inline(__always) package func charge(_ units: Int) throws(LuaError) {
    guard units <= unitsLeft else {
      unitsLeft = 0
      throw .exhausted
    }
    unitsLeft &-= units
  }

  /// Charges for a slow case of an instruction, which only the full cost of the first edition covers. Counter-example:
  /// `"1" + "1"` parses two numbers, but its instruction costs the same as that of `1 + 1`.
  func chargeForSlowCase(_ units: Int = LuaExecutionCost.node) throws(LuaError) {
    if !isFirstEdition { try charge(units) }
  }

  /// Accounts for memory that is about to be allocated.
  @inline(__always) package func allocate(_ bytes: Int) throws(LuaError) {
    guard bytes <= bytesLeft else {
      (bytesLeft, unitsLeft) = (-1, 0)
      throw .exhausted
    }
    bytesLeft -= bytes
    unannouncedBytesLeft &-= bytes
    if unannouncedBytesLeft < 0 { try announce(temporaryBytes: 0) }
  }

  /// Lets the host make room for the run's memory, and for some bytes that it needs only briefly.
  @inline(never) package func announce(temporaryBytes: Int) throws(LuaError) {
    let newBytes = Self.announcedBytesMin &- exchange(&unannouncedBytesLeft, with: Self.announcedBytesMin)
    try (host as? any LuaMemoryHost)?.makeRoom(for: self, newBytes: newBytes, temporaryBytes: temporaryBytes)
  }

  /// Charges for copying results. The charge for their call covers a short list.
  func chargeForCopying(_ count: Int) throws(LuaError) {
    if count > 256 { try charge(LuaExecutionCost.item / 8 * count) }
  }

  // MARK: - Objects of the script

  /// Creates a table that holds values at 1, 2, 3 and so on.
  package func makeTable(_ values: [LuaValue] = []) throws(LuaError) -> LuaTable {
    let table = try makeEmptyTable(chargingFor: values.count)
    if !values.isEmpty { table.fill { $0 = values } }
    return table
  }

  /// Creates such a table from `count` values, which `item` returns by their offsets.
  @inline(__always)
  package func makeTable(count: Int, _ item: (Int) -> LuaValue) throws(LuaError) -> LuaTable {
    let table = try makeEmptyTable(chargingFor: count)
    table.fill { array in
      if count > array.capacity { array.reserveCapacity(count) }
      for offset in 0..<count { array.append(item(offset)) }
    }
    return table
  }

  private func makeEmptyTable(chargingFor count: Int) throws(LuaError) -> LuaTable {
    try charge(LuaExecutionCost.object + LuaExecutionCost.item * count)
    try allocate(256 + 32 * count)
    let table = spareTables.popLast() ?? LuaTable()
    objectCount += 1
    table.number = objectCount
    tables.append(table)
    return table
  }

  func makeCell(_ value: LuaValue) throws(LuaError) -> LuaUpvalueCell {
    try charge(isFirstEdition ? LuaExecutionCost.entry : LuaExecutionCost.cell)
    try allocate(64)
    let cell = LuaUpvalueCell(value)
    cells.append(cell)
    return cell
  }

  func makeClosure(_ code: LuaFunctionCode, _ cells: [LuaUpvalueCell]) -> LuaClosure {
    objectCount += 1
    return LuaClosure(code, cells, number: objectCount)
  }

  // MARK: - Errors

  /// Creates an error with a text that includes the line.
  @inline(never) package func failure(_ text: String, at line: Int? = nil) -> LuaError {
    if let line { self.line = line }
    unitsLeft -= min(unitsLeft, LuaExecutionCost.failure)
    return .thrown(.text("\(LuaLexer.chunkName):\(self.line): \(text)"))
  }

  /// Returns a description of a value for messages.
  func describe(_ value: LuaValue, _ title: LuaVariableDescription?) -> String {
    title.map { "\($0.text) (a \(value.typeName) value)" } ?? "a \(value.typeName) value"
  }

  // MARK: - Depth

  /// Whether the current stack has room for `count` more levels.
  func hasRoom(for count: Int) -> Bool { levels + count <= levelsOfStack }

  /// Runs `body` with the nesting depth increased by `count`.
  @inline(__always)
  func nested<Result>(_ count: Int, _ body: () throws(LuaError) -> Result) throws(LuaError) -> Result {
    guard hasRoom(for: count) else { return try onFurtherStack(count, body) }
    levels += count
    defer { levels -= count }
    return try body()
  }

  @inline(never)
  private func onFurtherStack<Result>(
    _ count: Int, _ body: () throws(LuaError) -> Result
  ) throws(LuaError) -> Result {
    guard !isFirstEdition, levelsOfStack < Self.levelsMax else { throw failure("stack overflow") }
    try charge(LuaExecutionCost.stack)
    levelsOfStack += Self.levelsOfFurtherStack
    defer { levelsOfStack -= Self.levelsOfFurtherStack }
    var outcome = Swift.Result<Result, LuaError>.failure(.exhausted)
    DeepRecursionStack.run {
      do throws(LuaError) { outcome = .success(try nested(count, body)) } catch { outcome = .failure(error) }
    }
    return try outcome.get()
  }
}
