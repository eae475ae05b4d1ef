import RaftCore
import RaftJSON

/// The fields of a JSON request. Its extensions read the requests of operators.
package protocol JSONRequestFields {
  var document: JSONDocument { get }
  /// The request's type as JSON text, for errors.
  var type: Bytes { get }
}

extension JSONRequestFields {
  package func refusal(_ code: RequestRefusal.Code, _ message: String) -> RequestRefusal {
    RequestRefusal(code, message, type: type)
  }

  /// Reads a short text field.
  package func text(of name: StaticString, isRequired: Bool) throws(RequestRefusal) -> String? {
    guard let value = document[name] else {
      guard isRequired else { return nil }
      throw refusal(.badAction, "the request has no \"\(name)\"")
    }
    guard let text = value.string, text.utf8.count <= 256 else {
      throw refusal(.badAction, "\"\(name)\" must be a string of at most 256 bytes")
    }
    return text
  }

  /// Returns whether the request accepts this node's state, however old it is.
  package func isStale() throws(RequestRefusal) -> Bool {
    guard let value = document["consistency"] else { return false }
    switch value.string {
    case "linearizable", "lease": return false
    case "stale": return true
    default: throw refusal(.badConsistency, "a 'consistency' must be linearizable, lease or stale")
    }
  }
}
