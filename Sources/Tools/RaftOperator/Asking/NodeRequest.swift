import RaftCore
import RaftKV
import RaftServer

/// A request to a node, as JSON text. It contains values as they were written, because parsing numbers would
/// lose digits.
struct NodeRequest {
  private var writer = JSONWriter()
  /// Whether the request carries the login from the environment.
  var logsIn = true

  init(_ type: String, _ fields: [(name: String, text: String?)] = []) {
    writer.write(raw: #"{"type":"#)
    writer.write(type)
    for field in fields {
      guard let text = field.text else { continue }
      name(field.name)
      writer.write(text)
    }
  }

  /// Adds a field whose value is JSON text.
  mutating func add(_ field: String, json: Bytes) {
    name(field)
    writer.write(raw: json)
  }

  mutating func add(_ field: String, _ number: UInt64) {
    name(field)
    writer.write(number)
  }

  mutating func add(_ field: String, texts: [String]) {
    name(field)
    for (position, text) in texts.enumerated() {
      writer.write(raw: position == 0 ? "[" : ",")
      writer.write(text)
    }
    writer.write(raw: "]")
  }

  private mutating func name(_ field: String) {
    writer.write(raw: ",")
    writer.write(field)
    writer.write(raw: ":")
  }

  /// The whole line, with the login from the environment.
  var line: Bytes {
    var request = self
    if logsIn, let (user, password) = Password.login { request.add("auth", texts: [user, password]) }
    return request.writer.bytes + Bytes("}\n".utf8)
  }

  static let status = NodeRequest("status")
}

/// The error with which a node answers a request.
struct NodeFailure: Sendable, Hashable {
  var code: String
  var message: String
  var outcome: String
  var leader: String?
}

/// An answer. It is a JSON object, whose text is kept as received.
struct NodeReply {
  private let document: JSONDocument

  /// The whole answer as canonical text.
  var text: String { String(decoding: document.text, as: UTF8.self) }

  /// Parses an answer; nil if it isn't a complete JSON object.
  init?(_ bytes: Bytes) {
    guard let document = Self.document(bytes), !document.members.isEmpty else { return nil }
    self.document = document
  }

  /// Returns the text of the field at a path.
  func text(of path: String...) -> Bytes? { text(at: path) }

  /// Returns the text of the field at a path.
  func text(at path: [String]) -> Bytes? {
    var object = document
    for (depth, name) in path.enumerated() {
      guard let text = Self.value(of: name, in: object) else { return nil }
      if depth == path.count - 1 { return text }
      guard let next = Self.document(text) else { return nil }
      object = next
    }
    return nil
  }

  /// The answer as a tree; null if one of its strings isn't valid Unicode.
  var fields: JSONValue { JSONValue(document) ?? .null }

  /// The error in the answer; nil if the request succeeded.
  var failure: NodeFailure? {
    guard let text = text(of: "error"), let error = Self.document(text) else { return nil }
    func word(_ name: String) -> String? { Self.value(of: name, in: error).flatMap(Self.string) }
    return NodeFailure(
      code: word("code") ?? "error", message: word("message") ?? "no reason given",
      outcome: word("outcome") ?? "unknown", leader: word("leader"))
  }

  static func document(_ bytes: Bytes) -> JSONDocument? {
    var parser = JSONParser(limits: JSONLimits(bytesMax: 1 << 30, nestingMax: 1_024, membersMax: 1 << 16))
    do throws(JSONError) {
      let end = try parser.parse(bytes)
      guard bytes[end...].allSatisfy({ $0 <= 0x20 }) else { return nil }
      try parser.finish()
    } catch {
      return nil
    }
    return parser.takeDocument()
  }

  private static func value(of name: String, in object: JSONDocument) -> Bytes? {
    let quoted = Bytes("\"\(name)\"".utf8)
    return object.members.last { object.text[$0.name].elementsEqual(quoted) }.map {
      Bytes(object.text[$0.value])
    }
  }

  /// Returns the value of a JSON string; nil if the text isn't one.
  static func string(_ text: Bytes) -> String? {
    document(text).flatMap(JSONValue.init)?.string
  }

  /// Returns the elements of an array in canonical text; nil if the text isn't an array.
  static func elements(of array: Bytes) -> [Bytes]? {
    guard array.first == UInt8(ascii: "["), array.last == UInt8(ascii: "]"), array.count >= 2 else {
      return nil
    }
    var elements: [Bytes] = []
    var depth = 0
    var isInString = false
    var start = 1
    var index = 1
    while index < array.count - 1 {
      let byte = array[index]
      if isInString {
        if byte == UInt8(ascii: "\\") { index += 1 }
        if byte == UInt8(ascii: "\"") { isInString = false }
      } else if byte == UInt8(ascii: "\"") {
        isInString = true
      } else if byte == UInt8(ascii: "[") || byte == UInt8(ascii: "{") {
        depth += 1
      } else if byte == UInt8(ascii: "]") || byte == UInt8(ascii: "}") {
        depth -= 1
      } else if byte == UInt8(ascii: ","), depth == 0 {
        elements.append(Bytes(array[start..<index]))
        start = index + 1
      }
      index += 1
    }
    if start < array.count - 1 { elements.append(Bytes(array[start..<(array.count - 1)])) }
    return elements
  }
}
