import RaftCore

/// The functions of `string`.
enum LuaStringLibrary {
  static var functions: LuaLibrary.Functions {
    [
      ("byte", byte), ("char", char), ("find", find), ("format", format), ("gmatch", matches),
      ("gsub", substitute),
      ("len", length), ("lower", lower), ("match", match), ("rep", repeated), ("reverse", reverse),
      ("sub", part),
      ("upper", upper),
    ]
  }

  /// Converts a position that may count from the end. The result is between 0 and the length plus 1.
  private static func place(_ index: Int, in text: Bytes) -> Int {
    index >= 0 ? min(index, text.count + 1) : text.count + max(index, -text.count - 1) + 1
  }

  private static func made(_ bytes: Bytes) -> [LuaValue] { [.string(bytes)] }

  // MARK: - Simple ones

  private static func length(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    [.number(Double(try run.string(arguments, 0).count))]
  }

  private static func part(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let text = try run.string(arguments, 0)
    let first = max(place(try run.integer(arguments, 1), in: text), 1)
    let last = min(place(try run.integer(arguments, 2, default: -1), in: text), text.count)
    guard first <= last else { return made([]) }
    try run.charge(LuaExecutionCost.object + last - first)
    return made(Bytes(text[first - 1..<last]))
  }

  private static func upper(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    try mapped(run, arguments) { (0x61...0x7A).contains($0) ? $0 - 0x20 : $0 }
  }

  private static func lower(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    try mapped(run, arguments) { (0x41...0x5A).contains($0) ? $0 + 0x20 : $0 }
  }

  private static func mapped(
    _ run: LuaRun, _ arguments: [LuaValue], _ change: (UInt8) -> UInt8
  ) throws(LuaError) -> [LuaValue] {
    let text = try run.string(arguments, 0)
    try run.charge(LuaExecutionCost.object + 4 * text.count)
    return made(text.map(change))
  }

  private static func reverse(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let text = try run.string(arguments, 0)
    try run.charge(LuaExecutionCost.object + 4 * text.count)
    return made(text.reversed())
  }

  private static func repeated(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let text = try run.string(arguments, 0)
    let count = max(try run.integer(arguments, 1), 0)
    let (bytes, isTooMuch) = text.count.multipliedReportingOverflow(by: count)
    try run.charge(isTooMuch ? .max : LuaExecutionCost.object)
    try run.charge(bytes)
    try run.allocate(bytes)
    guard bytes > 0 else { return made([]) }
    // This builds a longer block first, because appending one byte takes as long as appending a hundred.
    var block = text
    while block.count < 4_096, block.count <= bytes / 2 { block += block }
    var result: Bytes = []
    result.reserveCapacity(bytes)
    while result.count + block.count <= bytes { result += block }
    result += block.prefix(bytes - result.count)
    return made(result)
  }

  private static func byte(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let text = try run.string(arguments, 0)
    let start = place(try run.integer(arguments, 1, default: 1), in: text)
    let last = min(place(try run.integer(arguments, 2, default: start), in: text), text.count)
    let first = max(start, 1)
    guard first <= last else { return [] }
    try run.charge(LuaExecutionCost.item * (last - first))
    try run.expectRoom(forValues: last - first + 1)
    return text[first - 1..<last].map { .number(Double($0)) }
  }

  private static func char(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    var bytes: Bytes = []
    for place in arguments.indices {
      guard let byte = UInt8(exactly: try run.integer(arguments, place)) else {
        throw run.badArgument(place, "invalid value")
      }
      bytes.append(byte)
    }
    return made(bytes)
  }

  // MARK: - Patterns

  private static func find(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let (text, pattern) = (try run.string(arguments, 0), try run.string(arguments, 1))
    try run.charge(16 * pattern.count)
    let start = max(place(try run.integer(arguments, 2, default: 1), in: text), 1) - 1
    let isPlain = arguments.count > 3 && arguments[3].isTrue
    if isPlain || !pattern.contains(where: { "^$*+?.([%-".utf8.contains($0) }) {
      guard let found = try search(pattern, in: text, from: start, run) else { return [.nil] }
      return [.number(Double(found + 1)), .number(Double(found + pattern.count))]
    }
    var search = LuaPatternMatcher(pattern, in: text, run)
    guard let range = try search.find(from: start) else { return [.nil] }
    let bounds: [LuaValue] = [.number(Double(range.lowerBound + 1)), .number(Double(range.upperBound))]
    return search.hasCaptures ? bounds + (try search.found(range)) : bounds
  }

