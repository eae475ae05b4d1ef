import RaftCore
import RaftSystem

/// The functions of `string`.
enum LuaStringLibrary {
  static var functions: LuaLibrary.Functions {
    [
      .init("byte", byte), .init("char", char), .init("find", find), .init("format", LuaStringFormat.format),
      .init("gmatch", matches),
      .init("gsub", substitute),
      .init("len", length), .init("lower", lower), .init("match", match), .init("rep", repeated),
      .init("reverse", reverse),
      .init("sub", part),
      .init("upper", upper),
    ]
  }

  /// Converts a position that may count from the end. The result is between 0 and the length plus 1.
  private static func place(_ index: Int, in text: LuaText) -> Int {
    index >= 0 ? min(index, text.count + 1) : text.count + max(index, -text.count - 1) + 1
  }

  // MARK: - Simple ones

  private static func length(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    run.results(.number(Double(try run.borrowString(arguments, 0).count)))
  }

  private static func part(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let text = try run.borrowString(arguments, 0)
    let first = max(place(try run.integer(arguments, 1), in: text), 1)
    let last = min(place(try run.integer(arguments, 2, default: -1), in: text), text.count)
    guard first <= last else { return run.results(.string([])) }
    try run.charge(LuaExecutionCost.object + last - first)
    return run.results(.string(text.part(first - 1..<last).array))
  }

  private static func upper(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    try mapped(run, arguments) { (0x61...0x7A).contains($0) ? $0 - 0x20 : $0 }
  }

  private static func lower(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    try mapped(run, arguments) { (0x41...0x5A).contains($0) ? $0 + 0x20 : $0 }
  }

  @inline(__always) private static func mapped(
    _ run: LuaRun, _ arguments: LuaArguments, _ change: (UInt8) -> UInt8
  ) throws(LuaError) -> LuaResults {
    let text = try run.borrowString(arguments, 0)
    try run.charge(LuaExecutionCost.object + 4 * text.count)
    return run.results(
      .string(Bytes(upTo: text.count) { for byte in text.memory { $0.append(change(byte)) } }))
  }

  private static func reverse(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let text = try run.borrowString(arguments, 0)
    try run.charge(LuaExecutionCost.object + 4 * text.count)
    return run.results(.string(text.memory.reversed()))
  }

  private static func repeated(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let text = try run.borrowString(arguments, 0)
    let count = max(try run.integer(arguments, 1), 0)
    let (bytes, isTooMuch) = text.count.multipliedReportingOverflow(by: count)
    try run.charge(isTooMuch ? .max : LuaExecutionCost.object)
    try run.charge(bytes)
    try run.allocate(bytes)
    guard bytes > 0 else { return run.results(.string([])) }
    let result = Bytes(unsafeUninitializedCapacity: bytes) { room, filled in
      filled = room.initialize(fromContentsOf: text.memory.assumingMemoryBound(to: UInt8.self))
      // Each copy doubles the text, because copying one byte takes as long as copying a hundred.
      while filled < bytes, let start = room.baseAddress {
        let more = min(filled, bytes - filled)
        (start + filled).initialize(from: start, count: more)
        filled += more
      }
    }
    return run.results(.string(result))
  }

  private static func byte(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let text = try run.borrowString(arguments, 0)
    let start = place(try run.integer(arguments, 1, default: 1), in: text)
    let last = min(place(try run.integer(arguments, 2, default: start), in: text), text.count)
    let first = max(start, 1)
    guard first <= last else { return .none }
    try run.charge(LuaExecutionCost.item * (last - first))
    try run.expectRoom(forValues: last - first + 1)
    return run.results(count: last - first + 1) { .number(Double(text[first - 1 + $0])) }
  }

  private static func char(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let text = try run.makeString { bytes throws(LuaError) in
      for place in arguments.indices {
        guard let byte = UInt8(exactly: try run.integer(arguments, place)) else {
          throw run.badArgument(place, "invalid value")
        }
        bytes.append(byte)
      }
    }
    return run.results(text)
  }

  // MARK: - Patterns

  private static func find(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let (text, pattern) = (try run.borrowString(arguments, 0), try run.borrowString(arguments, 1))
    try run.charge(16 * pattern.count)
    let start = max(place(try run.integer(arguments, 2, default: 1), in: text), 1) - 1
    let isPlain = arguments.count > 3 && arguments[3].isTrue
    if isPlain || !pattern.contains(where: isSpecial) {
      guard let found = try search(pattern, in: text, from: start, run) else { return run.results(.nil) }
      return run.results(.number(Double(found + 1)), .number(Double(found + pattern.count)))
    }
    var search = LuaPatternMatcher(pattern, in: text, run)
    guard let range = try search.find(from: start) else { return run.results(.nil) }
    let bounds = run.results(.number(Double(range.lowerBound + 1)), .number(Double(range.upperBound)))
    return search.hasCaptures ? try search.adding(found: range, to: bounds) : bounds
  }

  private static func isSpecial(_ byte: UInt8) -> Bool {
    switch Unicode.Scalar(byte) {
    case "^", "$", "*", "+", "?", ".", "(", "[", "%", "-": true
    default: false
    }
  }

