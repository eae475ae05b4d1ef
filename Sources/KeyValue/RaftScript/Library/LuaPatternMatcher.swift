import RaftCore

/// A search for a Lua pattern in a text.
///
/// Every comparison is charged. Counter-example to counting only the statements of a script: `.-.-.-.-x`
/// takes a minute to find that there is no `x` in thirty thousand letters.
struct LuaPatternMatcher: ~Copyable {
  /// The match of a part of the pattern in parentheses.
  private struct Capture {
    var start: Int
    /// The end of the match, or nil while the capture is open.
    var end: Int?
    /// Whether to capture only the position: `()`.
    var isPlace = false
  }

  private static let depthMax = 200
  private static let capturesMax = 32
  private static let escape = UInt8(ascii: "%")

  let text: LuaText
  private let pattern: LuaText
  private let run: LuaRun
  private var captures: [Capture] = []
  private var depth = 0
  /// The result of ``requiredClass()``, once an attempt has failed.
  private var firstClass: Range<Int>?
  /// Whether the pattern matches only at the start of the search.
  let isAnchored: Bool

  init(_ pattern: LuaText, in text: LuaText, _ run: LuaRun) {
    isAnchored = pattern.first == UInt8(ascii: "^")
    self.pattern = isAnchored ? pattern.part(1..<pattern.count) : pattern
    self.text = text
    self.run = run
  }

  /// Returns the first match from `start` on. Each position at which it may begin costs `units` more.
  mutating func find(from start: Int, charging units: Int = 0) throws(LuaError) -> Range<Int>? {
    var place = start
    while !captures.isEmpty { captures.removeLast() }
    while place <= text.count {
      try run.charge(units)
      if let end = try match(place, 0) { return place..<end }
      if isAnchored { return nil }
      place += 1
      if firstClass == nil { firstClass = try requiredClass() }
      guard let first = firstClass, !first.isEmpty else { continue }
      // These are the charges of an attempt that fails at its first comparison.
      let attempt = LuaExecutionCost.item * (first.lowerBound + 1) + unitsToRead(first) + 4 * first.count
      place = try skip(from: place, first.lowerBound, first.upperBound, while: false, units: units + attempt)
    }
    return nil
  }

  /// Returns the class that follows the opening parentheses, if no match can do without it. Otherwise, the range is empty.
  private func requiredClass() throws(LuaError) -> Range<Int> {
    guard let item = pattern.firstIndex(where: { $0 != UInt8(ascii: "(") }) else { return 0..<0 }
    let end = try endOfClass(item)
    let suffix = Unicode.Scalar(end < pattern.count ? pattern[end] : 0)
    return switch (Unicode.Scalar(pattern[item]), Unicode.Scalar(pattern[end - 1])) {
    case (")", _), ("$", _), ("%", "b"), ("%", "f"), ("%", "0"..."9"): 0..<0
    default: suffix == "?" || suffix == "*" || suffix == "-" ? 0..<0 : item..<end
    }
  }

  /// Adds the captures to some results, or the whole match if there are none.
  func adding(found whole: Range<Int>, to start: LuaResults = .none) throws(LuaError) -> LuaResults {
    guard hasCaptures else { return run.adding(.string(text.part(whole).array), to: start) }
    var results = start
    for place in captures.indices { results = run.adding(try value(place), to: results) }
    return results
  }

  /// Returns the same values as a list.
  func found(_ whole: Range<Int>) throws(LuaError) -> [LuaValue] {
    guard hasCaptures else { return [.string(text.part(whole).array)] }
    return try captures.indices.map { place throws(LuaError) in try value(place) }
  }

  var hasCaptures: Bool { !captures.isEmpty }

  /// Returns a single capture.
  func value(_ place: Int) throws(LuaError) -> LuaValue {
    guard place < captures.count else { throw run.failure("invalid capture index") }
    let capture = captures[place]
    if capture.isPlace { return .number(Double(capture.start + 1)) }
    guard let end = capture.end else { throw run.failure("unfinished capture") }
    try run.charge(LuaExecutionCost.node + end - capture.start)
    return .string(text.part(capture.start..<end).array)
  }

  // MARK: - Matching

