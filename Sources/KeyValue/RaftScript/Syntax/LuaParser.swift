import RaftCore

/// Compiles the text of a script.
struct LuaParser {
  /// The maximum nesting depth. Compiling a script takes up part of the stack for each level.
  static let levelsMax = 200
  private static let variablesMax = 200

  /// The remaining number of name comparisons. Counter-example to allowing any number: a one-megabyte text
  /// declares a hundred thousand variables, and names the first one as often.
  private final class NameLookupBudget {
    var left: Int
    init(_ left: Int) { self.left = left }
  }

  /// The function being compiled.
  private final class FunctionScope {
    let effort: NameLookupBudget
    let outer: FunctionScope?
    let takesRest: Bool
    var usesRest = false
    var variables: [(name: Bytes, variable: LuaLocalVariable)] = []
    var slotCount = 0
    var captures: [(name: Bytes, capture: LuaFunctionCode.Capture)] = []

    init(in outer: FunctionScope?, takesRest: Bool, _ effort: NameLookupBudget) {
      self.outer = outer
      self.effort = effort
      self.takesRest = takesRest
    }

    func declare(_ name: Bytes) -> LuaLocalVariable {
      let variable = LuaLocalVariable(slot: variables.count)
      variables.append((name, variable))
      slotCount = max(slotCount, variables.count)
      return variable
    }

    func find(_ name: Bytes) -> LuaLocalVariable? {
      effort.left -= variables.count + 1
      return variables.last { $0.name == name }?.variable
    }

    /// Returns the position of a captured variable of an enclosing function.
    func capture(_ name: Bytes) -> Int? {
      effort.left -= captures.count + 1
      if let known = captures.firstIndex(where: { $0.name == name }) { return known }
      guard let outer else { return nil }
      if let variable = outer.find(name) {
        variable.isShared = true
        captures.append((name, .variable(variable.slot)))
      } else if let index = outer.capture(name) {
        captures.append((name, .outer(index)))
      } else {
        return nil
      }
      return captures.count - 1
    }
  }

  private var lexer: LuaLexer
  private(set) var token = LuaToken.end
  private var following: LuaToken?
  private(set) var line = 1
  private var scope: FunctionScope
  private var levels = 0
  private let declaresArg: Bool

  init(_ text: Bytes, declaresArg: Bool) throws(LuaSyntaxError) {
    self.declaresArg = declaresArg
    scope = FunctionScope(in: nil, takesRest: true, NameLookupBudget(LuaScript.units(of: text)))
    lexer = LuaLexer(text)
    token = try lexer.next()
    line = lexer.line
  }

  mutating func parseChunk() throws(LuaSyntaxError) -> LuaFunctionCode {
    let body = try parseBlock()
    guard token == .end else { throw failure("'<eof>' expected") }
    return LuaFunctionCode(
      parameters: [], takesRest: true, slotCount: scope.slotCount, captures: [], body: body)
  }

  // MARK: - Tokens

  mutating func advance() throws(LuaSyntaxError) {
    if let next = following {
      token = next
      following = nil
    } else {
      token = try lexer.next()
    }
    line = lexer.line
  }

  /// Returns the token after the current one.
  mutating func peek() throws(LuaSyntaxError) -> LuaToken {
    if let following { return following }
    let next = try lexer.next()
    following = next
    return next
  }

  mutating func take(_ symbol: String) throws(LuaSyntaxError) -> Bool {
    guard token == .symbol(symbol) else { return false }
    try advance()
    return true
  }

  mutating func expect(_ symbol: String, toClose opening: (symbol: String, line: Int)? = nil)
    throws(LuaSyntaxError)
  {
    if try take(symbol) { return }
    let hint = opening.map { $0.line == line ? "" : " (to close '\($0.symbol)' at line \($0.line))" } ?? ""
    throw failure("'\(symbol)' expected\(hint)")
  }

  mutating func takeName() throws(LuaSyntaxError) -> Bytes {
    guard case .name(let name) = token else { throw failure("<name> expected") }
    try advance()
    return name
  }

  func failure(_ reason: String) -> LuaSyntaxError {
    let shown =
      switch token {
      case .name(let bytes), .string(let bytes): String(decoding: bytes.prefix(80), as: UTF8.self)
      case .number(let number): String(decoding: LuaNumber.text(number), as: UTF8.self)
      case .symbol(let symbol): symbol
      case .end: "<eof>"
      }
    return lexer.failure("\(reason) near '\(shown)'")
  }

  // MARK: - Depth