  private static func search(
    _ part: Bytes, in text: Bytes, from start: Int, _ run: LuaRun
  ) throws(LuaError) -> Int? {
    var place = start
    while place + part.count <= text.count {
      var matched = 0
      while matched < part.count, text[place + matched] == part[matched] { matched += 1 }
      try run.charge(4 + 4 * matched)
      if matched == part.count { return place }
      place += 1
    }
    return nil
  }

  private static func match(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let (text, pattern) = (try run.string(arguments, 0), try run.string(arguments, 1))
    try run.charge(16 * pattern.count)
    var search = LuaPatternMatcher(pattern, in: text, run)
    let start = max(place(try run.integer(arguments, 2, default: 1), in: text), 1) - 1
    guard let range = try search.find(from: start) else { return [.nil] }
    return try search.found(range)
  }

  private static func matches(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let (text, pattern) = (try run.string(arguments, 0), try run.string(arguments, 1))
    try run.charge(16 * pattern.count)
    var place = 0
    let next = LuaNativeFunction("gmatch") { (run, _) throws(LuaError) in
      try run.charge(16 * pattern.count)
      var search = LuaPatternMatcher(pattern, in: text, run)
      guard place <= text.count, let range = try search.find(from: place) else { return [.nil] }
      place = range.isEmpty ? range.upperBound + 1 : range.upperBound
      return try search.found(range)
    }
    return [.function(next)]
  }

  private static func substitute(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let (text, pattern) = (try run.string(arguments, 0), try run.string(arguments, 1))
    try run.charge(16 * pattern.count)
    let replacement = try run.any(arguments, 2)
    let limit = try run.integer(arguments, 3, default: .max)
    var search = LuaPatternMatcher(pattern, in: text, run)
    let isAnchored = pattern.first == UInt8(ascii: "^")
    var (result, place, count): (Bytes, Int, Int) = ([], 0, 0)
    while count < limit {
      try run.charge(LuaExecutionCost.item)
      if let end = try search.match(at: place) {
        count += 1
        let bytes = try Self.replacement(replacement, for: place..<end, search, run)
        try run.charge(LuaExecutionCost.node + 2 * bytes.count)
        try run.allocate(bytes.count)
        result += bytes
        if end > place {
          place = end
          if isAnchored { break }
          continue
        }
      }
      guard place < text.count else { break }
      result.append(text[place])
      place += 1
      if isAnchored { break }
    }
    if place < text.count { result += text[place...] }
    try run.charge(LuaExecutionCost.object + text.count)
    return [.string(result), .number(Double(count))]
  }

  /// Returns the replacement for a match.
  private static func replacement(
    _ replacement: LuaValue, for range: Range<Int>, _ search: LuaPatternMatcher, _ run: LuaRun
  ) throws(LuaError) -> Bytes {
    let whole = Bytes(search.text[range])
    let value: LuaValue
    switch replacement {
    case .number: value = replacement
    case .string: return try expand(replacement.bytes ?? [], whole, range, search, run)
    case .table: value = try run.index(replacement, try search.found(range)[0])
    case .function: value = try run.call(replacement, try search.found(range)).first ?? .nil
    default: throw run.badArgument(2, "string/function/table expected")
    }
    guard value.isTrue else { return whole }
    if case .number = value { try run.charge(value.textUnits) }
    guard let bytes = value.bytes else {
      throw run.failure("invalid replacement value (a \(value.typeName))")
    }
    return bytes
  }

  /// Replaces references such as `%1` in the replacement with captures.
  private static func expand(
    _ template: Bytes, _ whole: Bytes, _ range: Range<Int>, _ search: LuaPatternMatcher, _ run: LuaRun
  ) throws(LuaError) -> Bytes {
    guard template.contains(UInt8(ascii: "%")) else { return template }
    var (result, place): (Bytes, Int) = ([], 0)
    while place < template.count {
      try run.charge(8)
      guard template[place] == UInt8(ascii: "%"), place + 1 < template.count else {
        result.append(template[place])
        place += 1
        continue
      }
      let next = template[place + 1]
      place += 2
      guard (0x30...0x39).contains(next) else {
        result.append(next)
        continue
      }
      let isWhole = next == 0x30 || next == 0x31 && !search.hasCaptures
      let part = isWhole ? whole : try search.value(Int(next) - 0x31).bytes ?? []
      try run.charge(LuaExecutionCost.node + part.count)
      try run.allocate(part.count)
      result += part
    }
    return result
  }