  /// Matches the pattern from `item` on against the text from `start` on. Returns the end of the match.
  private mutating func match(_ start: Int, _ item: Int) throws(LuaError) -> Int? {
    guard depth < Self.depthMax else { throw run.failure("pattern too complex") }
    depth += 1
    defer { depth -= 1 }
    var (place, item) = (start, item)
    while item < pattern.count {
      try run.charge(LuaExecutionCost.item)
      switch pattern[item] {
      case UInt8(ascii: "("): return try open(place, item)
      case UInt8(ascii: ")"): return try close(place, item)
      case UInt8(ascii: "$") where item + 1 == pattern.count: return place == text.count ? place : nil
      case Self.escape where item + 1 < pattern.count && pattern[item + 1] == UInt8(ascii: "b"):
        guard let end = try balanced(place, item) else { return nil }
        (place, item) = (end, item + 4)
        continue
      case Self.escape where item + 1 < pattern.count && pattern[item + 1] == UInt8(ascii: "f"):
        guard let next = try frontier(place, item) else { return nil }
        item = next
        continue
      case Self.escape where item + 1 < pattern.count && (0x30...0x39).contains(pattern[item + 1]):
        guard let end = try repeated(place, Int(pattern[item + 1]) - 0x31) else { return nil }
        (place, item) = (end, item + 2)
        continue
      default: break
      }
      let end = try endOfClass(item)
      try run.charge(unitsToRead(item..<end))
      let suffix = end < pattern.count ? pattern[end] : 0
      switch suffix {
      case UInt8(ascii: "?"):
        if try matches(place, item, end), let rest = try match(place + 1, end + 1) { return rest }
        item = end + 1
      case UInt8(ascii: "+"): return try matches(place, item, end) ? try longest(place + 1, item, end) : nil
      case UInt8(ascii: "*"): return try longest(place, item, end)
      case UInt8(ascii: "-"): return try shortest(place, item, end)
      default:
        guard try matches(place, item, end) else { return nil }
        (place, item) = (place + 1, end)
      }
    }
    return place
  }

  /// Takes as many repetitions as possible, and then fewer until the rest matches.
  private mutating func longest(_ start: Int, _ item: Int, _ end: Int) throws(LuaError) -> Int? {
    var place = try skip(from: start, item, end, while: true, units: LuaExecutionCost.item + 4 * (end - item))
    try run.charge(4 * (end - item))
    while place >= start {
      try run.charge(LuaExecutionCost.item)
      if let rest = try match(place, end + 1) { return rest }
      place -= 1
    }
    return nil
  }

  /// Takes no repetition at first, and then more until the rest matches.
  private mutating func shortest(_ start: Int, _ item: Int, _ end: Int) throws(LuaError) -> Int? {
    var place = start
    while true {
      try run.charge(LuaExecutionCost.item)
      if let rest = try match(place, end + 1) { return rest }
      guard try matches(place, item, end) else { return nil }
      place += 1
    }
  }

  private mutating func open(_ place: Int, _ item: Int) throws(LuaError) -> Int? {
    guard captures.count < Self.capturesMax else { throw run.failure("too many captures") }
    let isPlace = item + 1 < pattern.count && pattern[item + 1] == UInt8(ascii: ")")
    if captures.capacity == 0 { captures.reserveCapacity(4) }
    captures.append(Capture(start: place, end: isPlace ? place : nil, isPlace: isPlace))
    if let end = try match(place, item + (isPlace ? 2 : 1)) { return end }
    captures.removeLast()
    return nil
  }

  private mutating func close(_ place: Int, _ item: Int) throws(LuaError) -> Int? {
    guard let last = captures.lastIndex(where: { $0.end == nil }) else {
      throw run.failure("invalid pattern capture")
    }
    captures[last].end = place
    if let end = try match(place, item + 1) { return end }
    captures[last].end = nil
    return nil
  }

  /// Matches `%bxy`, from an x to its corresponding y.
  private func balanced(_ start: Int, _ item: Int) throws(LuaError) -> Int? {
    guard item + 3 < pattern.count else { throw run.failure("unbalanced pattern") }
    let (opening, closing) = (pattern[item + 2], pattern[item + 3])
    guard start < text.count, text[start] == opening else { return nil }
    var (place, level) = (start + 1, 1)
    while place < text.count {
      try run.charge(4)
      if text[place] == closing {
        level -= 1
        if level == 0 { return place + 1 }
      } else if text[place] == opening {
        level += 1
      }
      place += 1
    }
    return nil
  }

  /// Matches `%f[set]`, the position where the set begins to match. Returns the next position in the pattern.
  private func frontier(_ place: Int, _ item: Int) throws(LuaError) -> Int? {
    guard item + 2 < pattern.count, pattern[item + 2] == UInt8(ascii: "[") else {
      throw run.failure("missing '[' after '%f' in pattern")
    }
    let end = try endOfClass(item + 2)
    try run.charge(unitsToRead(item + 2..<end) + 8 * (end - item))
    let (before, here) = (place > 0 ? text[place - 1] : 0, place < text.count ? text[place] : 0)
    return !isInSet(before, item + 2, end) && isInSet(here, item + 2, end) ? end : nil
  }

  /// Matches a repeated capture, such as `%1` for the first one.
  private func repeated(_ place: Int, _ capture: Int) throws(LuaError) -> Int? {
    guard captures.indices.contains(capture), let end = captures[capture].end else {
      throw run.failure("invalid capture index")
    }
    let length = end - captures[capture].start
    try run.charge(length)
    guard place + length <= text.count else { return nil }
    return text.part(place..<place + length).equals(text.part(captures[capture].start..<end))
      ? place + length : nil
  }

