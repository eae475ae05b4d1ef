import RaftCore

/// A local variable, as seen by the compiler.
final class LuaLocalVariable {
  /// The register that holds its value.
  let slot: Int
  /// Whether an inner function also uses it. If so, its value is in a cell.
  var isShared = false

  init(slot: Int) { self.slot = slot }
}

/// A compiled function. It never changes, and holds no state of a run.
final class LuaFunctionCode {
  /// A variable that a function captures from its enclosing functions when it is created.
  enum Capture {
    /// The register of a variable of the directly enclosing function.
    case variable(Int)
    /// A variable that the enclosing function has captured itself.
    case outer(Int)
  }

  /// The parts that every call needs. Copying them counts no references, so the code must outlive the copy.
  struct UnretainedCallInfo {
    let instructions: UnsafeMutablePointer<LuaInstruction>
    let constants: UnsafeMutablePointer<LuaValue>
    let parameterCount: Int
    /// Whether the function accepts any number of further arguments.
    let takesRest: Bool
    /// The number of registers for local variables.
    let slotCount: Int
    let registerCount: Int
    /// The nesting depth of the function's text, which counts towards the limit on recursion.
    let depth: Int
  }

  let layout: UnretainedCallInfo
  let captures: [Capture]
  let titles: [LuaVariableDescription?]
  let functions: [LuaFunctionCode]
  private let constantCount: Int

  init(parameters: [LuaLocalVariable], takesRest: Bool, slotCount: Int, captures: [Capture], body: LuaBlock) {
    let code = LuaInstructionEmitter(slotCount: slotCount)
    for variable in parameters { code.declare(variable, from: variable.slot) }
    code.breakable { body.write(code) }
    code.add(.finish)
    layout = UnretainedCallInfo(
      instructions: Self.copy(code.instructions), constants: Self.copy(code.constants),
      parameterCount: parameters.count, takesRest: takesRest, slotCount: slotCount,
      registerCount: code.registerCount, depth: body.depth)
    self.captures = captures
    (titles, functions, constantCount) = (code.titles, code.functions, code.constants.count)
  }

  deinit {
    layout.instructions.deallocate()
    layout.constants.deinitialize(count: constantCount).deallocate()
  }

  private static func copy<Element>(_ elements: [Element]) -> UnsafeMutablePointer<Element> {
    let start = UnsafeMutablePointer<Element>.allocate(capacity: max(elements.count, 1))
    start.initialize(from: elements, count: elements.count)
    return start
  }
}

/// A compiled script. It never changes, so any number of runs can use it.
package final class LuaScript: @unchecked Sendable {
  /// The function that consists of the whole text.
  let main: LuaClosure

  /// Returns the cost of compiling a text, whether or not it was compiled before.
  package static func units(of text: Bytes) -> Int { 4_096 + 400 * text.count }

  /// Returns the memory that compiling a text may take, in bytes.
  package static func bytes(of text: Bytes) -> Int { 100 * text.count }

  /// Compiles a text.
  package init(_ text: Bytes, _ edition: LuaLibrary.BehaviorVersion = .second) throws(LuaSyntaxError) {
    let lines = edition.rawValue >= LuaLibrary.BehaviorVersion.fourth.rawValue ? Self.withoutCRLF(text) : text
    var parser = try LuaParser(
      lines, declaresArg: edition.rawValue >= LuaLibrary.BehaviorVersion.third.rawValue)
    main = LuaClosure(try parser.parseChunk(), [], number: 0)
  }

  private static func withoutCRLF(_ text: Bytes) -> Bytes {
    guard text.contains(0x0D) else { return text }
    return text.indices.filter { text[$0] != 0x0D || text[($0 + 1)...].first != 0x0A }.map { text[$0] }
  }
}
