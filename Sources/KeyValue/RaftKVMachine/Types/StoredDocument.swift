import RaftCore
import RaftJSON

/// A value as a JSON document. It's what JSON clients put and get, so a string is a document whose root is that string.
struct StoredDocument {
  var text: JSONText
  var expiry: UInt64?
  var version: UInt64 = 0

  /// Returns the document of a key, or nil if the key is absent.
  static func find(_ key: some ByteString, in namespace: Bytes, _ store: inout Keyspace) throws(CommandError)
    -> StoredDocument?
  {
    guard let value = try StoredString.find(key, in: namespace, &store) else { return nil }
    if value.kind == .string {
      try store.meter.charge(16 * value.payload.count)
      try store.meter.gather(StoredValue.jsonBytes(ofString: value.payload.count))
    }
    guard let json = value.json else { throw .wrongType("the value is a string that JSON can't hold") }
    let text = try store.meter.withJSONWork { try JSONText(stored: json, &$0) }
    return StoredDocument(text: text, expiry: value.expiry, version: value.version)
  }

  /// Throws if the value is a string. Its text may look like a document, and a merge would replace all of it with the patch.
  func checkHasParts(_ rules: Rules) throws(CommandError) {
    if rules.guardsMerges, text[text.root].kind == .string { throw .stringHasNoParts }
  }

  func save(_ key: some ByteString, in namespace: Bytes, _ store: inout Keyspace) throws(CommandError) {
    try store.meter.checkLength(text.bytes.count)
    let content = StoredValue.content(ofString: text.bytes)
    try store.set(
      content == nil ? .json : .string, content ?? text.bytes[...], expiry: expiry, namespace: namespace,
      key: key)
  }
}

extension CommandError {
  static var stringHasNoParts: Self {
    .wrongType("the value is a string, not a document; to store a document, use JSON.SET key $ value")
  }
}

extension JSONText {
  /// Returns the document with a value, or a merge patch, at each node of a path. If there is none, a last name of the path is
  /// added to its object.
  func writing(_ value: JSONText, at path: JSONPath, merges: Bool, _ work: inout JSONWork) throws -> JSONText?
  {
    let nodes = try select(path, &work)
    guard !nodes.isEmpty else { return try adding(value, at: path, &work) }
    return try merges ? merging(value, into: nodes, &work) : replacing(nodes, with: value, &work)
  }
}
