import RaftCore

/// A regular expression in a filter. It follows all alternatives at once, so the time is at most the product of the
/// lengths of the text and the program. Classes and case know only ASCII, because Unicode's tables differ between versions.
struct RegularExpression: Sendable {
  /// The length of the longest program.
  static var instructionsMax: Int { 10_000 }

  typealias Characters = [ClosedRange<UInt32>]

  /// The characters that one instruction takes.
  ///
  /// A step is charged only after all instructions have seen a character, and not at all if it finds the match. So the time for
  /// a class must not grow with its length.
  struct CharacterClass: Sendable {
    /// In ascending order, and without overlaps.
    let ranges: Characters
    /// The number of its ranges as they were written, on which the charge depends.
    let writtenCount: Int

    func contains(_ scalar: UInt32) -> Bool {
      var (low, high) = (0, ranges.count)
      while low < high {
        let middle = (low + high) / 2
        if ranges[middle].upperBound < scalar { low = middle + 1 } else { high = middle }
      }
      return low < ranges.count && ranges[low].lowerBound <= scalar
    }
  }

  /// Jumps are relative, so that a repetition can copy its instructions.
  enum Instruction: Sendable {
    case take(CharacterClass)
    /// Goes on both with the next instruction and at a distance.
    case fork(Int)
    case jump(Int)
    case check(Anchor)
  }

  enum Anchor: Sendable { case start, end, lineStart, lineEnd, boundary, noBoundary }

  static let wordCharacters: Characters = [0x30...0x39, 0x41...0x5A, 0x5F...0x5F, 0x61...0x7A]

  private let program: [Instruction]

  init(_ pattern: Bytes, _ work: inout JSONWork) throws {
    try work.charge(4 * JSONWork.stepUnits * (1 + pattern.count))
    var parser = RegularExpressionParser(pattern, work: work)
    defer { work = parser.work }
    program = try parser.program()
  }

  /// Whether any part of a text in UTF-8 matches.
  func isFound(in text: Bytes, _ work: inout JSONWork) throws -> Bool {
    try work.charge(4 * JSONWork.stepUnits + 8 * program.count)
    // For each instruction, the number of the last character at which it was reached.
    var visits = [Int](repeating: -1, count: program.count)
    var (waiting, advanced) = ([Int](), [Int]())
    var scalars = String(decoding: text, as: UTF8.self).unicodeScalars.makeIterator()
    var (previous, number) = (UInt32?.none, 0)
    while true {
      let next = scalars.next()?.value
      var steps = 2
      waiting.append(0)
      while let place = waiting.popLast() {
        guard place < program.count else { return true }
        steps += 1
        guard exchange(&visits[place], with: number) != number else { continue }
        switch program[place] {
        case .take(let characters):
          steps += characters.writtenCount / 8
          if let next, characters.contains(next) { advanced.append(place + 1) }
        case .fork(let distance):
          waiting.append(place + 1)
          waiting.append(place + distance)
        case .jump(let distance): waiting.append(place + distance)
        case .check(let anchor): if Self.holds(anchor, between: previous, next) { waiting.append(place + 1) }
        }
      }
      try work.charge(32 * steps)
      guard next != nil else { return false }
      swap(&waiting, &advanced)
      (previous, number) = (next, number + 1)
    }
  }

  private static func holds(_ anchor: Anchor, between previous: UInt32?, _ next: UInt32?) -> Bool {
    func isWord(_ scalar: UInt32?) -> Bool { wordCharacters.contains { $0.contains(scalar ?? 0) } }
    return switch anchor {
    case .start: previous == nil
    case .end: next == nil
    case .lineStart: previous ?? 0x0A == 0x0A
    case .lineEnd: next ?? 0x0A == 0x0A
    case .boundary: isWord(previous) != isWord(next)
    case .noBoundary: isWord(previous) == isWord(next)
    }
  }
}
