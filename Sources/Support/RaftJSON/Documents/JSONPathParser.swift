import RaftCore

/// Reads the steps of a ``JSONPath``. Spaces may stand between all tokens.
struct JSONPathParser {
  private let text: Bytes
  private var position: Int
  private var nesting = 0
  private(set) var work: JSONWork

  init(_ text: Bytes, from start: Int, work: JSONWork) {
    (self.text, position, self.work) = (text, start, work)
  }

  mutating func wholePath(isLegacy: Bool) throws -> [JSONPath.Step] {
    guard text.allSatisfy({ $0 < 0x80 }) || String(validating: text, as: UTF8.self) != nil else {
      throw JSONFailure.invalid("invalid path: it is not UTF-8")
    }
    let steps = try steps()
    if isLegacy, steps.isEmpty { throw expected("a name, '.' or '['") }
    guard peek() == nil else { throw expected("'.' or '['") }
    return steps
  }

  // MARK: - Tokens

  private mutating func peek() -> UInt8? {
    while position < text.count, text[position] == 0x20 { position += 1 }
    return position < text.count ? text[position] : nil
  }

  private mutating func take(_ token: String) -> Bool {
    guard peek() == token.utf8.first, text[position...].starts(with: token.utf8) else { return false }
    position += token.utf8.count
    return true
  }

  private mutating func require(_ token: String) throws {
    guard take(token) else { throw expected("'\(token)'") }
  }

  private func expected(_ what: String) -> JSONFailure {
    .invalid("invalid path: expected \(what) at byte \(position)")
  }

  private mutating func take(while isPart: (UInt8) -> Bool) -> ArraySlice<UInt8> {
    let start = position
    while position < text.count, isPart(text[position]) { position += 1 }
    return text[start..<position]
  }

  private static func quoted(_ content: ArraySlice<UInt8>) -> Bytes {
    var writer = JSONWriter(capacity: content.count + 2)
    writer.write(utf8: content)
    return writer.bytes
  }

  /// Reads a string in single or double quotes, and returns it as JSON.
  private mutating func string() throws -> Bytes? {
    guard let quote = peek(), quote == UInt8(ascii: "\"") || quote == UInt8(ascii: "'") else { return nil }
    let backslash = UInt8(ascii: "\\")
    var content = Bytes()
    position += 1
    while true {
      content += take { $0 != quote && $0 != backslash }
      guard position < text.count else { throw expected("a closing quote") }
      position += 1
      if text[position - 1] == quote { return Self.quoted(content[...]) }
      guard position < text.count, text[position] == quote || text[position] == backslash else {
        throw expected("a quote or a backslash after the backslash")
      }
      content.append(text[position])
      position += 1
    }
  }

  /// Reads an integer without leading zeros, and returns its text.
  private mutating func integerText() throws -> ArraySlice<UInt8>? {
    guard let first = peek(), first == UInt8(ascii: "-") || first &- 0x30 < 10 else { return nil }
    let start = position
    if first == UInt8(ascii: "-") { position += 1 }
    let digits = take { $0 &- 0x30 < 10 }
    guard digits.count == 1 || digits.first ?? 0x30 != 0x30 else {
      throw expected("a number without leading zeros")
    }
    return text[start..<position]
  }

  /// Reads an index. One that is beyond every array stays so.
  private mutating func index() throws -> Int? {
    try integerText().map { digits in
      Int(String(decoding: digits, as: UTF8.self)) ?? (digits.first == UInt8(ascii: "-") ? .min : .max)
    }
  }

  // MARK: - Steps

  private mutating func steps() throws -> [JSONPath.Step] {
    var steps = nameOrWildcard().map { [$0] } ?? []
    while true {
      let isDeep = take("..")
      if isDeep { steps.append(.descendants) }
      let hasDot = isDeep || take(".")
      if take("[") {
        steps.append(try bracketed())
        try require("]")
      } else if hasDot {
        guard let step = nameOrWildcard() else { throw expected("a name, '*' or '['") }
        steps.append(step)
      } else {
        return steps
      }
    }
  }

  private mutating func nameOrWildcard() -> JSONPath.Step? {
    if take("*") { return .all }
    let name = take { byte in
      (byte | 0x20) &- 0x61 < 26 || byte &- 0x30 < 10 || byte >= 0x80 || "_-`~+#%$^/:".utf8.contains(byte)
    }
    return name.isEmpty ? nil : .names([Self.quoted(name)])
  }

  private mutating func bracketed() throws -> JSONPath.Step {
    if take("*") { return .all }
    if take("?") { return .filter(try filter()) }
    if let first = try string() {
      var names = [first]
      while take(",") {
        guard let name = try string() else { throw expected("a name in quotes") }
        names.append(name)
      }
      return .names(names)
    }
    let first = try index()
    if take(":") {
      let (end, step) = (try index(), take(":") ? try index() : nil)
      guard step ?? 1 > 0 else { throw expected("a step of at least 1") }
      return .slice(start: first ?? 0, end: end ?? .max, step: step ?? 1)
    }
    guard let first else { throw expected("an index, a slice, a name in quotes, '*' or '?'") }
    var indices = [first]
    while take(",") {
      guard let index = try index() else { throw expected("an index") }
      indices.append(index)
    }
    return .indices(indices)
  }

  // MARK: - Filters

  private mutating func filter() throws -> JSONPath.Filter {
    nesting += 1
    defer { nesting -= 1 }
    guard nesting <= JSONPath.nestingMax else {
      throw expected("at most \(JSONPath.nestingMax) levels of filters")
    }
    var alternatives: [JSONPath.Filter] = []
    repeat {
      var conditions: [JSONPath.Filter] = []
      repeat { conditions.append(try condition()) } while take("&&")
      alternatives.append(conditions.count == 1 ? conditions[0] : .every(conditions))
    } while take("||")
    return alternatives.count == 1 ? alternatives[0] : .any(alternatives)
  }

  private mutating func condition() throws -> JSONPath.Filter {
    if take("(") {
      let inner = try filter()
      try require(")")
      return inner
    }
    let left = try operand()
    guard let comparison = JSONPath.Comparison.allCases.first(where: { take($0.rawValue) }) else {
      return .exists(left)
    }
    let right = try operand()
    guard comparison == .matching, case .values(let values) = right, let pattern = values[0].bytes else {
      return .compares(left, comparison, right)
    }
    return .matches(left, try RegularExpression(pattern, &work))
  }

  private mutating func operand() throws -> JSONPath.Operand {
    if take("@") { return .current(try steps()) }
    if take("$") { return .root(try steps()) }
    guard let literal = try literal() else {
      throw expected("'@', '$', a number, a string, true, false or null")
    }
    return .values([JSONSlice(literal, at: literal.indices)])
  }

  private mutating func literal() throws -> Bytes? {
    if let word = ["true", "false", "null"].first(where: { take($0) }) { return Bytes(word.utf8) }
    guard let whole = try integerText() else { return try string() }
    if position < text.count, text[position] == UInt8(ascii: ".") {
      position += 1
      guard !take(while: { $0 &- 0x30 < 10 }).isEmpty else { throw expected("a digit") }
    }
    return Bytes(text[whole.startIndex..<position])
  }
}
