import RaftCore

/// One step of a compiled function.
///
/// `target` is a register, or the distance of a jump. `left` and `right` are operands, unless the operation says
/// otherwise: a register, or a constant if negative. The *open values* are a list whose length is only known at
/// run time, which one instruction leaves for the next.
struct LuaInstruction {
  enum Operation: UInt8 {
    /// Nothing but the cost.
    case pay
    /// Sets the current line.
    case mark
    case move
    /// Accesses to a local variable that inner functions share, whose register holds a cell.
    case makeCell, loadCell, storeCell
    /// Accesses to the captured variable with the number `detail`.
    case loadOuter, storeOuter
    /// With `flag`, the next instruction indexes the value with a constant, and no other one reads it.
    case loadGlobal, storeGlobal
    /// `target = left[right]`. The key of a field is a short constant string.
    case loadIndex, loadField
    /// `target[left] = right`, where `target` is an operand too.
    case storeIndex, storeField
    case add, subtract, multiply, divide, modulo, power, not, minus, length
    /// Charges for writing `left` as text, if it's a number.
    case payText
    /// Joins `right` registers from `left` on.
    case concatenate
    /// Creates a table from `right` pairs of registers from `left` on, and `detail` items after them. With `flag`, the
    /// items are the open values.
    case makeTable
    /// Creates a closure of the inner function with the number `detail`.
    case makeClosure
    case jump
    /// Jumps if the truth of `left`, or the result of the comparison, equals `flag`.
    case test, equal, less, lessOrEqual
    /// Converts bound number `detail` of a counting loop to a number, in place.
    case checkBound
    /// The ends of a counting loop. Its index, limit and step are at `left`, and its variable is `right`.
    case startCount, count
    /// The end of a loop with an iterator. Its function, state and control are at `left`, and `detail` variables at
    /// `right`.
    case iterate
    /// Calls register `left` with the `right` registers after it; with `flag`, those are the open values. The first
    /// result goes to `target`, or all results become the open values.
    case call, callOpen
    /// Loads the first of `...`, or makes all of them the open values.
    case loadRest, openRest
    /// Copies the open values behind the `right` registers from `left` on, and makes the whole list the open values.
    /// With `flag`, it charges for that.
    case gather
    /// Copies exactly `right` of the open values to `target`.
    case take
    /// Returns `right` registers from `left` on, or the open values.
    case finish, finishOpen
  }

  let operation: Operation
  var flag: Bool
  /// The place in ``LuaRun/guesses`` for a name.
  let guess: UInt8
  var target: Int32
  let left: Int32
  let right: Int32
  /// The number of the first ``LuaVariableDescription`` for messages, unless the operation says otherwise.
  let detail: Int32
  let line: Int32
  /// The first register that isn't in use. Functions that run in the meantime put their own registers there.
  let free: Int32
  /// The units of all work with a fixed cost since the previous instruction, including this one's.
  let cost: Int
}

/// The name of a value in messages.
struct LuaVariableDescription {
  enum VariableKind: String { case local, upvalue, global, field, method }

  let kind: VariableKind
  let name: Bytes

  var text: String {
    "\(kind.rawValue) '\(String(decoding: kind == .field ? name.prefix(80) : name[...], as: UTF8.self))'"
  }
}