  /// Sets the nesting depth of an expression from that of its parts.
  func nested<Part: LuaExpression>(_ whole: Part, _ parts: [LuaExpression]) throws(LuaSyntaxError) -> Part {
    whole.depth = 1 + parts.reduce(0) { max($0, $1.depth) }
    try check(whole.depth)
    return whole
  }

  private func statement<Part: LuaStatement>(
    _ whole: Part, _ parts: [LuaExpression] = [], _ blocks: [LuaBlock] = []
  ) throws(LuaSyntaxError) -> Part {
    whole.depth = 1 + max(parts.reduce(0) { max($0, $1.depth) }, blocks.reduce(0) { max($0, $1.depth) })
    try check(whole.depth)
    return whole
  }

  private func check(_ depth: Int) throws(LuaSyntaxError) {
    guard depth <= Self.levelsMax else { throw lexer.failure("chunk has too many syntax levels") }
  }

  /// Increases the nesting depth while parsing.
  mutating func descend() throws(LuaSyntaxError) {
    levels += 1
    try check(levels)
  }

  mutating func ascend() { levels -= 1 }

  // MARK: - Statements

  private static let blockEnds: [LuaToken] = [
    .end, .symbol("end"), .symbol("else"), .symbol("elseif"), .symbol("until"),
  ]

  /// Parses statements. Their variables go out of scope at the end, unless `keepingScope` is true.
  private mutating func parseBlock(keepingScope: Bool = false) throws(LuaSyntaxError) -> LuaBlock {
    try descend()
    defer { ascend() }
    let known = scope.variables.count
    var statements: [LuaStatement] = []
    while !Self.blockEnds.contains(token) {
      let isLast = token == .symbol("return") || token == .symbol("break")
      statements.append(try parseStatement())
      _ = try take(";")
      if isLast { break }
    }
    if !keepingScope { scope.variables.removeSubrange(known...) }
    return LuaBlock(statements)
  }

  private mutating func parseStatement() throws(LuaSyntaxError) -> LuaStatement {
    let start = line
    guard case .symbol(let keyword) = token else { return try parseExpressionStatement() }
    switch keyword {
    case "if": return try parseIf()
    case "for": return try parseFor()
    case "function": return try parseFunctionStatement()
    case "local": return try parseLocal()
    case "while":
      try advance()
      let condition = try parseExpression()
      try expect("do")
      let body = try parseBlock()
      try expect("end", toClose: ("while", start))
      return try statement(WhileStatement(condition, body, line: start), [condition], [body])
    case "do":
      try advance()
      let block = try parseBlock()
      try expect("end", toClose: ("do", start))
      return try statement(DoBlockStatement(block, line: start), [], [block])
    case "repeat":
      try advance()
      let known = scope.variables.count
      let body = try parseBlock(keepingScope: true)
      try expect("until", toClose: ("repeat", start))
      let condition = try parseExpression()
      scope.variables.removeSubrange(known...)
      return try statement(RepeatStatement(body, until: condition, line: start), [condition], [body])
    case "return":
      try advance()
      let isEmpty = token == .symbol(";") || Self.blockEnds.contains(token)
      let values = isEmpty ? [] : try parseExpressions()
      return try statement(ReturnStatement(values, line: start), values)
    case "break":
      try advance()
      return BreakStatement(line: start)
    default: return try parseExpressionStatement()
    }
  }

  private mutating func parseIf() throws(LuaSyntaxError) -> LuaStatement {
    let start = line
    var branches: [(condition: LuaExpression, block: LuaBlock)] = []
    var otherwise: LuaBlock?
    repeat {
      try advance()
      let condition = try parseExpression()
      try expect("then")
      branches.append((condition, try parseBlock()))
    } while token == .symbol("elseif")
    if try take("else") { otherwise = try parseBlock() }
    try expect("end", toClose: ("if", start))
    let blocks = branches.map(\.block) + (otherwise.map { [$0] } ?? [])
    return try statement(IfStatement(branches, otherwise, line: start), branches.map(\.condition), blocks)
  }

  private mutating func parseFor() throws(LuaSyntaxError) -> LuaStatement {
    let start = line
    try advance()
    var names = [try takeName()]
    let isCount = try take("=")
    if !isCount {
      while try take(",") { names.append(try takeName()) }
      try expect("in")
    }
    let values = try parseExpressions()
    if isCount, !(2...3).contains(values.count) { throw failure("'for' limit must be a number") }
    try expect("do")
    let known = scope.variables.count
    let variables = names.map { scope.declare($0) }
    let body = try parseBlock()
    scope.variables.removeSubrange(known...)
    try expect("end", toClose: ("for", start))
    if isCount {
      return try statement(NumericForStatement(variables[0], values, body, line: start), values, [body])
    }
    return try statement(GenericForStatement(variables, values, body, line: start), values, [body])
  }

