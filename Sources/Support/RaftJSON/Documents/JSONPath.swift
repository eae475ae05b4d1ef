import RaftCore

/// A path in the dialect of Redis 8.8: JSONPath if it starts with `$`, and otherwise a legacy path such as `a.b[0]`.
package struct JSONPath: Sendable {
  /// The size of the longest path.
  package static var bytesMax: Int { 64 << 10 }
  /// The most levels of filters and parentheses, and of groups in a regular expression.
  package static var nestingMax: Int { 32 }

  enum Step: Sendable {
    /// The members with these names, which are canonical JSON strings.
    case names([Bytes])
    case indices([Int])
    case slice(start: Int, end: Int, step: Int)
    case all
    /// The value itself, and all values inside it.
    case descendants
    case filter(Filter)
  }

  indirect enum Filter: Sendable {
    case any([Filter])
    case every([Filter])
    case exists(Operand)
    case compares(Operand, Comparison, Operand)
    case matches(Operand, RegularExpression)
  }

  enum Operand: Sendable {
    case values([JSONSlice])
    /// A path from `@`, or from `$`.
    case current([Step])
    case root([Step])
  }

  /// An operator comes before those that are a prefix of it.
  enum Comparison: String, CaseIterable, Sendable {
    case atLeast = ">="
    case greater = ">"
    case atMost = "<="
    case less = "<"
    case equal = "=="
    case unequal = "!="
    case matching = "=~"
  }

  /// Whether commands reply with one value for it, instead of a list.
  package let isLegacy: Bool
  let steps: [Step]

  /// The path of a command that names none.
  package static var legacyRoot: JSONPath { JSONPath(isLegacy: true, steps: []) }

  private init(isLegacy: Bool, steps: [Step]) { (self.isLegacy, self.steps) = (isLegacy, steps) }

  package init(_ text: Bytes, _ work: inout JSONWork) throws {
    guard text.count <= Self.bytesMax else {
      throw JSONFailure.invalid("the path has \(text.count) bytes; the limit is \(Self.bytesMax)")
    }
    try work.charge(JSONWork.stepUnits * (1 + text.count))
    // Two bytes such as `.a` become a step with two arrays, and a command may have many paths.
    try work.hold(64 * text.count)
    let (dollar, dot) = (UInt8(ascii: "$"), UInt8(ascii: "."))
    isLegacy = text.first != dollar || text.count > 1 && text[1] != dot && text[1] != UInt8(ascii: "[")
    var parser = JSONPathParser(text, from: isLegacy ? 0 : 1, work: work)
    defer { work = parser.work }
    steps = text.count == 1 && text[0] == dot ? [] : try parser.wholePath(isLegacy: isLegacy)
  }

  /// Whether it selects the whole document.
  package var isRoot: Bool { steps.isEmpty }

  /// Whether it has only single names and indices.
  package var isSingular: Bool {
    steps.allSatisfy {
      switch $0 {
      case .names(let names): names.count == 1
      case .indices(let indices): indices.count == 1
      default: false
      }
    }
  }

  package var endsWithIndex: Bool { if case .indices? = steps.last { true } else { false } }
}
