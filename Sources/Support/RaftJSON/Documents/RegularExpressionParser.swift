import RaftCore

/// Compiles a ``RegularExpression``. It refuses the syntax that it lacks, instead of reading it as other characters.
struct RegularExpressionParser {
  typealias Program = [RegularExpression.Instruction]
  private typealias Characters = RegularExpression.Characters
  private typealias CharacterClass = RegularExpression.CharacterClass

  private var rest: ArraySlice<Unicode.Scalar>
  /// The letters of the flags that are on.
  private var flags: Set<Unicode.Scalar> = []
  private var nesting = 0
  private(set) var work: JSONWork

  private static let classes: [String: String] = [
    "alnum": "09AZaz", "alpha": "AZaz", "ascii": "\0\u{7F}", "blank": "\t\t  ",
    "cntrl": "\0\u{1F}\u{7F}\u{7F}",
    "digit": "09", "graph": "!~", "lower": "az", "print": " ~", "punct": "!/:@[`{~", "space": "\t\r  ",
    "upper": "AZ", "word": "09AZ__az", "xdigit": "09AFaf",
  ]
  private static let controls: [Unicode.Scalar: UInt32] = [
    "a": 7, "t": 9, "n": 10, "v": 11, "f": 12, "r": 13,
  ]

  init(_ pattern: Bytes, work: JSONWork) {
    (rest, self.work) = (ArraySlice(String(decoding: pattern, as: UTF8.self).unicodeScalars), work)
  }

  mutating func program() throws -> Program {
    let program = try alternatives()
    guard rest.isEmpty else { throw invalid("a ')' closes no group") }
    return program
  }

  private func invalid(_ reason: String) -> JSONFailure { .invalid("invalid regular expression: \(reason)") }

  private mutating func take(_ token: String) -> Bool {
    guard rest.starts(with: token.unicodeScalars) else { return false }
    rest.removeFirst(token.unicodeScalars.count)
    return true
  }

  private mutating func take(while isPart: (Unicode.Scalar) -> Bool) -> String {
    let part = rest.prefix(while: isPart)
    rest.removeFirst(part.count)
    return String(String.UnicodeScalarView(part))
  }

  private mutating func add(_ part: Program, to program: inout Program) throws {
    guard program.count + part.count <= RegularExpression.instructionsMax else {
      throw invalid("with its repetitions, it has more than \(RegularExpression.instructionsMax) parts")
    }
    try work.charge(JSONWork.stepUnits)
    try work.hold(32 * part.count)
    program += part
  }

  // MARK: - Structure

  private mutating func alternatives() throws -> Program {
    var (program, exits) = (Program(), [Int]())
    while true {
      var branch = Program()
      while let first = rest.first, first != "|", first != ")" {
        try add(try repeated(try atom()), to: &branch)
      }
      guard take("|") else {
        try add(branch, to: &program)
        for exit in exits { program[exit] = .jump(program.count - exit) }
        return program
      }
      try add([.fork(branch.count + 2)] + branch + [.jump(0)], to: &program)
      exits.append(program.count - 1)
    }
  }

  private mutating func repeated(_ atom: Program) throws -> Program {
    var program = atom
    while let (least, most) = try repetition() {
      // Whether there is a match doesn't depend on greed.
      _ = take("?")
      let part = exchange(&program, with: [])
      guard !part.isEmpty else { continue }
      for _ in 0..<least { try add(part, to: &program) }
      if let most {
        for _ in least..<most { try add([.fork(part.count + 1)] + part, to: &program) }
      } else {
        try add([.fork(part.count + 2)] + part + [.jump(-part.count - 1)], to: &program)
      }
    }
    return program
  }

  private mutating func repetition() throws -> (least: Int, most: Int?)? {
    if take("*") { return (0, nil) }
    if take("+") { return (1, nil) }
    if take("?") { return (0, 1) }
    guard take("{") else { return nil }
    let first = take { ("0"..."9").contains($0) }
    let second = take(",") ? take { ("0"..."9").contains($0) } : first
    guard take("}"), let least = Int(first), second.isEmpty || Int(second) ?? -1 >= least else {
      throw invalid("a repetition is {n}, {n,} or {n,m}")
    }
    return (least, Int(second))
  }

  private mutating func atom() throws -> Program {
    for (token, anchor) in [("\\A", RegularExpression.Anchor.start), ("\\z", .end), ("\\b", .boundary)] {
      if take(token) { return [.check(anchor)] }
    }
    if take("\\B") { return [.check(.noBoundary)] }
    if take("^") { return [.check(flags.contains("m") ? .lineStart : .start)] }
    if take("$") { return [.check(flags.contains("m") ? .lineEnd : .end)] }
    if take(".") {
      return [.take(Self.characterClass(of: Self.complement(of: flags.contains("s") ? [] : [10...10])))]
    }
    if take("(") { return try group() }
    if take("[") { return [.take(try bracketed())] }
    guard !"*+?{".unicodeScalars.contains(rest.first ?? " ") else {
      throw invalid("there is nothing to repeat")
    }
    return [.take(Self.characterClass(of: try escapedClass() ?? folded([try character()].map { $0...$0 })))]
  }

