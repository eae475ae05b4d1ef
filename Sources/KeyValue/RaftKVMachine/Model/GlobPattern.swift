import RaftCore

/// A pattern for keys. `*` matches any bytes, `?` matches one byte, `[ab-z]` matches one byte of a set, and
/// `[^ab-z]` matches one byte outside of it. `\` removes the special meaning of the next byte.
package struct GlobPattern: Hashable, Sendable {
  private enum Token: Hashable {
    case anything
    case one(ByteSet)
  }

  private struct ByteSet: Hashable {
    private var words = InlineArrayOfFour<UInt64>(repeating: 0)

    static var all: ByteSet {
      var set = ByteSet()
      set.words = InlineArrayOfFour(repeating: UInt64.max)
      return set
    }

    func contains(_ byte: UInt8) -> Bool { words[Int(byte >> 6)] >> UInt64(byte & 63) & 1 == 1 }

    mutating func insert(_ range: ClosedRange<UInt8>) {
      for byte in range { words[Int(byte >> 6)] |= 1 << UInt64(byte & 63) }
    }

    mutating func invert() {
      for position in 0..<4 { words[position] = ~words[position] }
    }
  }

  /// The cost of comparing one byte, in units of work.
  private static let stepUnits = 8

  /// Returns the cost of parsing the patterns in a command's arguments, in units of work. Each byte of a
  /// pattern takes additional memory.
  static func work(toRead arguments: Words) -> Int {
    256 * (arguments.bytes.count - 4 * arguments.count)
  }

  private var tokens: [Token] = []
  /// Whether the pattern matches an empty text. A single `*` does, but several don't.
  private let matchesEmpty: Bool
  /// The prefix that all matching texts have.
  package private(set) var prefix: Bytes = []

  package init(_ text: Bytes) {
    matchesEmpty = text.isEmpty || text == [UInt8(ascii: "*")]
    var rest = text[...]
    var isLiteral = true
    while let byte = rest.popFirst() {
      switch byte {
      case UInt8(ascii: "*"):
        isLiteral = false
        if tokens.last != .anything { tokens.append(.anything) }
      case UInt8(ascii: "?"):
        isLiteral = false
        tokens.append(.one(.all))
      case UInt8(ascii: "["):
        isLiteral = false
        tokens.append(.one(Self.set(&rest)))
      default:
        let literal = byte == UInt8(ascii: "\\") ? rest.popFirst() ?? byte : byte
        if isLiteral { prefix.append(literal) }
        var set = ByteSet()
        set.insert(literal...literal)
        tokens.append(.one(set))
      }
    }
  }

  /// Reads a set up to its closing bracket, or to the end if there is none.
  private static func set(_ rest: inout ArraySlice<UInt8>) -> ByteSet {
    var set = ByteSet()
    let isNegated = rest.first == UInt8(ascii: "^")
    if isNegated { rest.removeFirst() }
    while let byte = rest.popFirst(), byte != UInt8(ascii: "]") {
      if byte == UInt8(ascii: "\\"), let literal = rest.popFirst() {
        set.insert(literal...literal)
      } else if rest.count >= 2, rest.first == UInt8(ascii: "-"), let end = rest.dropFirst().first {
        rest.removeFirst(2)
        set.insert(min(byte, end)...max(byte, end))
      } else {
        set.insert(byte...byte)
      }
    }
    if isNegated { set.invert() }
    return set
  }

  /// Whether the pattern matches the whole `text`, which must not come from a client.
  package func matches(_ text: Bytes) -> Bool {
    var meter = WorkMeter()
    return (try? matches(text, charging: &meter)) ?? false
  }

  /// Whether the pattern matches the whole `text`.
  ///
  /// Only the last `*` needs to be retried with more bytes, because it can also match whatever an earlier one
  /// could. Even so, matching a pattern such as `*aaaa…b` against a text of `a`s takes as many steps as the
  /// product of their lengths, so each step is charged.
  package func matches(_ text: Bytes, charging meter: inout WorkMeter) throws(CommandError) -> Bool {
    try text.lend { text in
      Result { () throws(CommandError) in try matches(borrowed: text, charging: &meter) }
    }.get()
  }

  func matches(borrowed text: BorrowedBytes, charging meter: inout WorkMeter) throws(CommandError) -> Bool {
    guard text.count > 0 else { return matchesEmpty }
    try meter.charge(Self.stepUnits * text.count)
    var token = 0
    var index = 0
    var retry: (token: Int, index: Int)?
    while index < text.count {
      if token < tokens.count {
        switch tokens[token] {
        case .anything:
          if token == tokens.count - 1 { return true }
          retry = (token, index)
          token += 1
          continue
        case .one(let set):
          if set.contains(text[index]) {
            token += 1
            index += 1
            continue
          }
        }
      }
      guard let last = retry else { return false }
      try meter.charge(Self.stepUnits * (index - last.index))
      retry = (last.token, last.index + 1)
      token = last.token + 1
      index = last.index + 1
    }
    return tokens[token...].allSatisfy { $0 == .anything }
  }
}
