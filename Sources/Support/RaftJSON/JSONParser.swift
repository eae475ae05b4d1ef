import RaftCore
import RaftText

/// Parses one JSON text (strict RFC 8259) in parts of any size, and finds the byte where it ends.
///
/// The parser looks at every byte a fixed number of times, however the text is split. An object that arrives
/// byte by byte costs as much as one that arrives whole. The parser uses no recursion and builds no tree. It
/// checks the text while it copies it into its canonical form, and nesting costs one byte per level.
///
/// In the canonical form, a string has escapes only where JSON requires them: `\"`, `\\`, `\b`, `\t`, `\n`,
/// `\f`, `\r`, and `\u00xx` for the other characters below U+0020. So a key is the same key whether a client
/// sends it raw or escaped. Half of a surrogate pair (`"\ud800"`) is legal JSON, and some clients can send
/// it. It has no UTF-8 form, and stays an escape with lowercase digits.
///
/// After an error, the parser is no longer usable, because the start of the next text is unknown.
package struct JSONParser: Sendable {
  enum State: UInt8, Sendable {
    /// Expects a value.
    case value
    /// Expects a value, or the end of the array that was just opened.
    case firstValue
    /// Expects the name of a member.
    case name
    /// Expects a name, or the end of the object that was just opened.
    case firstName
    case colon
    /// Expects a comma, or the end of the innermost array or object.
    case separator
    case string
    /// Inside a multi-byte character.
    case character
    /// After a backslash.
    case escape
    /// Inside the four digits of `\uXXXX`.
    case hexDigits
    case literal
    case numberSign
    case numberZero
    case numberInteger
    case numberPoint
    case numberFraction
    case numberExponent
    case numberExponentSign
    case numberExponentDigits
    case complete
  }

  /// The limits for the text.
  package let limits: JSONLimits
  /// The number of bytes parsed so far, which is also the offset of the next one in the text.
  package private(set) var bytesTaken = 0
  /// The number of steps, each of which looks at a byte, and in a string at the plain bytes before it. It's at most
  /// twice ``bytesTaken``, plus one.
  private(set) var stepCount = 0

  var state = State.value
  package var text: Bytes = []
  /// The number of the latest bytes that belong to the text as they are, and aren't copied yet. A text without white space
  /// and escapes is thus copied in one step.
  var keptCount = 0
  /// The length of the canonical text so far.
  private var length: Int { text.count &+ keptCount }
  /// The expected closing brackets, outermost first.
  private var closings: Bytes = []
  private var members: [JSONDocument.Member] = []
  /// Whether to list them for ``takeDocument()``. The list can take ten times the memory of the text.
  private var listsMembers = true
  /// The parts of the previous document, if it was small. Unless it is still in use, their memory serves the next one.
  private var formerText: Bytes = []
  private var formerMembers: [JSONDocument.Member] = []
  var isInName = false
  private var tokenStart = 0
  private var memberName = 0..<0
  private var memberValueStart = 0
  private var literal: StaticString = ""
  private var literalTaken = 0
  // The state of string parsing between bytes. See JSONParser+Strings.swift.
  var characterBytesLeft = 0
  var characterRange: ClosedRange<UInt8> = 0x80...0xBF
  var escapedUnit: UInt16 = 0
  var escapedDigits = 0
  var pendingHighSurrogate: UInt16?

  /// The initial capacities. Most texts fit in them, and are copied without another allocation.
  private static let textBytesExpected = 256
  private static let membersExpected = 6

  /// Creates a parser at the start of a text.
  package init(limits: JSONLimits = JSONLimits()) { self.limits = limits }

  /// Creates a parser that only checks a text of any length, and copies it into ``text``.
  init(nestingMax: Int) {
    limits = JSONLimits(bytesMax: .max, nestingMax: nestingMax, membersMax: .max)
    listsMembers = false
  }

  /// Whether the text has ended. A top-level number ends only with the byte after it, or with ``finish()``.
  package var isComplete: Bool { state == .complete }

  /// Parses `bytes` from `start` on, until the end of the bytes or of the text.
  ///
  /// - Returns: The position of the first byte that was not parsed.
  /// - Throws: ``JSONError``.
  package mutating func parse(_ bytes: Bytes, from start: Int = 0) throws(JSONError) -> Int {
    let room = limits.bytesMax - bytesTaken
    let end = bytes.count - start > room ? start + room : bytes.count
    if !formerText.isEmpty { reuseMemory() }
    if text.isEmpty { text.reserveCapacity(min(end - start, Self.textBytesExpected)) }
    var index = start
    while index < end, state != .complete {
      stepCount &+= 1
      if state == .string {
        let runEnd = bytes.endOfPlainRun(in: index..<end, isASCII: true)
        if runEnd > index {
          flushPendingSurrogate()
          keptCount &+= runEnd &- index
          bytesTaken &+= runEnd &- index
          index = runEnd
          if index == end { break }
        }
      }
      let keptBefore = keptCount
      guard try take(bytes[index]) else { continue }
      if keptCount == keptBefore { copyKept(from: bytes, before: index) }
      index &+= 1
      bytesTaken &+= 1
    }
    copyKept(from: bytes, before: index)
    guard state == .complete || end == bytes.count else {
      throw JSONError(.tooLarge, "the text is longer than \(limits.bytesMax) bytes", offset: bytesTaken)
    }
    return index
  }

  private mutating func reuseMemory() {
    (text, members) = (exchange(&formerText, with: []), exchange(&formerMembers, with: []))
    text.removeAll(keepingCapacity: true)
    members.removeAll(keepingCapacity: true)
  }

  private mutating func copyKept(from bytes: Bytes, before end: Int) {
    guard keptCount > 0 else { return }
    text.append((end - keptCount)..<end, of: bytes)
    keptCount = 0
  }

  /// Whether `text` is a single JSON text, of any length.
  package static func accepts(_ text: Bytes) -> Bool {
    var parser = JSONParser(nestingMax: .max)
    do throws(JSONError) {
      guard try parser.parse(text) == text.count else { return false }
      try parser.finish()
      return true
    } catch {
      return false
    }
  }

  /// Ends the input.
  ///
  /// - Throws: ``JSONError`` if the text is incomplete.
  package mutating func finish() throws(JSONError) {
    if closings.isEmpty, numberMayEnd { state = .complete }
    guard state == .complete else { throw malformed("the text ends too early") }
  }

  /// Returns the complete text, and gets ready for the next one.
  package mutating func takeDocument() -> JSONDocument {
    precondition(state == .complete, "only a complete text can be taken")
    let document = JSONDocument(text: text, members: members)
    if text.capacity <= 2 * Self.textBytesExpected, members.capacity < 2 * Self.membersExpected {
      swap(&text, &formerText)
      swap(&members, &formerMembers)
    }
    // Everything else is already reset at the end of a text. `closings` is empty and keeps its storage.
    (text, members) = ([], [])
    (bytesTaken, stepCount) = (0, 0)
    state = .value
    return document
  }

  // MARK: - Between tokens

  /// Parses one byte.
  ///
  /// - Returns: False if the byte ended a number and must be parsed again.
  private mutating func take(_ byte: UInt8) throws(JSONError) -> Bool {
    switch state {
    case .value, .firstValue, .name, .firstName, .colon, .separator:
      if byte != 0x20, byte != 0x0A, byte != 0x0D, byte != 0x09 { try takeStructural(byte) }
    case .string: try takeString(byte)
    case .character: try takeCharacter(byte)
    case .escape: try takeEscape(byte)
    case .hexDigits: try takeHexDigit(byte)
    case .literal: try takeLiteral(byte)
    case .complete: return false
    default: return try takeNumber(byte)
    }
    return true
  }

  @inline(__always)
  private mutating func takeStructural(_ byte: UInt8) throws(JSONError) {
    switch (state, byte) {
    case (.firstValue, UInt8(ascii: "]")), (.firstName, UInt8(ascii: "}")), (.separator, closings.last):
      keptCount &+= 1
      closings.removeLast()
      endValue()
    case (.value, _), (.firstValue, _):
      try beginValue(byte)
    case (.name, UInt8(ascii: "\"")), (.firstName, UInt8(ascii: "\"")):
      isInName = true
      tokenStart = length
      keptCount &+= 1
      state = .string
    case (.colon, UInt8(ascii: ":")):
      keptCount &+= 1
      state = .value
    case (.separator, UInt8(ascii: ",")):
      keptCount &+= 1
      state = closings.last == UInt8(ascii: "}") ? .name : .value
    default:
      throw unexpected(byte)
    }
  }

  private mutating func beginValue(_ byte: UInt8) throws(JSONError) {
    if closings.count == 1 { memberValueStart = length }
    switch byte {
    case UInt8(ascii: "{"): try open(closing: UInt8(ascii: "}"), .firstName)
    case UInt8(ascii: "["): try open(closing: UInt8(ascii: "]"), .firstValue)
    case UInt8(ascii: "\""): state = .string
    case UInt8(ascii: "-"): state = .numberSign
    case UInt8(ascii: "0"): state = .numberZero
    case UInt8(ascii: "1")...UInt8(ascii: "9"): state = .numberInteger
    case UInt8(ascii: "t"): beginLiteral("true")
    case UInt8(ascii: "f"): beginLiteral("false")
    case UInt8(ascii: "n"): beginLiteral("null")
    default: throw unexpected(byte)
    }
    keptCount &+= 1
  }

  private mutating func open(closing: UInt8, _ next: State) throws(JSONError) {
    guard closings.count < limits.nestingMax else {
      throw JSONError(.tooDeep, "nested deeper than \(limits.nestingMax) levels", offset: bytesTaken)
    }
    closings.append(closing)
    state = next
  }

  /// Ends a string, which is a value or the name of a member.
  mutating func endString() throws(JSONError) {
    guard isInName else { return endValue() }
    isInName = false
    state = .colon
    guard closings.count == 1 else { return }
    guard members.count < limits.membersMax else {
      throw JSONError(
        .tooManyMembers, "the object has more than \(limits.membersMax) members", offset: bytesTaken)
    }
    memberName = tokenStart..<length
  }

  private mutating func endValue() {
    state = closings.isEmpty ? .complete : .separator
    guard closings.count == 1, closings[0] == UInt8(ascii: "}"), listsMembers else { return }
    if members.isEmpty { members.reserveCapacity(Self.membersExpected) }
    members.append(JSONDocument.Member(name: memberName, value: memberValueStart..<length))
  }

  // MARK: - Literals and numbers

  private mutating func beginLiteral(_ literal: StaticString) {
    self.literal = literal
    literalTaken = 1
    state = .literal
  }

  private mutating func takeLiteral(_ byte: UInt8) throws(JSONError) {
    let expected = literal.withUTF8Buffer { $0[literalTaken] }
    guard byte == expected else { throw unexpected(byte) }
    keptCount &+= 1
    literalTaken += 1
    if literalTaken == literal.utf8CodeUnitCount { endValue() }
  }

  /// Whether the parser is in a number that could end here.
  private var numberMayEnd: Bool {
    switch state {
    case .numberZero, .numberInteger, .numberFraction, .numberExponentDigits: true
    default: false
    }
  }

  private mutating func takeNumber(_ byte: UInt8) throws(JSONError) -> Bool {
    let next: State? =
      switch (state, byte) {
      case (.numberSign, UInt8(ascii: "0")): .numberZero
      case (.numberSign, UInt8(ascii: "1")...UInt8(ascii: "9")): .numberInteger
      case (.numberInteger, UInt8(ascii: "0")...UInt8(ascii: "9")): .numberInteger
      case (.numberZero, UInt8(ascii: ".")), (.numberInteger, UInt8(ascii: ".")): .numberPoint
      case (.numberPoint, UInt8(ascii: "0")...UInt8(ascii: "9")): .numberFraction
      case (.numberFraction, UInt8(ascii: "0")...UInt8(ascii: "9")): .numberFraction
      case (.numberZero, UInt8(ascii: "e")), (.numberZero, UInt8(ascii: "E")): .numberExponent
      case (.numberInteger, UInt8(ascii: "e")), (.numberInteger, UInt8(ascii: "E")): .numberExponent
      case (.numberFraction, UInt8(ascii: "e")), (.numberFraction, UInt8(ascii: "E")): .numberExponent
      case (.numberExponent, UInt8(ascii: "+")), (.numberExponent, UInt8(ascii: "-")): .numberExponentSign
      case (.numberExponent, UInt8(ascii: "0")...UInt8(ascii: "9")): .numberExponentDigits
      case (.numberExponentSign, UInt8(ascii: "0")...UInt8(ascii: "9")): .numberExponentDigits
      case (.numberExponentDigits, UInt8(ascii: "0")...UInt8(ascii: "9")): .numberExponentDigits
      default: nil
      }
    if let next {
      keptCount &+= 1
      state = next
      return true
    }
    // The next byte is judged on its own. For example, "01" fails at the 1, because a number can't follow a
    // number.
    guard numberMayEnd else { throw unexpected(byte) }
    endValue()
    return false
  }

  // MARK: - Errors

  func malformed(_ reason: String) -> JSONError { JSONError(.malformed, reason, offset: bytesTaken) }

  func unexpected(_ byte: UInt8) -> JSONError {
    let name =
      (0x21...0x7E).contains(byte)
      ? "'\(Character(UnicodeScalar(byte)))'" : "byte 0x\(String(byte, digits: 2, radix: 16))"
    let expected =
      switch state {
      case .value: "a value"
      case .firstValue: "a value or ']'"
      case .name: "a name in quotes"
      case .firstName: "a name in quotes or '}'"
      case .colon: "':'"
      case .separator: closings.last == UInt8(ascii: "}") ? "',' or '}'" : "',' or ']'"
      case .string: "a string without raw control characters"
      case .character: "UTF-8"
      case .escape: "one of \"\\/bfnrtu after a backslash"
      case .hexDigits: "four hexadecimal digits"
      case .literal: "'\(literal)'"
      case .complete: "nothing"
      default: "a digit"
      }
    return malformed("\(name) where \(expected) should be")
  }
}
