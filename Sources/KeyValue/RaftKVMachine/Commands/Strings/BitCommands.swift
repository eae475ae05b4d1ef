import RaftCore

/// The commands that treat a string as a row of bits. Bit 0 is the highest bit of the first byte.
enum BitCommands {
  static let all: [CommandInfo] = [
    CommandInfo("getbit", 3, "readonly fast @bitmap", keys: .one, run: getBit),
    CommandInfo("setbit", 4, "write denyoom @bitmap", keys: .one, lengthFault: offsetFault, run: setBit),
    CommandInfo("bitcount", -2, "readonly @bitmap", keys: .one, run: countBits),
    CommandInfo("bitpos", -3, "readonly @bitmap", keys: .one, run: findBit),
  ]

  private static func getBit(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let offset = try bitOffset(call)
    guard let (header, count) = try StoredString.measure(call.key, in: call.namespace, &store),
      offset / 8 < count
    else { return .integer(0) }
    let byte = try store.payload(
      offset / 8..<offset / 8 + 1, behind: header, namespace: call.namespace, key: call.key)
    return .integer(!byte.isEmpty && byte.lend { $0.bit(offset % 8) } ? 1 : 0)
  }

  private static func offsetFault(_ request: Words, limit: Int) -> CommandError? {
    guard let offset = NumberText.integer(request[2]), offset >= 0 else { return nil }
    return offset / 8 >= limit ? wrongOffset : nil
  }

  private static func setBit(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let offset = try bitOffset(call)
    guard offset / 8 < store.meter.limits.valueBytes else { throw wrongOffset }
    guard let bit = NumberText.integer(call[3]), bit == 0 || bit == 1 else {
      throw CommandError("ERR bit is not an integer or out of range")
    }
    let draft = try StoredString.draft(call.key, in: call.namespace, &store)
    let isLonger = draft.count <= offset / 8
    try store.meter.charge(copying: draft.copyUnits(upTo: offset / 8))
    draft.extend(to: offset / 8 + 1)
    let mask: UInt8 = 0x80 >> UInt8(offset % 8)
    let was = draft[offset / 8] & mask != 0
    try draft.chargeForPages(&store)
    // If nothing changes, clients that watch the key must not see a change.
    guard isLonger || was != (bit == 1) else { return .integer(bit) }
    if was != (bit == 1) { draft[offset / 8] ^= mask }
    try draft.save(as: .string, call.key, in: call.namespace, &store)
    return .integer(was ? 1 : 0)
  }

  private static func bitOffset(_ call: CommandCall) throws(CommandError) -> Int {
    guard let offset = NumberText.integer(call[2]), offset >= 0,
      offset < StoredString.bitOffsetEnd
    else { throw wrongOffset }
    return Int(offset)
  }

  private static var wrongOffset: CommandError {
    CommandError("ERR bit offset is not an integer or out of range")
  }

  private static func countBits(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    // Redis 7.0 looked at the key first, so a wrong range went unnoticed while the key was absent.
    if call.count > 2, store.rules.followsRedis74 {
      guard call.count == 4 || call.count == 5 else { throw .syntax }
      _ = (try call.integer(2), try call.integer(3), try bitUnit(call, at: 4))
    }
    guard let (header, length) = try StoredString.measure(call.key, in: call.namespace, &store) else {
      return .integer(0)
    }
    guard call.count != 2 else { return try countBits(in: 0..<length * 8, behind: header, call, &store) }
    guard call.count == 4 || call.count == 5 else { throw .syntax }
    let (start, end) = (try call.integer(2), try call.integer(3))
    // If the positions are in the wrong order, Redis 7.0 answers before it reads the unit.
    guard !(start < 0 && end < 0 && start > end) else { return .integer(0) }
    let unit = try bitUnit(call, at: 4)
    guard let range = StringCommands.byteRange(start, end, count: length * 8 / unit) else {
      return .integer(0)
    }
    let bits = range.lowerBound * unit..<(range.upperBound + 1) * unit
    return try countBits(in: bits, behind: header, call, &store)
  }

  private static func countBits(
    in bits: Range<Int>, behind header: StoredValue.Header, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    var count = 0
    try lendBytes(with: bits, behind: header, call, &store) {
      count = $0.countBits(in: bits.moved(by: -8 * (bits.lowerBound / 8)))
    }
    return .integer(Int64(count))
  }

