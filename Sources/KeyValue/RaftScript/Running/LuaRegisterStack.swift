/// The registers of all running functions.
///
/// Every place holds a valid value at all times, so a call neither prepares nor clears its registers. Places are
/// checked only in debug builds: a call reserves all registers that its code names. The memory moves when it grows,
/// so no pointer leaves this type.
struct LuaRegisterStack: ~Copyable {
  private var values: UnsafeMutablePointer<LuaValue>
  private var capacity = 32

  init() {
    values = .allocate(capacity: capacity)
    values.initialize(repeating: .nil, count: capacity)
  }

  deinit { values.deinitialize(count: capacity).deallocate() }

  /// Releases all values, and the memory of a deep stack.
  mutating func clear() {
    if capacity > 128 { self = LuaRegisterStack() }
    for place in 0..<capacity where !self[place].isNil { put(.nil, at: place) }
  }

  /// Makes all places below `end` usable.
  mutating func reserve(upTo end: Int) { if end > capacity { grow(to: end) } }

  @inline(never) private mutating func grow(to end: Int) {
    let count = max(end, 2 * capacity)
    let larger = UnsafeMutablePointer<LuaValue>.allocate(capacity: count)
    larger.moveInitialize(from: values, count: capacity)
    (larger + capacity).initialize(repeating: .nil, count: count - capacity)
    values.deallocate()
    (values, capacity) = (larger, count)
  }

  @inline(__always) private func address(_ place: Int) -> UnsafeMutablePointer<LuaValue> {
    assert(place >= 0 && place < capacity, "the place is reserved")
    return values + place
  }

  subscript(place: Int) -> LuaValue {
    @inline(__always) unsafeAddress { UnsafePointer(address(place)) }
  }

  /// The value of an operand of an instruction.
  subscript(operand: Int, frame: LuaCallFrame) -> LuaValue {
    @inline(__always) unsafeAddress {
      UnsafePointer(operand < 0 ? frame.constants + ~operand : address(frame.base &+ operand))
    }
  }

  /// Returns an operand, which is valid until its register changes.
  @inline(__always) func borrow(_ operand: Int, _ frame: LuaCallFrame) -> BorrowedLuaValue {
    self[operand, frame].borrowed
  }

  func number(_ operand: Int, _ frame: LuaCallFrame) -> Double? {
    if case .number(let number) = self[operand, frame] { number } else { nil }
  }

  mutating func put(_ value: consuming LuaValue, at place: Int) {
    // A number needs no release, and checking for it here saves a call.
    if case .number = self[place] {
      address(place).initialize(to: value)
    } else {
      address(place).pointee = value
    }
  }

  /// Ends the life of a value in other memory.
  @inline(__always) static func release(_ value: UnsafeMutablePointer<LuaValue>) {
    guard case .number = value.pointee else {
      _ = value.move()
      return
    }
  }

  mutating func put(_ value: consuming LuaValue, _ register: Int, _ frame: LuaCallFrame) {
    put(value, at: frame.base &+ register)
  }

  /// Returns a value that's no longer needed in its place, without counting references.
  @inline(__always) mutating func take(_ place: Int) -> LuaValue {
    let value = address(place).move()
    address(place).initialize(to: .number(0))
    return value
  }

  /// Copies values to a place that isn't within them, except at their start.
  mutating func copy(_ source: Range<Int>, to place: Int) {
    guard place != source.lowerBound else { return }
    reserve(upTo: place + source.count)
    for offset in 0..<source.count { put(self[source.lowerBound + offset], at: place + offset) }
  }

  /// Returns values that are no longer needed in their places.
  mutating func take(_ places: Range<Int>) -> [LuaValue] {
    var list: [LuaValue] = []
    list.reserveCapacity(places.count)
    for place in places { list.append(take(place)) }
    return list
  }
}