  // MARK: - Classes

  /// Returns the end of the character class that begins at `item`.
  @inline(__always) private func endOfClass(_ item: Int) throws(LuaError) -> Int {
    if pattern[item] == Self.escape {
      guard item + 1 < pattern.count else { throw run.failure("malformed pattern (ends with '%')") }
      return item + 2
    }
    guard pattern[item] == UInt8(ascii: "[") else { return item + 1 }
    var place = item + 1
    if place < pattern.count, pattern[place] == UInt8(ascii: "^") { place += 1 }
    // A closing bracket that comes first is an ordinary character.
    repeat {
      guard place < pattern.count else { throw run.failure("malformed pattern (missing ']')") }
      place += pattern[place] == Self.escape ? 2 : 1
    } while place >= pattern.count || pattern[place] != UInt8(ascii: "]")
    return place + 1
  }

  /// Returns the cost of finding the end of a class.
  @inline(__always) private func unitsToRead(_ items: Range<Int>) -> Int {
    pattern[items.lowerBound] == UInt8(ascii: "[") ? 4 * (items.count - 1) : 0
  }

  /// Passes the bytes that are in a class, or those that aren't, and charges `units` for each.
  @inline(__always) private func skip(from start: Int, _ item: Int, _ end: Int, while isIn: Bool, units: Int)
    throws(LuaError) -> Int
  {
    var (place, spent) = (start, 0)
    while place < text.count, spent <= run.unitsLeft, contains(text[place], item, end) == isIn {
      (place, spent) = (place &+ 1, spent + units)
    }
    try run.charge(spent)
    return place
  }

  @inline(__always) private func matches(_ place: Int, _ item: Int, _ end: Int) throws(LuaError) -> Bool {
    try run.charge(4 * (end - item))
    return place < text.count && contains(text[place], item, end)
  }

  @inline(__always) private func contains(_ byte: UInt8, _ item: Int, _ end: Int) -> Bool {
    switch pattern[item] {
    case UInt8(ascii: "."): return true
    case Self.escape: return Self.isInClass(byte, pattern[item + 1])
    case UInt8(ascii: "["): return isInSet(byte, item, end)
    default: return byte == pattern[item]
    }
  }

  /// Whether the set in `pattern[start..<end]` contains a byte. The range includes the brackets.
  private func isInSet(_ byte: UInt8, _ start: Int, _ end: Int) -> Bool {
    var place = start + 1
    let isNegated = pattern[place] == UInt8(ascii: "^")
    if isNegated { place += 1 }
    while place < end - 1 {
      if pattern[place] == Self.escape {
        if Self.isInClass(byte, pattern[place + 1]) { return !isNegated }
        place += 2
      } else if place + 2 < end - 1, pattern[place + 1] == UInt8(ascii: "-") {
        if pattern[place] <= byte, byte <= pattern[place + 2] { return !isNegated }
        place += 3
      } else {
        if pattern[place] == byte { return !isNegated }
        place += 1
      }
    }
    return isNegated
  }

  /// The results of ``belongs(_:to:)``, in a row for each name.
  private static let classes = (0...UInt16.max).map { belongs(UInt8($0 & 0xFF), to: UInt8($0 >> 8)) }

  @inline(__always) private static func isInClass(_ byte: UInt8, _ name: UInt8) -> Bool {
    classes[Int(name) << 8 | Int(byte)]
  }

  private static func belongs(_ byte: UInt8, to name: UInt8) -> Bool {
    let isLower = (0x61...0x7A).contains(byte)
    let isUpper = (0x41...0x5A).contains(byte)
    let isDigit = (0x30...0x39).contains(byte)
    let isIn: Bool
    switch name | 0x20 {
    case UInt8(ascii: "a"): isIn = isLower || isUpper
    case UInt8(ascii: "c"): isIn = byte < 0x20 || byte == 0x7F
    case UInt8(ascii: "d"): isIn = isDigit
    case UInt8(ascii: "l"): isIn = isLower
    case UInt8(ascii: "p"): isIn = (0x21...0x7E).contains(byte) && !isLower && !isUpper && !isDigit
    case UInt8(ascii: "s"): isIn = byte == 0x20 || (0x09...0x0D).contains(byte)
    case UInt8(ascii: "u"): isIn = isUpper
    case UInt8(ascii: "w"): isIn = isLower || isUpper || isDigit
    case UInt8(ascii: "x"): isIn = LuaNumber.hexadecimal(byte) != nil
    case UInt8(ascii: "z"): isIn = byte == 0
    default: return byte == name
    }
    return (0x41...0x5A).contains(name) ? !isIn : isIn
  }
}
