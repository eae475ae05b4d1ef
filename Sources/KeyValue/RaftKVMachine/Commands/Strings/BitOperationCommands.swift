import RaftCore

/// The commands that combine strings bit by bit, and that access integers inside strings.
enum BitOperationCommands {
  static let all: [CommandInfo] = [
    CommandInfo(
      "bitop", -4, "write denyoom @bitmap", keys: KeyPositions(first: 2, last: -1, step: 1), run: joinBits),
    CommandInfo(
      "bitfield", -2, "write denyoom @bitmap", keys: .one, lengthFault: bitFieldFault, run: changeFields),
    CommandInfo("bitfield_ro", -2, "readonly fast @bitmap", keys: .one, run: changeFields),
  ]

  // MARK: - BITOP

  private static func joinBits(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let word = call.option(1)
    if call.rules.followsRedis88, ["DIFF", "DIFF1", "ANDOR", "ONE"].contains(word) {
      return try save(try selectBits(word, call, &store), call, &store)
    }
    guard ["AND", "OR", "XOR", "NOT"].contains(word) else { throw .syntax }
    guard word != "NOT" || call.count == 4 else {
      throw CommandError("ERR BITOP NOT must be called with a single source key.")
    }
    var result = try StoredString.find(call[3], in: call.namespace, &store)?.payload ?? []
    if word == "NOT" {
      result.withUnsafeMutableBufferPointer { for place in $0.indices { $0[place] ^= 0xFF } }
    }
    for index in 4..<max(call.count, 4) {
      let other = try StoredString.find(call[index], in: call.namespace, &store)?.payload ?? []
      let length = max(result.count, other.count)
      try store.meter.charge(4 * length)
      // Missing bytes count as zeros.
      result.extend(to: length)
      // Comparing the word for each byte would take far longer than the operation itself.
      switch word {
      case "AND":
        join(&result, with: other, by: &)
        result.withUnsafeMutableBufferPointer { $0[other.count...].update(repeating: 0) }
      case "OR": join(&result, with: other, by: |)
      default: join(&result, with: other, by: ^)
      }
    }
    return try save(result, call, &store)
  }

  /// Returns the result of an operation that doesn't follow from joining two strings at a time.
  private static func selectBits(_ word: String, _ call: CommandCall, _ store: inout Keyspace)
    throws(CommandError) -> Bytes
  {
    let isOne = word == "ONE"
    guard isOne || call.count > 4 else {
      throw CommandError("ERR BITOP \(word) must be called with at least two source keys.")
    }
    // ONE compares the bits that any source has with those that several have. The others compare the first source with the rest.
    var single = isOne ? [] : try StoredString.find(call[3], in: call.namespace, &store)?.payload ?? []
    var union = Bytes(repeating: 0, count: single.count)
    for index in (isOne ? 3 : 4)..<call.count {
      let other = try StoredString.find(call[index], in: call.namespace, &store)?.payload ?? []
      let length = max(union.count, other.count)
      try store.meter.charge(8 * length)
      single.extend(to: length)
      union.extend(to: length)
      if isOne { add(common: union, other, to: &single) }
      join(&union, with: other, by: |)
    }
    switch word {
    case "DIFF": join(&union, with: single) { ~$0 & $1 }
    case "ANDOR": join(&union, with: single, by: &)
    default: join(&union, with: single) { $0 & ~$1 }
    }
    return union
  }

  private static func save(_ result: Bytes, _ call: CommandCall, _ store: inout Keyspace) throws(CommandError)
    -> Reply
  {
    if result.isEmpty {
      try store.remove(namespace: call.namespace, key: call[2])
    } else {
      try StoredString.set(result, call[2], in: call.namespace, &store)
    }
    return .integer(Int64(result.count))
  }

