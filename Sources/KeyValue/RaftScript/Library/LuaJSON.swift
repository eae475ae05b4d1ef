import RaftCore
import RaftSystem

/// The functions of `cjson`.
enum LuaJSON {
  static var functions: LuaLibrary.Functions {
    [
      .init("decode", decode), .init("decode_invalid_numbers", yes),
      .init("decode_max_depth", setDecodingDepth),
      .init("encode", encode),
      .init("encode_invalid_numbers", setInvalidNumbers), .init("encode_keep_buffer", yes),
      .init("encode_max_depth", setEncodingDepth),
    ]
  }

  // MARK: - Settings

  private static func yes(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    run.results(.boolean(true))
  }

  private static func depth(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> Int {
    min(max(1, LuaNumber.int(try run.number(arguments, 0))), LuaCJSONSettings.depthMax)
  }

  private static func setEncodingDepth(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError)
    -> LuaResults
  {
    run.json.encodingDepthMax = try depth(run, arguments)
    return run.results(.number(Double(run.json.encodingDepthMax)))
  }

  private static func setDecodingDepth(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError)
    -> LuaResults
  {
    run.json.decodingDepthMax = try depth(run, arguments)
    return run.results(.number(Double(run.json.decodingDepthMax)))
  }

  private static func setInvalidNumbers(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError)
    -> LuaResults
  {
    if case .boolean(let isAllowed) = try run.any(arguments, 0) { run.json.allowsInvalidNumbers = isAllowed }
    return run.results(.boolean(run.json.allowsInvalidNumbers))
  }

  // MARK: - Writing

  private static func encode(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    _ = try run.any(arguments, 0)
    return run.results(
      try run.makeString { text throws(LuaError) in
        try write(arguments[0].borrowed, into: &text, depth: 0, run)
      })
  }

  private static func write(
    _ value: BorrowedLuaValue, into text: inout ByteBuffer, depth: Int, _ run: LuaRun
  ) throws(LuaError) {
    try run.charge(LuaExecutionCost.node + 33 * value.length)
    if case .number(let number) = value { try run.charge(LuaNumber.units(number)) }
    try run.allocate(value.length)
    switch value {
    case .nil, .null: text.append(word: "null")
    case .boolean(let value): text.append(word: value ? "true" : "false")
    case .number(let number):
      guard number.isFinite || run.json.allowsInvalidNumbers else {
        throw run.failure("Cannot serialise number: must not be NaN or Infinity")
      }
      guard number.isFinite || !run.json.writesInvalidNumbersAsNull else { return text.append(word: "null") }
      try run.json.write(number, into: &text, run)
    case .string(let string): write(string, into: &text)
    case .table(let table):
      guard depth < run.json.encodingDepthMax else {
        throw run.failure("Cannot serialise, excessive depth (\(depth + 1))")
      }
      try run.nested(1) { () throws(LuaError) in
        try write(table.takeUnretainedValue(), into: &text, depth: depth + 1, run)
      }
    case .function: throw run.failure("Cannot serialise function: type not supported")
    }
  }

  private static func write(_ table: LuaTable, into text: inout ByteBuffer, depth: Int, _ run: LuaRun)
    throws(LuaError)
  {
    try run.charge(LuaExecutionCost.item * table.placeCount)
    if let count = try arrayCount(table, run) {
      for place in 1...count {
        text.append(UInt8(ascii: place > 1 ? "," : "["))
        try write(table.borrow(.number(Double(place))), into: &text, depth: depth, run)
      }
      return text.append(UInt8(ascii: "]"))
    }
    text.append(UInt8(ascii: "{"))
    let start = text.count
    for place in 0..<table.placeCount where table.hasPair(at: place) {
      if text.count > start { text.append(UInt8(ascii: ",")) }
      switch table.borrowKey(at: place) {
      case .string(let name):
        try run.charge(LuaExecutionCost.node + 32 * name.count)
        write(name, into: &text)
      case .number(let number):
        let name = LuaNumber.text(number)
        try run.charge(LuaExecutionCost.node + 32 * name.count + LuaNumber.units(number))
        name.withText { write($0, into: &text) }
      default: throw run.failure("Cannot serialise table: table key must be a number or string")
      }
      text.append(UInt8(ascii: ":"))
      try write(table.borrowValue(at: place), into: &text, depth: depth, run)
    }
    text.append(UInt8(ascii: "}"))
  }

  /// Returns the number of items if a table is a list, or nil if it is an object.
  private static func arrayCount(_ table: LuaTable, _ run: LuaRun) throws(LuaError) -> Int? {
    var highest = 0.0
    for place in 0..<table.placeCount where table.hasPair(at: place) {
      guard case .number(let number) = table.borrowKey(at: place), number >= 1,
        place < table.count || number == number.rounded()
      else { return nil }
      highest = max(highest, number)
    }
    guard highest > 0 else { return nil }
    let sparse = run.json.sparse
    guard
      sparse.ratio == 0 || highest <= Double(sparse.safe) || highest <= Double(sparse.ratio * table.pairCount)
    else {
      if sparse.becomesObject { return nil }
      throw run.failure("Cannot serialise table: excessively sparse array")
    }
    return LuaNumber.int(highest)
  }

  private static func write(_ string: LuaText, into text: inout ByteBuffer) {
    func isPlain(_ byte: UInt8) -> Bool {
      byte >= 0x20 && byte != 0x7F && byte != UInt8(ascii: "\"") && byte != UInt8(ascii: "\\")
        && byte != UInt8(ascii: "/")
    }
    var start = 0
    repeat {
      var end = start
      while end < string.count, isPlain(string[end]) { end &+= 1 }
      text.append(upTo: end - start + 7) {
        if start == 0 { $0.append(UInt8(ascii: "\"")) }
        $0.append(raw: string.part(start..<end).memory)
        if end < string.count { escape(string[end], into: &$0) } else { $0.append(UInt8(ascii: "\"")) }
      }
      start = end + 1
    } while start <= string.count
  }

  private static func escape(_ byte: UInt8, into text: inout ByteArrayBuilder) {
    text.append(UInt8(ascii: "\\"))
    switch byte {
    case 8: text.append(text: "b")
    case 9: text.append(text: "t")
    case 10: text.append(text: "n")
    case 12: text.append(text: "f")
    case 13: text.append(text: "r")
    case 0..<0x20, 0x7F:
      let low: UInt8 = byte & 15
      text.append(text: "u00")
      text.append(0x30 + (byte >> 4))
      text.append(low < 10 ? 0x30 + low : 0x57 + low)
    default: text.append(byte)
    }
  }

  // MARK: - Reading

  private static func decode(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    var reader = Reader(text: try run.borrowString(arguments, 0), run: run)
    try run.charge(16 * reader.text.count)
    let value = try reader.read(depth: 0)
    reader.skipSpace()
    guard reader.place == reader.text.count else { throw reader.failure("the end") }
    return run.results(value)
  }

  private struct Reader {
    let text: LuaText
    let run: LuaRun
    var place = 0

    init(text: LuaText, run: LuaRun) { (self.text, self.run) = (text, run) }

    private static func isSpace(_ byte: UInt8) -> Bool {
      byte == 0x20 || byte == 0x09 || byte == 0x0A || byte == 0x0D
    }

    private static func endsWord(_ byte: UInt8) -> Bool {
      switch byte {
      case UInt8(ascii: ","), UInt8(ascii: "]"), UInt8(ascii: "}"), UInt8(ascii: ":"): true
      default: isSpace(byte)
      }
    }

    func failure(_ expected: String) -> LuaError {
      let found = place < text.count ? "invalid token" : "T_END"
      return run.failure("Expected \(expected) but found \(found) at character \(place + 1)")
    }

    mutating func skipSpace() {
      while place < text.count, Self.isSpace(text[place]) { place += 1 }
    }

    @inline(__always) mutating func take(_ byte: Unicode.Scalar) -> Bool {
      skipSpace()
      guard place < text.count, text[place] == UInt8(ascii: byte) else { return false }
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
      case UInt8(ascii: "\""): return try readString()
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
        try run.set(table, key, try read(depth: depth))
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
      while place < text.count, !Self.endsWord(text[place]) { place += 1 }
      let word = text.part(start..<place)
      try run.charge(8 * word.count)
      if word.equals("null") { return .null }
      if word.equals("true") { return .boolean(true) }
      if word.equals("false") { return .boolean(false) }
      guard let first = word.first, !run.isFirstEdition || first == UInt8(ascii: "-") || first &- 0x30 < 10,
        let number = LuaNumber.parse(text: word)
      else {
        place = start
        throw failure("value")
      }
      return .number(number)
    }

    private mutating func readString() throws(LuaError) -> LuaValue {
      place += 1
      let start = try readPlain()
      guard place < text.count else { throw failure("string end") }
      defer { place += 1 }
      if text[place] == UInt8(ascii: "\"") { return .string(start.array) }
      return try run.makeString { bytes throws(LuaError) in
        bytes.append(text: start)
        while place < text.count, text[place] == UInt8(ascii: "\\") {
          try run.charge(8)
          place += 1
          guard place < text.count else { break }
          try readEscape(into: &bytes)
          bytes.append(text: try readPlain())
        }
        guard place < text.count else { throw failure("string end") }
      }
    }

    /// Reads the bytes of a string up to its end or its next escape.
    private mutating func readPlain() throws(LuaError) -> LuaText {
      var end = place
      while end < text.count, text[end] != UInt8(ascii: "\""), text[end] != UInt8(ascii: "\\") { end &+= 1 }
      try run.charge(8 * (end - place))
      return text.part(exchange(&place, with: end)..<end)
    }

    private mutating func readEscape(into bytes: inout ByteBuffer) throws(LuaError) {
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
        UTF8.encode(scalar ?? "\u{FFFD}") { bytes.append($0) }
      case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"): bytes.append(escaped)
      default:
        guard run.isFirstEdition else { throw failure("an escape code") }
        bytes.append(escaped)
      }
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
