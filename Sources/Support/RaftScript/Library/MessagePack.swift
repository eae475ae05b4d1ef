import RaftCore

/// The functions of `cmsgpack`.
enum MessagePack {
  static var functions: LuaLibrary.Functions {
    [("pack", pack), ("unpack", unpack), ("unpack_limit", unpackSome), ("unpack_one", unpackOne)]
  }

  /// The maximum nesting depth. Tables nested more deeply are written as nil.
  private static let depthMax = 16

  // MARK: - Writing

  private static func pack(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    guard !arguments.isEmpty else { throw run.badArgument(0, "MessagePack pack needs input.") }
    var bytes: Bytes = []
    for value in arguments { try write(value, into: &bytes, depth: 0, run) }
    return [.string(bytes)]
  }

  private static func write(
    _ value: LuaValue, into bytes: inout Bytes, depth: Int, _ run: LuaRun
  ) throws(LuaError) {
    try run.charge(LuaExecutionCost.node + value.length)
    try run.allocate(value.length)
    switch value {
    case .nil, .null, .function, .cell: bytes.append(0xC0)
    case .boolean(let value): bytes.append(value ? 0xC3 : 0xC2)
    case .number(let number): write(number, into: &bytes)
    case .string(let text):
      writeHeader(text.count, short: (0xA0, 32), 0xD9, 0xDA, 0xDB, into: &bytes)
      bytes += text
    case .table(let table):
      guard depth < depthMax else { return bytes.append(0xC0) }
      let pairs = table.pairs
      try run.charge(LuaExecutionCost.item * table.placeCount)
      let isArray = pairs.count == table.count && (run.isFirstEdition || !table.hasNames)
      if isArray {
        writeHeader(pairs.count, short: (0x90, 16), nil, 0xDC, 0xDD, into: &bytes)
      } else {
        writeHeader(pairs.count, short: (0x80, 16), nil, 0xDE, 0xDF, into: &bytes)
      }
      for pair in pairs {
        if !isArray { try write(pair.key, into: &bytes, depth: depth + 1, run) }
        try write(pair.value, into: &bytes, depth: depth + 1, run)
      }
    }
  }

  private static func append(_ value: UInt64, _ count: Int, to bytes: inout Bytes) {
    for place in (0..<count).reversed() {
      bytes.append(UInt8(truncatingIfNeeded: value >> (8 * UInt64(place))))
    }
  }

  private static func writeHeader(
    _ count: Int, short: (first: UInt8, end: Int), _ one: UInt8?, _ two: UInt8, _ four: UInt8,
    into bytes: inout Bytes
  ) {
    if count < short.end {
      bytes.append(short.first | UInt8(count))
    } else if let one, count < 1 << 8 {
      bytes += [one, UInt8(count)]
    } else {
      bytes.append(count < 1 << 16 ? two : four)
      append(UInt64(count), count < 1 << 16 ? 2 : 4, to: &bytes)
    }
  }

  private static func write(_ value: Double, into bytes: inout Bytes) {
    let number = LuaNumber.canonical(value)
    guard let whole = Int64(exactly: number) else {
      if Double(Float(number)) == number {
        bytes.append(0xCA)
        append(UInt64(Float(number).bitPattern), 4, to: &bytes)
      } else {
        bytes.append(0xCB)
        append(number.bitPattern, 8, to: &bytes)
      }
      return
    }
    let bits = UInt64(bitPattern: whole)
    switch whole {
    case -32..<128: bytes.append(UInt8(truncatingIfNeeded: whole))
    case 0..<1 << 8: bytes += [0xCC, UInt8(whole)]
    case 0..<1 << 16: (bytes.append(0xCD), append(bits, 2, to: &bytes)).1
    case 0..<1 << 32: (bytes.append(0xCE), append(bits, 4, to: &bytes)).1
    case 0...: (bytes.append(0xCF), append(bits, 8, to: &bytes)).1
    case -1 << 7..<0: bytes += [0xD0, UInt8(truncatingIfNeeded: whole)]
    case -1 << 15..<0: (bytes.append(0xD1), append(bits, 2, to: &bytes)).1
    case -1 << 31..<0: (bytes.append(0xD2), append(bits, 4, to: &bytes)).1
    default: (bytes.append(0xD3), append(bits, 8, to: &bytes)).1
    }
  }

  // MARK: - Reading

  private static func unpack(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    try read(run, arguments, limit: .max, from: 0).values
  }

  private static func unpackOne(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let (values, next) = try read(run, arguments, limit: 1, from: try run.integer(arguments, 1, default: 0))
    return [.number(Double(next))] + values
  }

