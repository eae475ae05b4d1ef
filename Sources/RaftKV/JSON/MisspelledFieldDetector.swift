import RaftCore

/// Notices fields that a request ignores although their sender clearly meant a known one, such as `TTL` or
/// `ifAbsent`. Clients may send fields of their own, so the request still runs.
enum MisspelledFieldDetector {
  /// The fields that change what a request does, the most frequent first.
  private static let fields: [StaticString] = [
    "type", "key", "value", "namespace", "keep", "ttl", "session", "seq", "acked", "version", "if_absent",
    "if_value", "if_version", "by", "ops", "consistency", "prefix", "from", "to", "limit", "cursor", "values",
    "progress", "auth",
  ]
  private static let spellings = fields.map { (name: "\($0)", letters: letters(ArraySlice("\($0)".utf8))) }

  /// The names that other stores have for them, without capitals and separators.
  private static let synonyms = [
    "ex": "ttl", "px": "ttl", "expire": "ttl", "expires": "ttl", "expiry": "ttl", "expiresin": "ttl",
    "expiration": "ttl", "ttlms": "ttl", "ttlseconds": "ttl", "tll": "ttl", "nx": "if_absent",
    "ifnotexists": "if_absent", "ns": "namespace", "db": "namespace", "amount": "by", "delta": "by",
    "sequence": "seq",
  ]

  /// Returns the warning for the first such field of a request or of its operations; nil if there is none.
  static func text(for document: JSONDocument, _ kind: JSONRequest.Kind) -> String? {
    for member in document.members where !fields.contains(where: { document.text.has($0, at: member.name) }) {
      if let text = text(for: document.text[member.name].dropFirst().dropLast()) { return text }
    }
    guard kind == .batch else { return nil }
    for operation in document["ops"]?.elements ?? [] {
      for name in operation.names ?? [] {
        if let text = text(for: name) { return text }
      }
    }
    return nil
  }

  private static func text(for name: ArraySlice<UInt8>) -> String? {
    guard name.count <= 16, !fields.contains(where: { $0.withUTF8Buffer { $0.elementsEqual(name) } })
    else { return nil }
    let typed = letters(name)
    let meant =
      synonyms[String(decoding: typed, as: UTF8.self)]
      ?? spellings.first { isSlip(typed, of: $0.letters) }?.name
    return meant.map {
      "the field '\(String(decoding: name, as: UTF8.self))' is ignored; did you mean '\($0)'?"
    }
  }

  private static func letters(_ name: ArraySlice<UInt8>) -> Bytes {
    name.filter { !"_- ".utf8.contains($0) }.map { (0x41...0x5A).contains($0) ? $0 + 0x20 : $0 }
  }

  /// Whether the letters are the same, or those of a long name except for one mistake.
  private static func isSlip(_ typed: Bytes, of field: Bytes) -> Bool {
    typed == field
      || (field.count >= 8 && typed.first == field.first && abs(typed.count - field.count) <= 2
        && typed.difference(from: field).count <= 2)
  }
}
