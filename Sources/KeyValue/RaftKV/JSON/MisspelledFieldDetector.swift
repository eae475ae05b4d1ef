import RaftCore

/// Notices fields that a request ignores although their sender clearly meant a known one, such as `TTL` or
/// `ifAbsent`. If the request would then change or read something else than its sender wants, it is refused. Clients may
/// send fields of their own, so any other request still runs, with a warning.
enum MisspelledFieldDetector {
  /// The fields that change what a request does, the most frequent first.
  private static let fields: [StaticString] = [
    "type", "key", "value", "namespace", "keep", "ttl", "session", "seq", "acked", "version", "if_absent",
    "if_value", "if_version", "by", "ops", "consistency", "prefix", "from", "to", "limit", "cursor", "values",
    "progress", "auth", "renewable",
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
      if let text = text(for: document.text[member.name].dropFirst().dropLast(), kind) { return text }
    }
    guard kind == .batch else { return nil }
    for operation in document["ops"]?.elements ?? [] {
      for name in operation.names ?? [] {
        if let text = text(for: name, kind) { return text }
      }
    }
    return nil
  }

  private static func text(for name: ArraySlice<UInt8>, _ kind: JSONRequest.Kind) -> String? {
    guard !fields.contains(where: { $0.withUTF8Buffer { $0.elementsEqual(name) } }) else { return nil }
    if isCondition(name), writesKeys(kind) { return "the field '\(shown(name))' is ignored" }
    guard name.count <= 16 else { return nil }
    let typed = letters(name)
    let meant =
      synonyms[String(decoding: typed, as: UTF8.self)]
      ?? spellings.first { isSlip(typed, of: $0.letters) }?.name
    return meant.map {
      "the field '\(String(decoding: name, as: UTF8.self))' is ignored; did you mean '\($0)'?"
    }
  }

  // MARK: - Refusals

  /// Returns why a request is refused: it has a misspelled form of one of its fields and lacks the real one, or it is a write
  /// with a condition that it doesn't take.
  ///
  /// - Parameter hasWarning: Whether ``text(for:_:)`` has found anything. Without that, a request for keys needs no second look.
  static func refusal(of document: JSONDocument, _ kind: JSONRequest.Kind, hasWarning: Bool) -> String? {
    var isWrite = true
    switch kind {
    case .put, .delete, .incr: guard hasWarning else { return nil }
    case .batch:
      guard
        hasWarning || document["if_absent"] != nil || document["if_value"] != nil
          || document["if_version"] != nil
      else {
        return nil
      }
    case .get, .getPath, .scan, .watch, .history, .getAt, .diff, .export:
      guard hasWarning else { return nil }
      isWrite = false
    case .putPath, .merge, .revert, .eraseVersions: break
    case .config, .namespace, .session, .lease, .transfer, .member, .site, .user, .backup: break
    default: return nil
    }
    let names = document.members.map { document.text[$0.name].dropFirst().dropLast() }
    var own = decidingFields(of: kind)
    if kind == .config, document["value"] == nil { own = ["value", "namespace"] }
    if writesKeys(kind) {
      own += ["session", "version", "keep", "auth"] + (document["session"] == nil ? [] : ["seq", "acked"])
    }
    if let text = mistake(among: names, for: own) { return text }
    if isWrite, let text = unknownCondition(among: names, of: kind) { return text }
    guard kind == .batch else { return nil }
    for (number, operation) in (document["ops"]?.elements ?? []).enumerated() {
      guard let kind = operation["type"]?.string.flatMap(JSONRequest.Kind.init), let names = operation.names
      else { continue }
      let text =
        mistake(among: names, for: decidingFields(of: kind)) ?? unknownCondition(among: names, of: kind)
      if let text { return "operation \(number): \(text)" }
    }
    return nil
  }

  private static func writesKeys(_ kind: JSONRequest.Kind) -> Bool {
    [.put, .delete, .incr, .batch, .putPath, .merge].contains(kind)
  }

  /// Whether a name begins with the word `if`, unlike `iface`.
  private static func isCondition(_ name: ArraySlice<UInt8>) -> Bool {
    guard name.prefix(2).map({ $0 | 0x20 }).elementsEqual("if".utf8) else { return false }
    let rest = name.dropFirst(2)
    return !(0x61...0x7A).contains(rest.first ?? 0)
      || ["match", "no", "exist", "present", "eq", "unmodified", "unchanged"].contains {
        rest.starts(with: $0.utf8)
      }
  }

  private static func unknownCondition(among names: [ArraySlice<UInt8>], of kind: JSONRequest.Kind) -> String?
  {
    let own = decidingFields(of: kind).filter { $0.hasPrefix("if_") }
    let unknown = names.first { name in isCondition(name) && !own.contains { name.elementsEqual($0.utf8) } }
    guard let unknown else { return nil }
    let advice =
      kind == .batch
      ? "give each operation its own conditions"
      : own.isEmpty ? "this request takes no conditions" : "this request takes \(own.joined(separator: ", "))"
    return "there is no condition '\(shown(unknown))' here; \(advice)"
  }

  private static func shown(_ name: ArraySlice<UInt8>) -> String {
    String(decoding: name.prefix(64), as: UTF8.self)
  }

  /// Returns the optional fields that decide which data a request changes or reads, or whether it changes anything.
  private static func decidingFields(of kind: JSONRequest.Kind) -> [String] {
    let ofKeys = ["namespace", "if_absent", "if_value", "if_version"]
    return switch kind {
    case .put: ofKeys + ["ttl", "renewable"]
    case .delete: ofKeys
    case .putPath, .merge: ofKeys + ["path"]
    case .incr: ofKeys + ["by"]
    case .batch: ["namespace"]
    case .config: ["namespace", "name", "force"]
    case .revert: ["namespace", "if_unchanged_since"]
    case .eraseVersions, .get, .getPath, .history, .getAt: ["namespace"]
    case .scan: ["namespace", "prefix", "from", "to", "cursor"]
    case .watch: ["namespace", "prefix", "from"]
    case .diff: ["namespace", "to", "cursor"]
    case .export: ["namespace", "cursor"]
    case .session: ["close"]
    case .lease: ["on"]
    case .transfer: ["addr"]
    case .member: ["with"]
    case .site: ["force"]
    case .user: ["action", "rules"]
    case .backup: ["action", "to", "lag"]
    default: []
    }
  }

  private static func mistake(among names: [ArraySlice<UInt8>], for fields: [String]) -> String? {
    let absent = fields.filter { field in !names.contains { $0.elementsEqual(field.utf8) } }
    let spelled = absent.map { (name: $0, letters: letters(ArraySlice($0.utf8))) }
    for name in names where name.count <= 20 {
      let typed = letters(name)
      let synonym = synonyms[String(decoding: typed, as: UTF8.self)]
      guard let meant = spelled.first(where: { $0.name == synonym || isSlip(typed, of: $0.letters) }) else {
        continue
      }
      return "there is no field '\(String(decoding: name, as: UTF8.self))'; did you mean '\(meant.name)'?"
    }
    return nil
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
