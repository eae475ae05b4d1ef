import RaftCore

/// A local variable, as seen by the compiler.
final class Variable {
  /// The position of its value in the frame.
  let slot: Int
  /// Whether an inner function also uses it. If so, its value is in a cell.
  var isShared = false

  init(slot: Int) { self.slot = slot }
}

/// A compiled function.
final class FunctionCode {
  /// A variable that a function captures from its enclosing functions when it is created.
  enum Capture {
    /// A variable of the directly enclosing function.
    case variable(Variable)
    /// A variable that the enclosing function has captured itself.
    case outer(Int)
  }

  let line: Int
  let parameters: [Variable]
  /// Whether the function accepts any number of further arguments.
  let takesRest: Bool
  let slotCount: Int
  let captures: [Capture]
  let body: Block

  init(
    line: Int, parameters: [Variable], takesRest: Bool, slotCount: Int, captures: [Capture], body: Block
  ) {
    self.line = line
    self.parameters = parameters
    self.takesRest = takesRest
    self.slotCount = slotCount
    self.captures = captures
    self.body = body
  }
}

/// The variables of a single call.
final class Frame {
  var slots: [LuaValue]
  let upvalues: [LuaCell]
  /// The arguments without a name.
  let rest: [LuaValue]

  init(_ code: FunctionCode, _ upvalues: [LuaCell], _ arguments: [LuaValue], _ run: LuaRun) throws(LuaError) {
    self.upvalues = upvalues
    let named = code.parameters.count
    rest = code.takesRest && arguments.count > named ? Array(arguments[named...]) : []
    slots = Array(repeating: .nil, count: code.slotCount)
    for (place, variable) in code.parameters.enumerated() {
      try declare(variable, place < arguments.count ? arguments[place] : .nil, run)
    }
  }

  /// Creates a new variable. If a function was created in an earlier iteration of a loop, it keeps the
  /// earlier variable.
  func declare(_ variable: Variable, _ value: LuaValue, _ run: LuaRun) throws(LuaError) {
    slots[variable.slot] = variable.isShared ? .cell(try run.makeCell(value)) : value
  }

  subscript(variable: Variable) -> LuaValue {
    get {
      let value = slots[variable.slot]
      if case .cell(let cell) = value { return cell.value }
      return value
    }
    set {
      if case .cell(let cell) = slots[variable.slot] {
        cell.value = newValue
      } else {
        slots[variable.slot] = newValue
      }
    }
  }
}

/// A compiled script. It never changes, so any number of runs can use it.
package final class LuaScript: @unchecked Sendable {
  let code: FunctionCode

  /// Returns the cost of compiling a text, whether or not it was compiled before.
  package static func units(of text: Bytes) -> Int { 4_096 + 400 * text.count }

  /// Compiles a text.
  package init(_ text: Bytes) throws(LuaSyntaxError) {
    var parser = try Parser(text)
    code = try parser.parseChunk()
  }
}