  /// Joins the start of `result` with bytes that are no longer. Without checks of bounds, the compiler uses vectors.
  @inline(__always)
  private static func join(_ result: inout Bytes, with other: Bytes, by operation: (UInt8, UInt8) -> UInt8) {
    precondition(other.count <= result.count, "the result has room for the other bytes")
    result.withUnsafeMutableBufferPointer { result in
      other.withUnsafeBufferPointer {
        for place in $0.indices { result[place] = operation(result[place], $0[place]) }
      }
    }
  }

  /// Sets the bits that two strings have in common. The second one is the shortest of all three.
  private static func add(common one: Bytes, _ other: Bytes, to result: inout Bytes) {
    precondition(other.count <= min(one.count, result.count), "the others are at least as long")
    result.withUnsafeMutableBufferPointer { result in
      one.withUnsafeBufferPointer { one in
        other.withUnsafeBufferPointer { for place in $0.indices { result[place] |= one[place] & $0[place] } }
      }
    }
  }

  // MARK: - BITFIELD

  /// An integer of a given width inside a string.
  private struct BitField {
    let isSigned: Bool
    let width: Int
    let offset: Int

    init(_ call: CommandCall, at index: Int) throws(CommandError) {
      let type = call[index]
      let width = type.count > 1 ? NumberText.integer(type.dropFirst()) ?? 0 : 0
      isSigned = type.first == UInt8(ascii: "i")
      guard isSigned || type.first == UInt8(ascii: "u"), (1...(isSigned ? 64 : 63)).contains(width) else {
        throw CommandError(
          "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.")
      }
      self.width = Int(width)
      let word = call[index + 1]
      let isCounted = word.first == UInt8(ascii: "#")
      guard let number = NumberText.integer(isCounted ? word.dropFirst() : word[...]), number >= 0,
        number < StoredString.bitOffsetEnd, number * (isCounted ? width : 1) < StoredString.bitOffsetEnd
      else { throw CommandError("ERR bit offset is not an integer or out of range") }
      offset = Int(number * (isCounted ? width : 1))
    }

    /// The range of values that it can hold.
    var range: ClosedRange<Int64> {
      let high = Int64(bitPattern: UInt64.max >> UInt64(isSigned ? 65 - width : 64 - width))
      return (isSigned ? -high - 1 : 0)...high
    }

    func read(_ byte: (Int) -> UInt8) -> Int64 {
      var value: UInt64 = 0
      for bit in offset..<offset + width {
        value = value << 1 | UInt64(byte(bit / 8) >> UInt8(7 - bit % 8) & 1)
      }
      guard isSigned, width < 64, value >> UInt64(width - 1) == 1 else { return Int64(bitPattern: value) }
      return Int64(bitPattern: value | UInt64.max << UInt64(width))
    }

    func write(_ value: Int64, to bytes: EditableStringValue) {
      for place in 0..<width {
        let (bit, mask) = (offset + place, 0x80 as UInt8 >> UInt8((offset + place) % 8))
        let isSet = value >> Int64(width - 1 - place) & 1 == 1
        bytes[bit / 8] = isSet ? bytes[bit / 8] | mask : bytes[bit / 8] & ~mask
      }
    }
  }

  private enum Overflow {
    case wrap, saturate, fail

    /// Returns the sum in the form that the field can hold, or nil if the field stays unchanged.
    func fitted(_ value: Int64, _ addend: Int64, in field: BitField) -> Int64? {
      let (sum, isTooMuch) = value.addingReportingOverflow(addend)
      if !isTooMuch, field.range.contains(sum) { return sum }
      switch self {
      case .fail: return nil
      case .saturate:
        let isHigh = isTooMuch ? addend > 0 : sum > field.range.upperBound
        return isHigh ? field.range.upperBound : field.range.lowerBound
      case .wrap:
        let bits = UInt64(bitPattern: value &+ addend) & UInt64.max >> UInt64(64 - field.width)
        let isNegative = field.isSigned && field.width < 64 && bits >> UInt64(field.width - 1) == 1
        return Int64(bitPattern: isNegative ? bits | UInt64.max << UInt64(field.width) : bits)
      }
    }
  }

