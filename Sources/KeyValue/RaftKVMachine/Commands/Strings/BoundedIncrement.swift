import RaftCore

/// The arguments of INCREX, and its arithmetic.
struct BoundedIncrement {
  private typealias Real = ExtendedPrecisionFloat

  private var integers = (amount: Int64(1), lowest: Int64.min, highest: Int64.max)
  private var reals: (amount: Real, lowest: Real, highest: Real)?
  /// Whether a result beyond a bound becomes that bound. Otherwise, nothing changes.
  private var saturates = false
  private(set) var expiry: UInt64?
  /// Whether ``expiry`` is only for a key without one.
  private(set) var keepsOldExpiry = false
  private(set) var persists = false

  var isFloat: Bool { reals != nil }

  init(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) {
    var (index, hasAmount) = (2, false)
    var (lower, upper): (Int?, Int?)
    var deadline: (form: SetOptions.Deadline, index: Int)?
    while index < call.count {
      let (word, hasValue) = (call.option(index), index + 1 < call.count)
      index += 1
      switch word {
      case "SATURATE" where !saturates: saturates = true
      case "ENX" where !keepsOldExpiry && !persists: keepsOldExpiry = true
      case "PERSIST" where !keepsOldExpiry && !persists && deadline == nil: persists = true
      case "LBOUND" where hasValue && lower == nil: (lower, index) = (index, index + 1)
      case "UBOUND" where hasValue && upper == nil: (upper, index) = (index, index + 1)
      case "BYINT" where hasValue && !hasAmount:
        integers.amount = try Self.integer("Increment", at: index, call)
        (hasAmount, index) = (true, index + 1)
      case "BYFLOAT" where hasValue && !hasAmount:
        let amount = try Self.real("Increment", at: index, call, &store)
        guard !amount.isInfinite else { throw CommandError("ERR BYFLOAT increment cannot be Infinity") }
        reals = (amount, Real.largest.negated, .largest)
        (hasAmount, index) = (true, index + 1)
      default:
        guard hasValue, deadline == nil, !persists,
          let form = call.arguments.withWord(index - 1, { SetOptions.Deadline(BorrowedBytes($0)) })
        else { throw .syntax }
        (deadline, index) = ((form, index), index + 1)
      }
    }
    try readBounds(at: lower, upper, call, &store)
    guard let (form, place) = deadline else {
      if keepsOldExpiry { throw CommandError("ERR ENX flag requires an expiration") }
      return
    }
    expiry = try form.expiry(wordAt: place, of: call, at: store.time, store.timeOffset)
  }

  private mutating func readBounds(
    at lower: Int?, _ upper: Int?, _ call: CommandCall, _ store: inout Keyspace
  )
    throws(CommandError)
  {
    if isFloat {
      if let lower { reals?.lowest = try Self.real("LBOUND", at: lower, call, &store) }
      if let upper { reals?.highest = try Self.real("UBOUND", at: upper, call, &store) }
    } else {
      if let lower { integers.lowest = try Self.integer("LBOUND", at: lower, call) }
      if let upper { integers.highest = try Self.integer("UBOUND", at: upper, call) }
    }
    if reals.map({ $0.highest.isBelow($0.lowest) }) ?? (integers.highest < integers.lowest) {
      throw CommandError("ERR LBOUND can't be greater than UBOUND")
    }
  }

  private static func integer(_ name: String, at index: Int, _ call: CommandCall) throws(CommandError)
    -> Int64
  {
    guard let number = call.arguments.integer(index) else {
      throw CommandError("ERR \(name) is not an integer or out of range")
    }
    return number
  }

  private static func real(_ name: String, at index: Int, _ call: CommandCall, _ store: inout Keyspace)
    throws(CommandError) -> Real
  {
    try StringCommands.float(call[index], or: CommandError("ERR \(name) is not a valid float"), &store)
  }

  /// Returns the new value, or nil if a bound prevents the change. The reply has the resulting number, and the change.
  func apply(to old: Bytes?, _ store: inout Keyspace) throws(CommandError) -> (text: Bytes?, reply: Reply) {
    guard let (amount, lowest, highest) = reals else { return try applyInteger(to: old) }
    let number = try StringCommands.float(old ?? Bytes("0".utf8), &store)
    guard !number.isInfinite else { throw CommandError("ERR value cannot be Infinity") }
    let sum = number + amount
    let bound = sum.isBelow(lowest) ? lowest : highest.isBelow(sum) ? highest : nil
    guard bound == nil || saturates else { return (nil, .array([.double(number.text), .double("0")])) }
    let result = bound ?? sum
    let change = result + number.negated
    guard !change.isInfinite else { throw CommandError("ERR increment would produce NaN or Infinity") }
    try store.meter.charge(result.work + change.work)
    let text = result.text
    return (Bytes(text.utf8), .array([.double(text), .double(change.text)]))
  }

  private func applyInteger(to old: Bytes?) throws(CommandError) -> (text: Bytes?, reply: Reply) {
    guard let number = NumberText.integer(old ?? Bytes("0".utf8)) else { throw .notInteger }
    let sum = Int128(number) + Int128(integers.amount)
    let result = min(max(Int64(clamping: sum), integers.lowest), integers.highest)
    guard Int128(result) == sum || saturates else { return (nil, .array([.integer(number), .integer(0)])) }
    let (change, overflow) = result.subtractingReportingOverflow(number)
    guard !overflow else { throw CommandError("ERR applied increment would overflow") }
    return (NumberText.text(result), .array([.integer(result), .integer(change)]))
  }
}
