import RaftCore
import RaftServer

/// An object that a node has sent: an answer, an event, or a part of one. Its members stay JSON text until
/// they are read, so values reach their decoder exactly as they are stored.
struct StoreAnswer: Sendable {
  /// The limits for what a node sends. They admit the largest value that a node can be set up to accept.
  static let limits = JSONLimits(bytesMax: 3 << 29, nestingMax: 10_010, membersMax: 256)

  let document: JSONDocument
  /// The reply to a Redis command. The object then has no members.
  private(set) var reply: Reply?

  init(reply: Reply) {
    document = JSONDocument(text: [], members: [])
    self.reply = reply
  }

  init(_ document: JSONDocument) { self.document = document }

  /// Parses an object, or returns nil if the text is something else.
  init?(text: Bytes) {
    var parser = JSONParser(limits: Self.limits)
    guard text.first == UInt8(ascii: "{"), (try? parser.parse(text)) != nil, parser.isComplete else {
      return nil
    }
    document = parser.takeDocument()
  }

  private func range(_ name: String) -> Range<Int>? {
    document.members.last { document.text[$0.name].dropFirst().dropLast().elementsEqual(name.utf8) }?.value
  }

  /// Returns the JSON text of a member, or nil if it is missing or null.
  func text(_ name: String) -> Bytes? {
    guard let range = range(name), document.text[range.lowerBound] != UInt8(ascii: "n") else { return nil }
    return Bytes(document.text[range])
  }

  func isTrue(_ name: String) -> Bool { text(name)?.elementsEqual("true".utf8) ?? false }

  func string(_ name: String) -> String? { range(name).flatMap(string(at:)) }

  private func string(at range: Range<Int>) -> String? {
    guard document.text[range.lowerBound] == UInt8(ascii: "\"") else { return nil }
    return document.decodedString(at: range).map { String(decoding: $0, as: UTF8.self) }
  }

  func integer<Number: FixedWidthInteger>(_ name: String) -> Number? {
    text(name).flatMap { Number(String(decoding: $0, as: UTF8.self)) }
  }

  /// Reads a number of seconds, which the protocol gives to the millisecond.
  func duration(_ name: String) -> Duration? {
    text(name).flatMap { Double(String(decoding: $0, as: UTF8.self)) }
      .flatMap { Int64(exactly: ($0 * 1_000).rounded()) }.map { .milliseconds($0) }
  }

  func object(_ name: String) -> StoreAnswer? { text(name).flatMap { StoreAnswer(text: $0) } }

  /// Returns the objects in an array.
  func objects(_ name: String) -> [StoreAnswer] {
    elements(name).compactMap { StoreAnswer(text: Bytes(document.text[$0])) }
  }

  /// Returns the strings in an array.
  func strings(_ name: String) -> [String] { elements(name).compactMap(string(at:)) }

  private func elements(_ name: String) -> [Range<Int>] {
    guard let range = range(name), document.text[range.lowerBound] == UInt8(ascii: "[") else { return [] }
    return document.elements(at: range)
  }
}
