import RaftCore
import RaftKVClient
import RaftServer

/// A request to a node, as JSON text. It contains values as they were written, because parsing numbers would
/// lose digits.
package struct NodeRequest: Sendable {
  private var writer = JSONWriter()
  /// Whether the request carries the login from the environment.
  var logsIn = true

  package init(_ type: String, _ fields: [(name: StaticString, text: String?)] = []) {
    writer.object(type: type) {
      for case (let name, let text?) in fields { $0.field(name, text) }
    }
  }

  /// Adds a field whose value is JSON text.
  package mutating func add(_ name: StaticString, json: Bytes) {
    writer.extendObject { $0.field(name, json: json) }
  }

  package mutating func add(_ name: StaticString, _ value: some JSONConvertible) {
    add(name, json: value.json.text)
  }

  /// The whole line, with the login from the environment.
  var line: Bytes {
    var request = self
    if logsIn, let (user, password) = PasswordInput.login { request.add("auth", [user, password]) }
    return request.writer.bytes + "\n".utf8
  }

  /// The namespace of a request for data.
  var namespace: String? { NodeReply(writer.bytes)?["namespace"]?.string }

  /// Whether the request changes nothing that a client sees, so that another node may get it although it may have run. Even a
  /// change that looks idempotent isn't: its second copy would undo what someone else has done after the first.
  var isRepeatable: Bool {
    guard let fields = NodeReply(writer.bytes) else { return false }
    let action = fields["action"]?.string
    return switch fields["type"]?.string {
    case "status", "get", "scan", "namespaces", "session", "verify": true
    case "get_path", "history", "get_at", "diff", "export": true
    case "config": fields["value"] == nil
    case "backup": action == nil || action == "test"
    case "user": action == "list" || action == "whoami"
    case "namespace": action == "show"
    default: false
    }
  }

  static let status = NodeRequest("status")
}

/// The error with which a node answers a request.
package struct NodeErrorReply: Sendable, Hashable {
  var code: String
  var message: String
  var outcome: String
  var leader: String?
}

/// An answer. It is a JSON object, whose text is kept as received.
package struct NodeReply {
  private let document: JSONDocument

  /// The whole answer as canonical text.
  var text: String { String(decoding: document.text, as: UTF8.self) }

  /// Parses an answer; nil if it isn't a complete JSON object.
  init?(_ bytes: Bytes) {
    guard let document = Self.document(bytes), !document.members.isEmpty else { return nil }
    self.document = document
  }

  package subscript(name: StaticString) -> JSONSlice? { document[name] }

  /// The answer as a tree; null if one of its strings isn't valid Unicode.
  var fields: JSONValue { JSONValue(document) ?? .null }

  /// The error in the answer; nil if the request succeeded.
  var failure: NodeErrorReply? {
    guard let error = self["error"] else { return nil }
    return NodeErrorReply(
      code: error["code"]?.string ?? "error", message: error["message"]?.string ?? "no reason given",
      outcome: error["outcome"]?.string ?? "unknown", leader: error["leader"]?.string)
  }

  static func document(_ bytes: Bytes) -> JSONDocument? {
    let limits = JSONLimits(bytesMax: 1 << 30, nestingMax: 1_024, membersMax: 1 << 16)
    return JSONDocument(bytes, limits: limits, followedBy: { $0 <= 0x20 })
  }
}