  private static func unpackSome(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let limit = try run.integer(arguments, 1)
    if !run.isFirstEdition, limit == 0, try run.integer(arguments, 2, default: 0) == 0 {
      return try unpack(run, arguments)
    }
    let (values, next) = try read(
      run, arguments, limit: limit, from: try run.integer(arguments, 2, default: 0))
    return [.number(Double(next))] + values
  }

  /// Reads values. Also returns the position of the next one, or -1 if there is none.
  private static func read(
    _ run: LuaRun, _ arguments: [LuaValue], limit: Int, from start: Int
  ) throws(LuaError) -> (values: [LuaValue], next: Int) {
    let bytes = try run.string(arguments, 0)
    guard start >= 0, start <= bytes.count, limit > 0 else { throw run.failure("Invalid request to unpack") }
    var reader = Reader(bytes: bytes, run: run, place: start)
    var values: [LuaValue] = []
    while reader.place < bytes.count, values.count < limit {
      try run.expectRoom(forValues: values.count + 1)
      values.append(try reader.read(depth: 0))
    }
    return (values, reader.place < bytes.count ? reader.place : -1)
  }

  private struct Reader {
    let bytes: Bytes
    let run: LuaRun
    var place: Int

    init(bytes: Bytes, run: LuaRun, place: Int) { (self.bytes, self.run, self.place) = (bytes, run, place) }

    mutating func take(_ count: Int) throws(LuaError) -> ArraySlice<UInt8> {
      guard count <= bytes.count - place else { throw run.failure("Missing bytes in input.") }
      try run.charge(count)
      try run.allocate(count)
      defer { place += count }
      return bytes[place..<place + count]
    }

    mutating func number(_ count: Int) throws(LuaError) -> UInt64 {
      try take(count).reduce(0) { $0 << 8 | UInt64($1) }
    }

    mutating func read(depth: Int) throws(LuaError) -> LuaValue {
      try run.charge(LuaExecutionCost.node)
      let mark = UInt8(try number(1))
      switch mark {
      case 0x00...0x7F: return .number(Double(mark))
      case 0x80...0x8F: return try map(Int(mark & 15), depth)
      case 0x90...0x9F: return try array(Int(mark & 15), depth)
      case 0xA0...0xBF: return .string(Bytes(try take(Int(mark & 31))))
      case 0xC0: return .nil
      case 0xC2: return .boolean(false)
      case 0xC3: return .boolean(true)
      case 0xC4, 0xD9: return .string(Bytes(try take(Int(try number(1)))))
      case 0xC5, 0xDA: return .string(Bytes(try take(Int(try number(2)))))
      case 0xC6, 0xDB: return .string(Bytes(try take(Int(try number(4)))))
      case 0xCA: return .number(Double(Float(bitPattern: UInt32(try number(4)))))
      case 0xCB: return .number(Double(bitPattern: try number(8)))
      case 0xCC...0xCF: return .number(Double(try number(1 << Int(mark - 0xCC))))
      case 0xD0: return .number(Double(Int8(truncatingIfNeeded: try number(1))))
      case 0xD1: return .number(Double(Int16(truncatingIfNeeded: try number(2))))
      case 0xD2: return .number(Double(Int32(truncatingIfNeeded: try number(4))))
      case 0xD3: return .number(Double(Int64(bitPattern: try number(8))))
      case 0xDC: return try array(Int(try number(2)), depth)
      case 0xDD: return try array(Int(try number(4)), depth)
      case 0xDE: return try map(Int(try number(2)), depth)
      case 0xDF: return try map(Int(try number(4)), depth)
      case 0xE0...0xFF: return .number(Double(Int8(bitPattern: mark)))
      default: throw run.failure("Bad data format in input.")
      }
    }

    private static let depthMax = 500

    private mutating func array(_ count: Int, _ depth: Int) throws(LuaError) -> LuaValue {
      let table = try start(depth)
      for place in 0..<count { try run.set(table, .number(Double(place + 1)), try read(depth: depth + 1)) }
      return .table(table)
    }

    private mutating func map(_ count: Int, _ depth: Int) throws(LuaError) -> LuaValue {
      let table = try start(depth)
      for _ in 0..<count {
        let key = try read(depth: depth + 1)
        try run.set(table, key, try read(depth: depth + 1))
      }
      return .table(table)
    }

    private func start(_ depth: Int) throws(LuaError) -> LuaTable {
      guard depth < Self.depthMax else { throw run.failure("Bad data format in input.") }
      return try run.makeTable()
    }
  }
}