  /// Finds plain text. Each position costs 4 units, and so does each byte that matches there.
  private static func search(_ part: LuaText, in text: LuaText, from start: Int, _ run: LuaRun)
    throws(LuaError)
    -> Int?
  {
    let end = text.count - part.count + 1
    var place = start
    while place < end {
      let next =
        part.isEmpty || text[place] == part[0] ? place : min(text.place(of: part[0], from: place), end)
      try run.charge(4 * (next - place))
      guard next < end else { break }
      var matched = 0
      while matched < part.count, text[next + matched] == part[matched] { matched += 1 }
      try run.charge(4 + 4 * matched)
      if matched == part.count { return next }
      place = next + 1
    }
    return nil
  }

  private static func match(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let (text, pattern) = (try run.borrowString(arguments, 0), try run.borrowString(arguments, 1))
    try run.charge(16 * pattern.count)
    let start = max(place(try run.integer(arguments, 2, default: 1), in: text), 1) - 1
    var search = LuaPatternMatcher(pattern, in: text, run)
    guard let range = try search.find(from: start) else { return run.results(.nil) }
    return try search.adding(found: range)
  }

  private static func matches(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let (text, pattern) = (try run.string(arguments, 0), try run.string(arguments, 1))
    try run.charge(16 * pattern.count)
    var place = 0
    let next = LuaNativeFunction("gmatch") { (run, _) throws(LuaError) in
      try run.charge(16 * pattern.count)
      defer { withExtendedLifetime((text, pattern)) {} }
      var search = LuaPatternMatcher(pattern.withText { $0 }, in: text.withText { $0 }, run)
      guard let range = try search.find(from: place) else { return run.results(.nil) }
      place = range.isEmpty ? range.upperBound + 1 : range.upperBound
      return try search.adding(found: range)
    }
    return run.results(.function(next))
  }

  private static func substitute(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let (text, pattern) = (try run.borrowString(arguments, 0), try run.borrowString(arguments, 1))
    try run.charge(16 * pattern.count)
    let replacement = try run.any(arguments, 2)
    let limit = try run.integer(arguments, 3, default: .max)
    var count = 0
    let result = try run.makeString { result throws(LuaError) in
      var search = LuaPatternMatcher(pattern, in: text, run)
      var (copied, place) = (0, 0)
      while count < limit, let range = try search.find(from: place, charging: LuaExecutionCost.item) {
        count += 1
        result.append(text: search.text.part(copied..<range.lowerBound))
        try append(replacement, for: range, search, to: &result, run)
        (copied, place) = (range.upperBound, max(range.upperBound, range.lowerBound + 1))
        if search.isAnchored { break }
      }
      result.append(text: search.text.part(copied..<text.count))
    }
    try run.charge(LuaExecutionCost.object + text.count)
    return run.results(result, .number(Double(count)))
  }

  /// Appends the replacement for a match.
  private static func append(
    _ replacement: LuaValue, for range: Range<Int>, _ search: borrowing LuaPatternMatcher,
    to result: inout ByteBuffer,
    _ run: LuaRun
  ) throws(LuaError) {
    func charge(for count: Int) throws(LuaError) {
      try run.charge(LuaExecutionCost.node + 2 * count)
      try run.allocate(count)
    }
    let value: LuaValue
    switch replacement {
    case .string(let template) where template.contains(UInt8(ascii: "%")):
      let start = result.count
      try expand(template, range, search, to: &result, run)
      return try charge(for: result.count - start)
    case .number, .string: value = replacement
    case .table:
      let key = try search.found(range)[0]
      value = try key.lend { text throws(LuaError) in try run.index(replacement.borrowed, text, original: key)
      }
    case .function: value = try run.call(replacement, try search.found(range))
    default: throw run.badArgument(2, "string/function/table expected")
    }
    guard value.isTrue else {
      try charge(for: range.count)
      return result.append(text: search.text.part(range))
    }
    if case .number = value { try run.charge(value.textUnits) }
    guard let bytes = value.bytes else {
      throw run.failure("invalid replacement value (a \(value.typeName))")
    }
    try charge(for: bytes.count)
    result.append(bytes: bytes)
  }

  /// Replaces references such as `%1` in the replacement with captures.
  private static func expand(
    _ template: Bytes, _ range: Range<Int>, _ search: borrowing LuaPatternMatcher,
    to result: inout ByteBuffer, _ run: LuaRun
  ) throws(LuaError) {
    func append(_ part: LuaText) throws(LuaError) {
      try run.charge(LuaExecutionCost.node + part.count)
      try run.allocate(part.count)
      result.append(text: part)
    }
    var place = 0
    while place < template.count {
      try run.charge(8)
      let isEscaped = template[place] == UInt8(ascii: "%") && place + 1 < template.count
      let byte = template[isEscaped ? place + 1 : place]
      place += isEscaped ? 2 : 1
      if !isEscaped || !(0x30...0x39).contains(byte) {
        result.append(byte)
      } else if byte == 0x30 || byte == 0x31 && !search.hasCaptures {
        try append(search.text.part(range))
      } else {
        try (search.value(Int(byte) - 0x31).bytes ?? []).lendText(append)
      }
    }
  }
}