  // MARK: - Formats

  private static func format(_ run: LuaRun, _ arguments: [LuaValue]) throws(LuaError) -> [LuaValue] {
    let template = try run.string(arguments, 0)
    var (result, place, next): (Bytes, Int, Int) = ([], 0, 1)
    while place < template.count {
      try run.charge(8)
      guard template[place] == UInt8(ascii: "%") else {
        result.append(template[place])
        place += 1
        continue
      }
      place += 1
      var options = "%"
      let end = place + (run.isFirstEdition ? 7 : 11)
      while place < min(template.count, end), "-+ #0123456789.".utf8.contains(template[place]) {
        options.unicodeScalars.append(UnicodeScalar(template[place]))
        place += 1
      }
      guard place < template.count else { throw run.failure("invalid option '%' to 'format'") }
      let conversion = template[place]
      place += 1
      if conversion == UInt8(ascii: "%"), options == "%" || run.isFirstEdition {
        try run.charge(LuaExecutionCost.item * (options.utf8.count - 1))
        result.append(conversion)
        continue
      }
      let part = try formatted(conversion, options, arguments, next, run)
      try run.charge(LuaExecutionCost.object + 2 * part.count)
      try run.allocate(part.count)
      result += part
      next += 1
    }
    return made(result)
  }

  private static func formatted(
    _ conversion: UInt8, _ options: String, _ arguments: [LuaValue], _ place: Int, _ run: LuaRun
  ) throws(LuaError) -> Bytes {
    // C accepts two digits each for width and precision, and its buffer has no room for more.
    let widths = options.dropFirst().split(separator: ".", omittingEmptySubsequences: false)
    // Zeros before the width are a flag.
    let numbers = run.isFirstEdition ? widths : [widths[0].drop { "-+ #0".contains($0) }] + widths.dropFirst()
    guard numbers.allSatisfy({ $0.filter(\.isNumber).count <= 2 }), widths.count <= 2,
      run.isFirstEdition || numbers.allSatisfy({ $0.allSatisfy(\.isNumber) })
    else {
      throw run.failure("invalid format (width or precision too long)")
    }
    let letter = String(UnicodeScalar(conversion))
    switch letter {
    case "d", "i":
      return LuaNumber.formatted("\(options)lld", LuaNumber.integer(try run.number(arguments, place)))
    case "u", "x", "X", "o":
      return LuaNumber.formatted(
        "\(options)ll\(letter)", LuaNumber.bits(try run.number(arguments, place), run))
    case "e", "E", "f", "g", "G":
      let number = try run.number(arguments, place)
      try run.charge(4 * LuaNumber.extraUnits(number))
      return LuaNumber.formatted(options + letter, LuaNumber.canonical(number))
    case "c":
      let byte = UInt8(truncatingIfNeeded: try run.integer(arguments, place))
      // Lua takes the result as a string of C, which ends at a zero.
      return run.isFirstEdition
        ? [byte] : Bytes(LuaNumber.formatted(options + "c", Int32(byte)).prefix { $0 != 0 })
    case "q":
      let text = try run.string(arguments, place)
      try run.charge(128 * text.count)
      return quoted(text)
    case "s":
      let text = try run.text(try run.any(arguments, place))
      let precision = widths.count > 1 ? max(0, Int(widths[1]) ?? 0) : text.count
      let isLeft = widths[0].contains("-")
      let width = Int(widths[0].drop { !$0.isNumber }) ?? 0
      let shown = Bytes(text.prefix(precision))
      let padding = Bytes(repeating: 0x20, count: max(0, width - shown.count))
      return isLeft ? shown + padding : padding + shown
    default: throw run.failure("invalid option '%\(letter)' to 'format'")
    }
  }

  private static func quoted(_ text: Bytes) -> Bytes {
    var result: Bytes = [UInt8(ascii: "\"")]
    for byte in text {
      switch byte {
      case UInt8(ascii: "\""), UInt8(ascii: "\\"), 0x0A: result += [UInt8(ascii: "\\"), byte]
      case 0x0D: result += Bytes("\\r".utf8)
      case 0: result += Bytes("\\000".utf8)
      default: result.append(byte)
      }
    }
    return result + [UInt8(ascii: "\"")]
  }
}