  private mutating func parseLocal() throws(LuaSyntaxError) -> LuaStatement {
    let start = line
    try advance()
    if try take("function") {
      let variable = scope.declare(try takeName())
      let function = try parseFunction()
      return try statement(LocalFunctionStatement(variable, function, line: start), [function])
    }
    var names = [try takeName()]
    while try take(",") { names.append(try takeName()) }
    let values = try take("=") ? try parseExpressions() : []
    guard scope.variables.count + names.count <= Self.variablesMax else {
      throw lexer.failure("main function has more than \(Self.variablesMax) local variables")
    }
    return try statement(LocalStatement(names.map { scope.declare($0) }, values, line: start), values)
  }

  private mutating func parseFunctionStatement() throws(LuaSyntaxError) -> LuaStatement {
    let start = line
    try advance()
    var target = try resolve(try takeName())
    var isMethod = false
    while !isMethod, token == .symbol(".") || token == .symbol(":") {
      isMethod = token == .symbol(":")
      try advance()
      let key = ConstantExpression(.string(try takeName()), line: line)
      target = try nested(IndexExpression(target, key, line: start), [target, key])
    }
    let function = try parseFunction(isMethod: isMethod)
    return try statement(AssignmentStatement([target], [function], line: start), [target, function])
  }

  private mutating func parseExpressionStatement() throws(LuaSyntaxError) -> LuaStatement {
    let start = line
    let first = try parseSuffixed()
    if let call = first as? CallExpression, token != .symbol("="), token != .symbol(",") {
      return try statement(CallStatement(call), [call])
    }
    var targets = [first]
    while try take(",") { targets.append(try parseSuffixed()) }
    guard
      targets.allSatisfy({
        $0 is LocalVariableExpression || $0 is UpvalueExpression || $0 is GlobalVariableExpression
          || $0 is IndexExpression
      })
    else {
      throw failure("syntax error")
    }
    try expect("=")
    let values = try parseExpressions()
    return try statement(AssignmentStatement(targets, values, line: start), targets + values)
  }

  // MARK: - Names and functions

  /// Returns the expression that a name refers to.
  mutating func resolve(_ name: Bytes) throws(LuaSyntaxError) -> LuaExpression {
    guard scope.effort.left >= 0 else { throw lexer.failure("chunk has too many names") }
    if let variable = scope.find(name) { return LocalVariableExpression(name, variable, line: line) }
    if let index = scope.capture(name) { return UpvalueExpression(name, index, line: line) }
    return GlobalVariableExpression(name, line: line)
  }

  /// Notes a use of `...`, and returns whether the function has further arguments.
  func useRest() -> Bool {
    scope.usesRest = true
    return scope.takesRest
  }

  /// Parses the body of a function with `...`. Its variable `arg` has the further arguments, and their number as `n`.
  /// If the body uses `...` itself, `arg` is nil.
  private mutating func parseBlockWithArg() throws(LuaSyntaxError) -> LuaBlock {
    let (variable, start) = (scope.declare(Bytes("arg".utf8)), line)
    let body = try parseBlock()
    let pack = LuaNativeFunction("arg") { run, arguments throws(LuaError) in
      let table = try run.makeTable(count: arguments.count) { arguments[$0] }
      try run.set(table, .text("n"), .number(Double(arguments.count)))
      return run.results(.table(table))
    }
    let packed = CallExpression(
      ConstantExpression(.function(pack), line: start), [VarargExpression(line: start)], line: start)
    return LuaBlock(
      [LocalStatement([variable], scope.usesRest ? [] : [packed], line: start)] + body.statements)
  }

  /// Parses the parameters and body of a function.
  mutating func parseFunction(isMethod: Bool = false) throws(LuaSyntaxError) -> FunctionExpression {
    let start = line
    try expect("(")
    var (names, takesRest) = (isMethod ? [Bytes("self".utf8)] : [], false)
    while token != .symbol(")") {
      takesRest = try take("...")
      if takesRest { break }
      names.append(try takeName())
      guard try take(",") else { break }
    }
    try expect(")")
    scope = FunctionScope(in: scope, takesRest: takesRest, scope.effort)
    let parameters = names.map { scope.declare($0) }
    let body = try takesRest && declaresArg ? parseBlockWithArg() : parseBlock()
    try expect("end", toClose: ("function", start))
    let code = LuaFunctionCode(
      parameters: parameters, takesRest: takesRest, slotCount: scope.slotCount,
      captures: scope.captures.map(\.capture), body: body)
    if let outer = scope.outer { scope = outer }
    let function = FunctionExpression(code, line: start)
    try check(function.depth)
    return function
  }
}