  /// Lends the bytes of a string that contain a range of bits. The budget is also charged for scanning
  /// them.
  private static func lendBytes(
    with bits: Range<Int>, behind header: StoredValue.Header, _ call: CommandCall, _ store: inout Keyspace,
    to body: (BorrowedBytes) -> Void
  ) throws(CommandError) {
    let range = bits.lowerBound / 8..<(bits.upperBound + 7) / 8
    try store.meter.charge(2 * range.count)
    try store.lendPayload(range, behind: header, namespace: call.namespace, key: call.key, to: body)
  }

  private static func findBit(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let number = try call.integer(2)
    guard number == 0 || number == 1 else { throw CommandError("ERR The bit argument must be 1 or 0.") }
    let checked = store.rules.followsRedis74 ? try searchedRange(call) : nil
    guard let (header, bytesInAll) = try StoredString.measure(call.key, in: call.namespace, &store) else {
      return .integer(number == 1 ? -1 : 0)
    }
    let (start, end, unit) = if let checked { checked } else { try searchedRange(call) }
    let count = bytesInAll * 8 / unit
    let length = Int64(count)
    let first = max(start < 0 ? start + length : start, 0)
    let last = min(max(end < 0 ? end + length : end, 0), length - 1)
    guard first <= last else { return .integer(-1) }
    var rest = Int(first) * unit..<(Int(last) + 1) * unit
    // The bit is usually near, so the search reads growing portions.
    var portion = store.rules.worksByPages ? 8 << 10 : rest.count
    while !rest.isEmpty {
      let (range, skipped) = (rest.prefix(portion), 8 * (rest.lowerBound / 8))
      var found: Int?
      try lendBytes(with: range, behind: header, call, &store) {
        found = $0.firstBit(number == 1, in: range.moved(by: -skipped))
      }
      if let found { return .integer(Int64(found + skipped)) }
      (rest, portion) = (rest.dropFirst(range.count), 32 * portion)
    }
    // If the request has no end position, the string is followed by zeros.
    return .integer(number == 0 && call.count <= 4 ? Int64(bytesInAll * 8) : -1)
  }

  private static func searchedRange(_ call: CommandCall) throws(CommandError) -> (
    start: Int64, end: Int64, unit: Int
  ) {
    guard call.count <= 6 else { throw .syntax }
    let start = call.count > 3 ? try call.integer(3) : 0
    let unit = try bitUnit(call, at: 5)
    return (start, call.count > 4 ? try call.integer(4) : -1, unit)
  }

  /// Returns the size of the unit in which positions count, in bits.
  private static func bitUnit(_ call: CommandCall, at index: Int) throws(CommandError) -> Int {
    guard index < call.count else { return 8 }
    switch call.option(index) {
    case "BYTE": return 8
    case "BIT": return 1
    default: throw .syntax
    }
  }
}

extension Range<Int> {
  fileprivate func moved(by distance: Int) -> Self { lowerBound + distance..<upperBound + distance }
}

extension BorrowedBytes {
  fileprivate func bit(_ offset: Int) -> Bool { self[offset / 8] & (0x80 >> UInt8(offset % 8)) != 0 }

  fileprivate func countBits(in range: Range<Int>) -> Int {
    var count = 0
    var index = range.lowerBound
    while index < range.upperBound {
      if index % 8 == 0, index + 64 <= range.upperBound {
        let words = (range.upperBound - index) / 64
        // Without a check for each word, the compiler uses vectors.
        let memory = part(from: index / 8, upTo: 8 * words).memory
        for word in 0..<memory.count / 8 {
          count &+= memory.loadUnaligned(fromByteOffset: 8 &* word, as: UInt64.self).nonzeroBitCount
        }
        index += 64 * words
      } else {
        count += bit(index) ? 1 : 0
        index += 1
      }
    }
    return count
  }

  fileprivate func firstBit(_ wanted: Bool, in range: Range<Int>) -> Int? {
    let uninteresting: UInt64 = wanted ? 0 : .max
    var index = range.lowerBound
    while index < range.upperBound {
      if index % 8 == 0, index / 8 + 8 <= count, littleEndian(at: index / 8) == uninteresting {
        index += 64
      } else if bit(index) == wanted {
        return index
      } else {
        index += 1
      }
    }
    return nil
  }
}
