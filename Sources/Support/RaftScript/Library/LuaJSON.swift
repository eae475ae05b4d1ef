import RaftCore

/// The functions of `cjson`.
enum LuaJSON {
  static var functions: LuaLibrary.Functions {
    [
      ("decode", decode), ("decode_invalid_numbers", yes), ("decode_max_depth", setDecodingDepth),
      ("encode", encode),
      ("encode_invalid_numbers", setInvalidNumbers), ("encode_keep_buffer", yes),
      ("encode_max_depth", setEncodingDepth),
    ]
  }

  private static let escapeStart = Bytes("\\u00".utf8)

  // MARK: - Settings

  private static func yes(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    [.boolean(true)]
  }

  private static func depth(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> Int {
    min(max(1, LuaNumber.int(try run.number(arguments, 0))), LuaCJSONSettings.depthMax)
  }

  private static func setEncodingDepth(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue]
  {
    run.json.encodingDepthMax = try depth(run, arguments)
    return [.number(Double(run.json.encodingDepthMax))]
  }

  private static func setDecodingDepth(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue]
  {
    run.json.decodingDepthMax = try depth(run, arguments)
    return [.number(Double(run.json.decodingDepthMax))]
  }

  private static func setInvalidNumbers(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue]
  {
    if case .boolean(let isAllowed) = try run.any(arguments, 0) { run.json.allowsInvalidNumbers = isAllowed }
    return [.boolean(run.json.allowsInvalidNumbers)]
  }

  // MARK: - Writing

  private static func encode(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    var text: Bytes = []
    try write(try run.any(arguments, 0), into: &text, depth: 0, run)
    return [.string(text)]
  }

  private static func write(
    _ value: LuaValue, into text: inout Bytes, depth: Int, _ run: LuaRun
  ) throws(LuaError) {
    try run.charge(LuaExecutionCost.node + 32 * value.length + value.textUnits)
    try run.allocate(value.length)
    switch value {
    case .nil, .null: text += Bytes("null".utf8)
    case .boolean(let value): text += Bytes(String(value).utf8)
    case .number(let number):
      guard number.isFinite || run.json.allowsInvalidNumbers else {
        throw run.failure("Cannot serialise number: must not be NaN or Infinity")
      }
      guard number.isFinite || !run.json.writesInvalidNumbersAsNull else {
        text += Bytes("null".utf8)
        return
      }
      text += try run.json.text(number, run)
    case .string(let bytes): write(bytes, into: &text)
    case .table(let table):
      guard depth < run.json.encodingDepthMax else {
        throw run.failure("Cannot serialise, excessive depth (\(depth + 1))")
      }
      try run.nested(1) { () throws(LuaError) in try write(table, into: &text, depth: depth + 1, run) }
    case .function, .cell: throw run.failure("Cannot serialise \(value.typeName): type not supported")
    }
  }

  private static func write(
    _ table: LuaTable, into text: inout Bytes, depth: Int, _ run: LuaRun
  ) throws(LuaError) {
    let pairs = table.pairs
    try run.charge(LuaExecutionCost.item * table.placeCount)
    if let count = try arrayCount(pairs, run) {
      text.append(UInt8(ascii: "["))
      for place in 1...count {
        if place > 1 { text.append(UInt8(ascii: ",")) }
        try write(table[.number(Double(place))], into: &text, depth: depth, run)
      }
      text.append(UInt8(ascii: "]"))
      return
    }
    text.append(UInt8(ascii: "{"))
    for (position, pair) in pairs.enumerated() {
      if position > 0 { text.append(UInt8(ascii: ",")) }
      guard let key = pair.key.bytes else {
        throw run.failure("Cannot serialise table: table key must be a number or string")
      }
      try run.charge(LuaExecutionCost.node + 32 * key.count)
      if case .number = pair.key { try run.charge(pair.key.textUnits) }
      write(key, into: &text)
      text.append(UInt8(ascii: ":"))
      try write(pair.value, into: &text, depth: depth, run)
    }
    text.append(UInt8(ascii: "}"))
  }

  /// Returns the number of items if a table is a list, or nil if it is an object.
  private static func arrayCount(
    _ pairs: [(key: LuaValue, value: LuaValue)], _ run: LuaRun
  ) throws(LuaError) -> Int? {
    var highest = 0.0
    for pair in pairs {
      guard case .number(let number) = pair.key, number >= 1, number == number.rounded() else { return nil }
      highest = max(highest, number)
    }
    guard highest > 0 else { return nil }
    let sparse = run.json.sparse
    guard sparse.ratio == 0 || highest <= Double(sparse.safe) || highest <= Double(sparse.ratio * pairs.count)
    else {
      if sparse.becomesObject { return nil }
      throw run.failure("Cannot serialise table: excessively sparse array")
    }
    return LuaNumber.int(highest)
  }

  private static func write(_ string: Bytes, into text: inout Bytes) {
    text.append(UInt8(ascii: "\""))
    for byte in string {
      switch byte {
      case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"): text += [UInt8(ascii: "\\"), byte]
      case 8: text += Bytes("\\b".utf8)
      case 9: text += Bytes("\\t".utf8)
      case 10: text += Bytes("\\n".utf8)
      case 12: text += Bytes("\\f".utf8)
      case 13: text += Bytes("\\r".utf8)
      case 0..<0x20, 0x7F:
        let low: UInt8 = byte & 15
        text += escapeStart
        text.append(0x30 + (byte >> 4))
        text.append(low < 10 ? 0x30 + low : 0x57 + low)
      default: text.append(byte)
      }
    }
    text.append(UInt8(ascii: "\""))
  }

  // MARK: - Reading

  private static func decode(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    var reader = Reader(text: try run.string(arguments, 0), run: run)
    try run.charge(16 * reader.text.count)
    let value = try reader.read(depth: 0)
    reader.skipSpace()
    guard reader.place == reader.text.count else { throw reader.failure("the end") }
    return [value]
  }

  private struct Reader {
    let text: Bytes
    let run: LuaRun
    var place = 0

    init(text: Bytes, run: LuaRun) { (self.text, self.run) = (text, run) }

    func failure(_ expected: String) -> LuaError {
      let found = place < text.count ? "invalid token" : "T_END"
      return run.failure("Expected \(expected) but found \(found) at character \(place + 1)")
    }

    mutating func skipSpace() {
      while place < text.count, [0x20, 0x09, 0x0A, 0x0D].contains(text[place]) { place += 1 }
    }

    mutating func take(_ byte: Character) -> Bool {
      skipSpace()
      guard place < text.count, text[place] == byte.asciiValue else { return false }
      place += 1
      return true
    }

    mutating func read(depth: Int) throws(LuaError) -> LuaValue {
      let start = place
      skipSpace()
      try run.charge(LuaExecutionCost.node + place - start)
      guard place < text.count else { throw failure("value") }
      switch text[place] {
      case UInt8(ascii: "{"), UInt8(ascii: "["):
        guard depth < run.json.decodingDepthMax else {
          throw run.failure("Found too many nested data structures (\(depth + 1))")
        }
        let isObject = text[place] == UInt8(ascii: "{")
        place += 1
        let table = try run.makeTable()
        if isObject { try readObject(into: table, depth + 1) } else { try readArray(into: table, depth + 1) }
        return .table(table)
      case UInt8(ascii: "\""): return .string(try readString())
      default: return try readWord()
      }
    }

    private mutating func readObject(into table: LuaTable, _ depth: Int) throws(LuaError) {
      if take("}") { return }
      repeat {
        skipSpace()
        guard place < text.count, text[place] == UInt8(ascii: "\"") else {
          throw failure("object key string")
        }
        let key = try readString()
        guard take(":") else { throw failure("colon") }
        try run.set(table, .string(key), try read(depth: depth))
      } while take(",")
      guard take("}") else { throw failure("comma or object end") }
    }

    private mutating func readArray(into table: LuaTable, _ depth: Int) throws(LuaError) {
      if take("]") { return }
      var count = 0.0
      repeat {
        count += 1
        try run.set(table, .number(count), try read(depth: depth))
      } while take(",")
      guard take("]") else { throw failure("comma or array end") }
    }

    private mutating func readWord() throws(LuaError) -> LuaValue {
      let start = place
      while place < text.count, !",]} \t\r\n:".utf8.contains(text[place]) { place += 1 }
      let word = Bytes(text[start..<place])
      try run.charge(8 * word.count)
      switch String(decoding: word.prefix(8), as: UTF8.self) {
      case "null": return .null
      case "true": return .boolean(true)
      case "false": return .boolean(false)
      default:
        guard let first = word.first, !run.isFirstEdition || "-0123456789".utf8.contains(first),
          let number = LuaNumber.parse(word)
        else {
          place = start
          throw failure("value")
        }
        return .number(number)
      }
    }

    private mutating func readString() throws(LuaError) -> Bytes {
      place += 1
      var bytes: Bytes = []
      while place < text.count, text[place] != UInt8(ascii: "\"") {
        try run.charge(8)
        let byte = text[place]
        place += 1
        guard byte == UInt8(ascii: "\\") else {
          bytes.append(byte)
          continue
        }
        guard place < text.count else { break }
        let escaped = text[place]
        place += 1
        switch escaped {
        case UInt8(ascii: "b"): bytes.append(8)
        case UInt8(ascii: "t"): bytes.append(9)
        case UInt8(ascii: "n"): bytes.append(10)
        case UInt8(ascii: "f"): bytes.append(12)
        case UInt8(ascii: "r"): bytes.append(13)
        case UInt8(ascii: "u"):
          let scalar = UnicodeScalar(try readScalar())
          guard scalar != nil || run.isFirstEdition else { throw failure("a whole surrogate pair") }
          bytes += String(scalar ?? "\u{FFFD}").utf8
        default:
          guard run.isFirstEdition || #""\/"#.utf8.contains(escaped) else { throw failure("an escape code") }
          bytes.append(escaped)
        }
      }
      guard place < text.count else { throw failure("string end") }
      place += 1
      return bytes
    }

    private mutating func readScalar() throws(LuaError) -> UInt32 {
      let first = try readUnit()
      guard (0xD800..<0xDC00).contains(first), place + 1 < text.count, text[place] == UInt8(ascii: "\\"),
        text[place + 1] == UInt8(ascii: "u")
      else { return first }
      place += 2
      return 0x10000 + (first - 0xD800) << 10 + (try readUnit() &- 0xDC00) & 0x3FF
    }

    private mutating func readUnit() throws(LuaError) -> UInt32 {
      var unit: UInt32 = 0
      for _ in 0..<4 {
        guard place < text.count, let digit = LuaNumber.hexadecimal(text[place]) else {
          throw failure("invalid unicode escape code")
        }
        unit = unit << 4 | UInt32(digit)
        place += 1
      }
      return unit
    }
  }
}