  private mutating func group() throws -> Program {
    let outerFlags = flags
    if take("?P<")
      || !rest.starts(with: "?<=".unicodeScalars) && !rest.starts(with: "?<!".unicodeScalars) && take("?<")
    {
      guard !take(while: { $0 != ">" }).isEmpty, take(">") else { throw invalid("a group's name has no end") }
    } else if take("?") {
      let isFlag = { (letter: Unicode.Scalar) in "imsU".unicodeScalars.contains(letter) }
      flags.formUnion(take(while: isFlag).unicodeScalars)
      if take("-") { flags.subtract(take(while: isFlag).unicodeScalars) }
      if take(")") { return [] }
      guard take(":") else { throw invalid("the flags are i, m, s and U, and there is no look-around") }
    }
    nesting += 1
    defer { (nesting, flags) = (nesting - 1, outerFlags) }
    guard nesting <= JSONPath.nestingMax else {
      throw invalid("it has more than \(JSONPath.nestingMax) levels")
    }
    let program = try alternatives()
    guard take(")") else { throw invalid("a group has no ')'") }
    return program
  }

  // MARK: - Characters

  private mutating func bracketed() throws -> CharacterClass {
    let isNegated = take("^")
    var (ranges, writtenCount, mergedCount) = (Characters(), 0, 0)
    repeat {
      let part = folded(try partOfClass())
      ranges += part
      writtenCount += part.count
      // Otherwise, the ranges could take fifty times the memory of the pattern.
      if ranges.count > 2 * mergedCount + 256 {
        ranges = Self.merged(ranges)
        mergedCount = ranges.count
      }
    } while !take("]")
    guard !isNegated else { return Self.characterClass(of: Self.complement(of: ranges)) }
    return CharacterClass(ranges: Self.merged(ranges), writtenCount: writtenCount)
  }

  private mutating func partOfClass() throws -> Characters {
    if take("[:") {
      let (isOpposite, name) = (take("^"), take { $0 != ":" })
      guard take(":]"), let named = Self.named(name) else { throw invalid("it names an unknown class") }
      return isOpposite ? Self.complement(of: named) : named
    }
    if take("[") || take("&&") || take("--") || take("~~") {
      throw invalid("classes can't be nested or combined")
    }
    if let named = escapedClass() { return named }
    let first = try character()
    let last = !rest.starts(with: "-]".unicodeScalars) && take("-") ? try character() : first
    guard first <= last else { throw invalid("a range ends before it starts") }
    return [first...last]
  }

  private mutating func escapedClass() -> Characters? {
    guard rest.first == "\\" else { return nil }
    for (letter, name) in [("d", "digit"), ("s", "space"), ("w", "word")] {
      if take("\\" + letter) { return Self.named(name) }
      if take("\\" + letter.uppercased()) { return Self.named(name).map(Self.complement) }
    }
    return nil
  }

  private mutating func character() throws -> UInt32 {
    let isEscaped = take("\\")
    guard let scalar = rest.popFirst() else { throw invalid("it ends too early") }
    guard isEscaped else { return scalar.value }
    if let control = Self.controls[scalar] { return control }
    if scalar == "x" || scalar == "u" {
      let hasBraces = take("{")
      var left = hasBraces ? 8 : scalar == "x" ? 2 : 4
      let digits = take { digit in
        left -= 1
        return left >= 0 && digit != "}"
      }
      guard !hasBraces || take("}"), let value = UInt32(digits, radix: 16), Unicode.Scalar(value) != nil
      else {
        throw invalid("an escape has no valid code of a character")
      }
      return value
    }
    let isWord = RegularExpression.wordCharacters.contains { $0.contains(scalar.value) } && scalar != "_"
    guard scalar.isASCII, !isWord, scalar != "<", scalar != ">" else {
      throw invalid("the escape \\\(scalar) is not supported")
    }
    return scalar.value
  }

  /// Adds the other case of each letter, if the flag asks for that.
  private func folded(_ ranges: Characters) -> Characters {
    guard flags.contains("i") else { return ranges }
    var all = ranges
    for letters: ClosedRange<UInt32> in [0x41...0x5A, 0x61...0x7A] {
      for range in ranges where range.overlaps(letters) {
        let common = range.clamped(to: letters)
        all.append((common.lowerBound ^ 0x20)...(common.upperBound ^ 0x20))
      }
    }
    return all
  }

  private static func named(_ name: String) -> Characters? {
    guard let bounds = classes[name]?.unicodeScalars.map(\.value) else { return nil }
    return stride(from: 0, to: bounds.count, by: 2).map { bounds[$0]...bounds[$0 + 1] }
  }

  private static func characterClass(of ranges: Characters) -> CharacterClass {
    CharacterClass(ranges: merged(ranges), writtenCount: ranges.count)
  }

  /// Returns the same characters in ascending order, and without overlaps.
  private static func merged(_ ranges: Characters) -> Characters {
    ranges.count == 1 ? ranges : complement(of: complement(of: ranges))
  }

  private static func complement(of ranges: Characters) -> Characters {
    var (gaps, next) = (Characters(), UInt32(0))
    for range in ranges.sorted(by: { $0.lowerBound < $1.lowerBound }) {
      if next < range.lowerBound { gaps.append(next...range.lowerBound - 1) }
      next = max(next, range.upperBound + 1)
    }
    return next <= 0x10FFFF ? gaps + [next...0x10FFFF] : gaps
  }
}
