import RaftCore
import RaftJSON
import RaftProcess

/// How `put` reads the text of a value.
enum ValueType {
  case document
  case string

  /// Chooses the type of a text for which no option has named one. It is that of the values that the text replaces.
  ///
  /// - Parameter replaced: Reads the kinds of those values.
  init(of text: Bytes, isFile: Bool, replacing replaced: () throws -> [JSONDocument.Kind]) throws {
    let kind = isFile ? nil : (try? Self.parse(text))?.kind
    // Quotes make a string, whatever it replaces.
    guard kind != .string else {
      self = .document
      return
    }
    let kinds = try replaced().filter { $0 != .null }
    if kinds.isEmpty {
      self = !isFile && (kind != nil || Self.looksLikeDocument(text)) ? .document : .string
    } else if !kinds.contains(.string) {
      self = .document
    } else if kinds.allSatisfy({ $0 == .string }), kind != .object, kind != .array {
      self = .string
    } else {
      throw UsageError("the value would replace a string, and may be JSON; add --document or --string")
    }
  }

  /// Whether a text could be meant as a document, or as a part of one.
  static func mayBeJSON(_ text: Bytes) -> Bool {
    (try? json(ofDocument: text)) != nil || looksLikeDocument(text)
  }

  private static func looksLikeDocument(_ text: Bytes) -> Bool {
    let signs = text.filter { $0 > 0x20 }
    return signs.first == UInt8(ascii: "{")
      || signs.first == UInt8(ascii: "[") && signs.last == UInt8(ascii: "]")
  }

  /// Returns the JSON text of a document, with the digits of its numbers and the order of its members.
  static func json(ofDocument text: Bytes) throws(UsageError) -> Bytes {
    // Some editors begin a file with a byte order mark.
    let text = text.starts(with: [0xEF, 0xBB, 0xBF]) ? Bytes(text.dropFirst(3)) : text
    do throws(JSONError) { return try parse(text).text } catch {
      let before = text.prefix(max(error.offset, 0))
      let line = before.count { $0 == 0x0A } + 1
      let column = before.reversed().prefix { $0 != 0x0A }.count { $0 & 0xC0 != 0x80 } + 1
      throw UsageError(
        "the value isn't valid JSON at line \(line), column \(column): \(error.reason). To store a string, add --string"
      )
    }
  }

  private static func parse(_ text: Bytes) throws(JSONError) -> JSONDocument {
    var parser = JSONParser(limits: JSONLimits(bytesMax: 1 << 30, nestingMax: 1_024, membersMax: .max))
    let end = try parser.parse(text)
    try parser.finish()
    if let offset = text[end...].firstIndex(where: { $0 > 0x20 }) {
      throw JSONError(.malformed, "more follows the value", offset: offset)
    }
    return parser.takeDocument()
  }
}