  private enum FieldAction {
    case get
    case set(Int64, Overflow)
    case add(Int64, Overflow)
  }

  private static func fieldActions(_ call: CommandCall) throws(CommandError) -> [(BitField, FieldAction)] {
    var (actions, overflow) = ([(BitField, FieldAction)](), Overflow.wrap)
    var index = 2
    while index < call.count {
      let left = call.count - index - 1
      switch call.option(index) {
      case "GET" where left >= 2:
        actions.append((try BitField(call, at: index + 1), .get))
        index += 3
      case "SET" where left >= 3:
        actions.append((try BitField(call, at: index + 1), .set(try call.integer(index + 3), overflow)))
        index += 4
      case "INCRBY" where left >= 3:
        actions.append((try BitField(call, at: index + 1), .add(try call.integer(index + 3), overflow)))
        index += 4
      case "OVERFLOW" where left >= 1:
        switch call.option(index + 1) {
        case "WRAP": overflow = .wrap
        case "SAT": overflow = .saturate
        case "FAIL": overflow = .fail
        default: throw CommandError("ERR Invalid OVERFLOW type specified")
        }
        index += 2
      default: throw .syntax
      }
    }
    return actions
  }

  private static func bitFieldFault(_ request: Words, limit: Int) -> CommandError? {
    guard let info = CommandTable.command(of: request),
      let actions = try? fieldActions(CommandCall(arguments: request, namespace: [], info: info))
    else { return nil }
    for (field, action) in actions where (field.offset + field.width + 7) / 8 > limit {
      if case .get = action { continue }
      return CommandError("ERR bit offset is not an integer or out of range")
    }
    return nil
  }

  private static func changeFields(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    let actions = try fieldActions(call)
    var length = 0
    for case (let field, let action) in actions {
      if case .get = action { continue }
      guard call.info.isWrite else {
        throw CommandError("ERR BITFIELD_RO only supports the GET subcommand")
      }
      length = max(length, (field.offset + field.width + 7) / 8)
    }
    try store.meter.checkLength(length)
    if length == 0, let values = try read(actions.map(\.0), ofLongString: call, &store) {
      return .array(values)
    }
    let draft = try StoredString.draft(call.key, in: call.namespace, &store)
    try store.meter.charge(copying: draft.copyUnits(upTo: length) + 256 * actions.count)
    draft.extend(to: length)
    var replies: [Reply] = []
    for (field, action) in actions {
      let value = field.read { $0 < draft.count ? draft[$0] : 0 }
      try draft.chargeForPages(&store)
      switch action {
      case .get: replies.append(.integer(value))
      case .set(let new, let overflow):
        let fitted = overflow.fitted(new, 0, in: field)
        if let fitted { field.write(fitted, to: draft) }
        replies.append(fitted == nil ? .null : .integer(value))
      case .add(let addend, let overflow):
        let fitted = overflow.fitted(value, addend, in: field)
        if let fitted { field.write(fitted, to: draft) }
        replies.append(fitted.map { .integer($0) } ?? .null)
      }
    }
    if length > 0, draft.isChanged {
      try draft.save(as: .string, call.key, in: call.namespace, &store)
    }
    return .array(replies)
  }

  /// Reads a few fields of a long string, which a draft might load whole. Returns nil for other requests.
  private static func read(_ fields: [BitField], ofLongString call: CommandCall, _ store: inout Keyspace)
    throws(CommandError) -> [Reply]?
  {
    guard store.rules.worksByPages, fields.count <= 8,
      let (header, count) = try StoredString.measure(call.key, in: call.namespace, &store),
      count > PagedValueHead.wholeBytesMax
    else { return nil }
    return try fields.map { field throws(CommandError) in
      let start = field.offset / 8
      let bytes = try store.payload(
        start..<start + 9, behind: header, namespace: call.namespace, key: call.key)
      return .integer(field.read { $0 - start < bytes.count ? bytes[$0 - start] : 0 })
    }
  }
}
