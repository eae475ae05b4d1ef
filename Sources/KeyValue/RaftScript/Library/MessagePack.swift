import RaftCore
import RaftSystem

/// The functions of `cmsgpack`.
enum MessagePack {
  static var functions: LuaLibrary.Functions {
    [
      .init("pack", pack), .init("unpack", unpack), .init("unpack_limit", unpackSome),
      .init("unpack_one", unpackOne),
    ]
  }

  /// The maximum nesting depth. Tables nested more deeply are written as nil.
  private static let depthMax = 16

  // MARK: - Writing

  private static func pack(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    guard !arguments.isEmpty else { throw run.badArgument(0, "MessagePack pack needs input.") }
    let packed = try run.makeString { bytes throws(LuaError) in
      for place in arguments.indices { try write(arguments[place].borrowed, into: &bytes, depth: 0, run) }
    }
    return run.results(packed)
  }

  private static func write(
    _ value: BorrowedLuaValue, into bytes: inout ByteBuffer, depth: Int, _ run: LuaRun
  ) throws(LuaError) {
    try run.charge(LuaExecutionCost.node + value.length)
    try run.allocate(value.length)
    switch value {
    case .nil, .null, .function: bytes.append(0xC0)
    case .boolean(let value): bytes.append(value ? 0xC3 : 0xC2)
    case .number(let number): write(number, into: &bytes)
    case .string(let text):
      writeHeader(text.count, short: (0xA0, 32), 0xD9, 0xDA, 0xDB, into: &bytes)
      bytes.append(text: text)
    case .table(let borrowed):
      guard depth < depthMax else { return bytes.append(0xC0) }
      let table = borrowed.takeUnretainedValue()
      let count = table.pairCount
      try run.charge(LuaExecutionCost.item * table.placeCount)
      let isArray = count == table.count && (run.isFirstEdition || !table.hasNames)
      if isArray {
        writeHeader(count, short: (0x90, 16), nil, 0xDC, 0xDD, into: &bytes)
      } else {
        writeHeader(count, short: (0x80, 16), nil, 0xDE, 0xDF, into: &bytes)
      }
      for place in 0..<table.placeCount where table.hasPair(at: place) {
        if !isArray { try write(table.borrowKey(at: place), into: &bytes, depth: depth + 1, run) }
        try write(table.borrowValue(at: place), into: &bytes, depth: depth + 1, run)
      }
    }
  }

  /// Appends a mark, and the lowest `count` bytes of a number.
  private static func append(_ mark: UInt8, _ value: UInt64, _ count: Int, to bytes: inout ByteBuffer) {
    bytes.append(mark)
    bytes.append(value, count: count, isBigEndian: true)
  }

  private static func writeHeader(
    _ count: Int, short: (first: UInt8, end: Int), _ one: UInt8?, _ two: UInt8, _ four: UInt8,
    into bytes: inout ByteBuffer
  ) {
    if count < short.end {
      bytes.append(short.first | UInt8(count))
    } else if let one, count < 1 << 8 {
      append(one, UInt64(count), 1, to: &bytes)
    } else {
      append(count < 1 << 16 ? two : four, UInt64(count), count < 1 << 16 ? 2 : 4, to: &bytes)
    }
  }

  private static func write(_ value: Double, into bytes: inout ByteBuffer) {
    let number = LuaNumber.canonical(value)
    guard let whole = Int64(exactly: number) else {
      if Double(Float(number)) == number {
        append(0xCA, UInt64(Float(number).bitPattern), 4, to: &bytes)
      } else {
        append(0xCB, number.bitPattern, 8, to: &bytes)
      }
      return
    }
    let bits = UInt64(bitPattern: whole)
    switch whole {
    case -32..<128: bytes.append(UInt8(truncatingIfNeeded: whole))
    case 0..<1 << 8: append(0xCC, bits, 1, to: &bytes)
    case 0..<1 << 16: append(0xCD, bits, 2, to: &bytes)
    case 0..<1 << 32: append(0xCE, bits, 4, to: &bytes)
    case 0...: append(0xCF, bits, 8, to: &bytes)
    case -1 << 7..<0: append(0xD0, bits, 1, to: &bytes)
    case -1 << 15..<0: append(0xD1, bits, 2, to: &bytes)
    case -1 << 31..<0: append(0xD2, bits, 4, to: &bytes)
    default: append(0xD3, bits, 8, to: &bytes)
    }
  }

  // MARK: - Reading

  private static func unpack(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    try read(run, arguments, limit: .max, from: 0, tellsNext: false)
  }

  private static func unpackOne(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    try read(run, arguments, limit: 1, from: try run.integer(arguments, 1, default: 0), tellsNext: true)
  }

  private static func unpackSome(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let limit = try run.integer(arguments, 1)
    if !run.isFirstEdition, limit == 0, try run.integer(arguments, 2, default: 0) == 0 {
      return try unpack(run, arguments)
    }
    return try read(
      run, arguments, limit: limit, from: try run.integer(arguments, 2, default: 0), tellsNext: true)
  }

  /// Reads values.
  ///
  /// - Parameter tellsNext: Whether the position of the next value comes first, which is -1 if there is none.
  private static func read(
    _ run: LuaRun, _ arguments: LuaArguments, limit: Int, from start: Int, tellsNext: Bool
  )
    throws(LuaError) -> LuaResults
  {
    try run.string(arguments, 0).lendText { bytes throws(LuaError) in
      guard start >= 0, start <= bytes.count, limit > 0 else {
        throw run.failure("Invalid request to unpack")
      }
      var reader = Reader(bytes: bytes, run: run, place: start)
      var (results, count) = (tellsNext ? run.results(.nil) : .none, 0)
      while reader.place < bytes.count, count < limit {
        count += 1
        try run.expectRoom(forValues: count)
        results = run.adding(try reader.read(depth: 0), to: results)
      }
      if tellsNext {
        run.replace(0, of: results, with: .number(Double(reader.place < bytes.count ? reader.place : -1)))
      }
      return results
    }
  }

  private struct Reader {
    let bytes: LuaText
    let run: LuaRun
    var place: Int

    @inline(__always) mutating func take(_ count: Int) throws(LuaError) -> LuaText {
      guard count <= bytes.count - place else { throw run.failure("Missing bytes in input.") }
      try run.charge(count)
      try run.allocate(count)
      defer { place += count }
      return bytes.part(place..<place + count)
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
      case 0xA0...0xBF: return .string(try take(Int(mark & 31)).array)
      case 0xC0: return .nil
      case 0xC2: return .boolean(false)
      case 0xC3: return .boolean(true)
      case 0xC4, 0xD9: return .string(try take(Int(try number(1))).array)
      case 0xC5, 0xDA: return .string(try take(Int(try number(2))).array)
      case 0xC6, 0xDB: return .string(try take(Int(try number(4))).array)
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
