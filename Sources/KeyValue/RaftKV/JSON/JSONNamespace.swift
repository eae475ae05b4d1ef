import RaftCore
import RaftServer
import RaftText

// An administrator's request about all that one namespace owns.

extension JSONRequestFieldReader {
  func namespaceOperation() throws(RequestRefusal) -> NamespaceOperation {
    // With a default, a misspelled field would remove database 0.
    guard document["namespace"] != nil else { throw refusal(.badNamespace, "the request has no 'namespace'") }
    let namespace = try namespace()
    switch document["action"]?.string {
    case "show": return NamespaceOperation(.show, of: namespace)
    case "remove": return NamespaceOperation(.remove, of: namespace)
    case "reopen": return NamespaceOperation(.reopen, of: namespace)
    case "load":
      guard let code = document["code"].flatMap(Self.bytes(of:)) else {
        throw refusal(.badNamespace, "'code' must be a string with the text of a library")
      }
      return NamespaceOperation(.load, of: namespace, argument: code)
    case "unload":
      guard let library = document["library"]?.bytes else {
        throw refusal(.badNamespace, "'library' must be a string with the name of a library")
      }
      return NamespaceOperation(.unload, of: namespace, argument: library)
    default: throw refusal(.badNamespace, "the 'action' must be show, remove, reopen, load or unload")
    }
  }

  /// Reads a string, or the object in which replies have a text that isn't UTF-8.
  private static func bytes(of field: JSONSlice) -> Bytes? {
    field.bytes ?? field["base64"]?.bytes.flatMap { Bytes(base64: $0) }
  }
}

extension JSONWriter {
  /// Writes the reply to a ``NamespaceOperation``, given the parts of its list.
  mutating func write(namespace parts: [Reply]) {
    func text(_ reply: Reply) -> JSONValue {
      if case .bulk(let bytes) = reply { JSONValue(name: bytes) } else { .null }
    }
    func items(_ reply: Reply) -> [Reply] { if case .array(let items) = reply { items } else { [] } }
    guard parts.count == 3, case .integer(let keys) = parts[0] else { return writeDone(.namespace) }
    let libraries = items(parts[2]).map(items).filter { $0.count == 3 }.map { fields in
      JSONValue(inOrder: [
        "name": text(fields[0]), "functions": items(fields[1]).map(text), "code": text(fields[2]),
      ])
    }
    let data = JSONValue(inOrder: [
      "keys": Int(keys), "users": items(parts[1]).map(text), "libraries": libraries,
    ])
    object(type: "namespace") { $0.field("data", data) }
  }
}
