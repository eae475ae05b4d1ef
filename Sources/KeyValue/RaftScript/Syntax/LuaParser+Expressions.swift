import RaftCore

extension LuaParser {
  mutating func parseExpressions() throws(LuaSyntaxError) -> [LuaExpression] {
    var list = [try parseExpression()]
    while try take(",") { list.append(try parseExpression()) }
    return list
  }

  /// Returns how strongly an operator binds to its left and right. Operators that bind more strongly to the
  /// left than to the right are right-associative.
  private static func binding(of token: LuaToken) -> (left: Int, right: Int)? {
    guard case .symbol(let symbol) = token else { return nil }
    switch symbol {
    case "or": return (1, 1)
    case "and": return (2, 2)
    case "<", ">", "<=", ">=", "~=", "==": return (3, 3)
    case "..": return (5, 4)
    case "+", "-": return (6, 6)
    case "*", "/", "%": return (7, 7)
    case "^": return (10, 9)
    default: return nil
    }
  }

  private static let unaryBinding = 8

  mutating func parseExpression(above limit: Int = 0) throws(LuaSyntaxError) -> LuaExpression {
    try descend()
    defer { ascend() }
    var left = try parseUnary()
    while let binding = Self.binding(of: token), binding.left > limit, case .symbol(let symbol) = token {
      let start = line
      try advance()
      let right = try parseExpression(above: binding.right)
      left = try join(left, symbol, right, start)
    }
    return left
  }

  private func join(
    _ left: LuaExpression, _ symbol: String, _ right: LuaExpression, _ line: Int
  ) throws(LuaSyntaxError) -> LuaExpression {
    let parts = [left, right]
    if let operation = ArithmeticOperation(rawValue: symbol) {
      return try nested(ArithmeticExpression(operation, left, right, line: line), parts)
    }
    let comparison: ComparisonExpression.Operator
    switch symbol {
    case "and", "or":
      return try nested(LogicalExpression(left, right, isAnd: symbol == "and", line: line), parts)
    case "..":
      let rest = (right as? ConcatenationExpression)?.parts ?? [right]
      return try nested(ConcatenationExpression([left] + rest, line: line), [left] + rest)
    case "==": comparison = .equal
    case "~=": comparison = .unequal
    case "<": comparison = .less
    case "<=": comparison = .lessOrEqual
    case ">": comparison = .greater
    default: comparison = .greaterOrEqual
    }
    return try nested(ComparisonExpression(comparison, left, right, line: line), parts)
  }

  private mutating func parseUnary() throws(LuaSyntaxError) -> LuaExpression {
    let start = line
    let operation: LuaInstruction.Operation
    switch token {
    case .symbol("not"): operation = .not
    case .symbol("-"): operation = .minus
    case .symbol("#"): operation = .length
    default: return try parseSimple()
    }
    try advance()
    let operand = try parseExpression(above: Self.unaryBinding)
    return try nested(UnaryExpression(operation, operand, line: start), [operand])
  }

  private mutating func parseSimple() throws(LuaSyntaxError) -> LuaExpression {
    let start = line
    let constant: LuaValue
    switch token {
    case .number(let number): constant = .number(number)
    case .string(let bytes): constant = .string(bytes)
    case .symbol("nil"): constant = .nil
    case .symbol("true"): constant = .boolean(true)
    case .symbol("false"): constant = .boolean(false)
    case .symbol("..."):
      guard useRest() else { throw failure("cannot use '...' outside a vararg function") }
      try advance()
      return VarargExpression(line: start)
    case .symbol("{"): return try parseTable()
    case .symbol("function"):
      try advance()
      return try parseFunction()
    default: return try parseSuffixed()
    }
    try advance()
    return ConstantExpression(constant, line: start)
  }

  /// Parses a name or an expression in parentheses, with any calls and keys that follow it.
  mutating func parseSuffixed() throws(LuaSyntaxError) -> LuaExpression {
    let start = line
    var whole: LuaExpression
    if try take("(") {
      let inner = try parseExpression()
      try expect(")", toClose: ("(", start))
      whole = try nested(ParenthesizedExpression(inner), [inner])
    } else if case .name(let name) = token {
      whole = try resolve(name)
      try advance()
    } else {
      throw failure("unexpected symbol")
    }
    while true {
      let place = line
      switch token {
      case .symbol("."):
        try advance()
        let key = ConstantExpression(.string(try takeName()), line: place)
        whole = try nested(IndexExpression(whole, key, line: place), [whole])
      case .symbol("["):
        try advance()
        let key = try parseExpression()
        try expect("]")
        whole = try nested(IndexExpression(whole, key, line: place), [whole, key])
      case .symbol(":"):
        try advance()
        let name = try takeName()
        let arguments = try parseArguments()
        whole = try nested(CallExpression(whole, method: name, arguments, line: place), [whole] + arguments)
      case .symbol("("), .string, .symbol("{"):
        let arguments = try parseArguments()
        whole = try nested(CallExpression(whole, arguments, line: place), [whole] + arguments)
      default: return whole
      }
    }
  }

  private mutating func parseArguments() throws(LuaSyntaxError) -> [LuaExpression] {
    let start = line
    switch token {
    case .string(let bytes):
      try advance()
      return [ConstantExpression(.string(bytes), line: start)]
    case .symbol("{"): return [try parseTable()]
    case .symbol("("):
      try advance()
      if try take(")") { return [] }
      let arguments = try parseExpressions()
      try expect(")", toClose: ("(", start))
      return arguments
    default: throw failure("function arguments expected")
    }
  }

  private mutating func parseTable() throws(LuaSyntaxError) -> LuaExpression {
    let start = line
    try expect("{")
    var fields: [(key: LuaExpression?, value: LuaExpression)] = []
    while token != .symbol("}") {
      if try take("[") {
        let key = try parseExpression()
        try expect("]")
        try expect("=")
        fields.append((key, try parseExpression()))
      } else if case .name(let name) = token, try peek() == .symbol("=") {
        try advance()
        try advance()
        fields.append((ConstantExpression(.string(name), line: start), try parseExpression()))
      } else {
        fields.append((nil, try parseExpression()))
      }
      if try take(",") { continue }
      guard try take(";") else { break }
    }
    try expect("}", toClose: ("{", start))
    return try nested(
      TableExpression(fields, line: start), fields.flatMap { [$0.key ?? $0.value, $0.value] })
  }
}
