/// The position of an instruction. The code of its function must outlive it.
struct InstructionPointer {
  private let pointer: UnsafeMutablePointer<LuaInstruction>

  init(startOf layout: LuaFunctionCode.UnretainedCallInfo) { pointer = layout.instructions }
  private init(_ pointer: UnsafeMutablePointer<LuaInstruction>) { self.pointer = pointer }

  /// The next instruction. The last one of a function always returns, so it's never read past the end.
  var following: InstructionPointer { InstructionPointer(pointer + 1) }
  /// The instruction that a jump leads to.
  var goal: InstructionPointer { InstructionPointer(pointer + target) }

  var operation: LuaInstruction.Operation { pointer.pointee.operation }
  var flag: Bool { pointer.pointee.flag }
  var guess: Int { Int(pointer.pointee.guess) }
  var target: Int { Int(pointer.pointee.target) }
  var left: Int { Int(pointer.pointee.left) }
  var right: Int { Int(pointer.pointee.right) }
  var detail: Int { Int(pointer.pointee.detail) }
  var line: Int { Int(pointer.pointee.line) }
  var free: Int { Int(pointer.pointee.free) }
  var cost: Int { pointer.pointee.cost }
}

/// A running call of a closure. It counts no references: the closure stays in the ``LuaRegisterStack``, just below its
/// arguments, until the call ends.
struct LuaCallFrame {
  private let unowned: Unmanaged<LuaClosure>
  let constants: UnsafeMutablePointer<LuaValue>
  /// The place of register 0 in the stack.
  var base = 0
  /// The number of arguments without a name, which are just below the registers.
  var restCount = 0

  @inline(__always) init(_ closure: LuaClosure) {
    unowned = .passUnretained(closure)
    constants = closure.code.layout.constants
  }

  /// Returns nil if the value is not a closure.
  @inline(__always) init?(_ value: LuaValue) {
    guard case .function(let function) = value, let closure = function as? LuaClosure else { return nil }
    self.init(closure)
  }

  var closure: LuaClosure { unowned.takeUnretainedValue() }

  var layout: LuaFunctionCode.UnretainedCallInfo { unowned._withUnsafeGuaranteedRef { $0.code.layout } }

  /// Returns the value of a captured variable.
  func outer(_ index: Int) -> LuaValue {
    unowned._withUnsafeGuaranteedRef { $0.upvalues[index].value }
  }

  func setOuter(_ index: Int, to value: consuming LuaValue) {
    var value = value
    unowned._withUnsafeGuaranteedRef { swap(&$0.upvalues[index].value, &value) }
  }

  /// Returns a title of an instruction, for messages.
  func title(_ instruction: InstructionPointer, _ index: Int = 0) -> LuaVariableDescription? {
    unowned._withUnsafeGuaranteedRef { $0.code.titles[instruction.detail + index] }
  }
}
