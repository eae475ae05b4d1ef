import Testing

@Suite("Functions stay small enough to be read at once")
struct SizeTests {
  static let functionLinesMax = 60

  @Test("no function is longer than 60 lines")
  func functions() {
    for file in SourceTree.all {
      for function in Self.functions(in: file) where function.lines > Self.functionLinesMax {
        Issue.record("\(file.path):\(function.line) '\(function.name)' has \(function.lines) lines")
      }
    }
  }

  @Test("the scanner finds functions, and is not misled by literals and comments")
  func scanner() {
    let text = """
      struct A {
        // func no() {
        func one(_ text: String = "{ \\("func {")") -> Int {
          if text == "}" { return 1 }  // }
          return 2
        }
        init() {}
        var computed: Int { 3 }
      }
      protocol P { func two() }
      """
    let file = SourceTree.File(path: "x", text: text)
    let found = Self.functions(in: file)
    #expect(found.map(\.name) == ["func one", "init"])
    #expect(found.map(\.line) == [3, 7])
    #expect(found.map(\.lines) == [4, 1])
  }

  struct Function {
    let name: String
    /// The number of its first line, starting at 1.
    let line: Int
    let lines: Int
  }

  /// Functions and initializers that have a body.
  static func functions(in file: SourceTree.File) -> [Function] {
    let lines = file.codeLines
    let declaration = /(^|\s)(func\s+[^\s(<]+|init[?]?(?=[(<]))/
    var found: [Function] = []
    for (index, line) in lines.enumerated() where line.has("func ") || line.has("init") {
      guard let match = line.firstMatch(of: declaration),
        !line.has("self.init("),
        !line.has("super.init(")
      else { continue }
      guard let length = bodyLines(lines[index...], from: match.range.upperBound) else { continue }
      found.append(Function(name: String(match.output.2), line: index + 1, lines: length))
    }
    return found
  }

  /// The number of lines of a declaration up to the closing brace of its body, or nil if it has none.
  private static func bodyLines(_ lines: ArraySlice<Substring>, from start: Substring.Index) -> Int? {
    var braces = 0
    var parentheses = 0
    for (count, line) in lines.enumerated() {
      let rest = count == 0 ? line[start...] : line[...]
      // A protocol requirement has no body. The next declaration or the end of the protocol follows it.
      if count > 0, braces == 0, parentheses == 0,
        rest.firstMatch(of: /^\s*(func|init|var|associatedtype|\}|$)/) != nil
      {
        return nil
      }
      for character in rest.unicodeScalars {
        switch character {
        case "(": parentheses += 1
        case ")": parentheses -= 1
        case "{" where parentheses == 0 || braces > 0: braces += 1
        case "}" where parentheses == 0 || braces > 0:
          braces -= 1
          if braces == 0 { return count + 1 }
          if braces < 0 { return nil }
        default: break
        }
      }
    }
    return nil
  }
}
