import RaftCore
import RaftJSON

/// The fields of a JSON request. Its extensions read the requests of operators.
package protocol RequestFields {
  var document: JSONDocument { get }
  /// The request's type as JSON text, for errors.
  var type: Bytes { get }
}

private let consistencyField = Bytes(#""consistency""#.utf8)

extension RequestFields {
  package func refusal(_ code: RequestRefusal.Code, _ message: String) -> RequestRefusal {
    RequestRefusal(code, message, type: type)
  }

  func value(named name: String) -> Range<Int>? { document.value(of: Bytes("\"\(name)\"".utf8)) }

  /// Returns the JSON text of a value, for a comparison with short words.
  func word(at range: Range<Int>) -> String {
    String(decoding: document.text[range].prefix(64), as: UTF8.self)
  }

  /// Reads a short text field.
  package func text(of name: String, isRequired: Bool) throws(RequestRefusal) -> String? {
    guard let range = value(named: name) else {
      guard isRequired else { return nil }
      throw refusal(.badAction, "the request has no \"\(name)\"")
    }
    guard document.kind(of: range) == .string, let text = document.decodedString(at: range), text.count <= 256
    else {
      throw refusal(
        .badAction, "\"\(name)\" is a string of at most 256 bytes")
    }
    return String(decoding: text, as: UTF8.self)
  }

  /// Returns whether the request accepts this node's state, however old it is.
  package func isStale() throws(RequestRefusal) -> Bool {
    guard let range = document.value(of: consistencyField) else { return false }
    switch word(at: range) {
    case #""linearizable""#, #""lease""#: return false
    case #""stale""#: return true
    default: throw refusal(.badConsistency, "a 'consistency' is linearizable, lease or stale")
    }
  }
}
