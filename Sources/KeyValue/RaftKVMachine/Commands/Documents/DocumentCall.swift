import RaftCore
import RaftJSON

// What the commands on documents share: their arguments, their errors, and the shapes of their replies.

extension CommandCall {
  /// Returns an argument as a path, or the root if the request ends before it.
  func path(_ index: Int, _ store: inout Keyspace) throws(CommandError) -> JSONPath {
    index < count ? try store.meter.withJSONWork { try JSONPath(self[index], &$0) } : .legacyRoot
  }

  func json(_ index: Int, _ store: inout Keyspace) throws(CommandError) -> JSONText {
    try store.meter.withJSONWork { try JSONText(parsing: self[index], &$0) }
  }

  func document(_ store: inout Keyspace) throws(CommandError) -> StoredDocument? {
    try StoredDocument.find(key, in: namespace, &store)
  }

  /// Edits each value of a kind that a path selects, and stores the result.
  ///
  /// - Parameter edit: Gets a value by itself, and its place. Returns its new text or nil, and the reply for it.
  /// - Returns: A result for each selected value; nil for those of other kinds.
  func edit<Result>(
    _ kind: JSONDocument.Kind, at path: JSONPath, _ store: inout Keyspace,
    by edit: (JSONText, JSONText.Node, inout JSONWork) throws -> (text: Bytes?, result: Result)
  ) throws(CommandError) -> [Result?] {
    guard var document = try document(&store) else { throw .noDocument }
    let text = document.text
    var results: [Result?] = []
    let edited = try store.meter.withJSONWork { work in
      let nodes = try text.select(path, &work)
      results = Array(repeating: nil, count: nodes.count)
      return try text.editing(nodes, of: kind, &work) { position, value, work in
        let (text, result) = try edit(value, nodes[position], &work)
        results[position] = result
        return text
      }
    }
    if let edited {
      document.text = edited
      try document.save(key, in: namespace, &store)
    }
    return results
  }
}

extension JSONPath {
  /// Returns the reply to an edit: all results, or for a legacy path the last one.
  func reply(to results: [Reply?], orElse reason: String) throws(CommandError) -> Reply {
    guard isLegacy else { return .array(results.map { $0 ?? .null }) }
    guard let last = results.last(where: { $0 != nil }) ?? nil else { throw .noPath(or: reason) }
    return last
  }
}

extension CommandError {
  static var noDocument: Self { Self("ERR could not perform this operation on a key that doesn't exist") }
  static var noPath: Self { Self("ERR Path does not exist") }

  static func noPath(or reason: String) -> Self { Self("ERR Path does not exist or \(reason)") }

  static func wrongValue(expected kind: String) -> Self {
    .wrongType("wrong type of path value - expected \(kind)")
  }
}

/// The ways in which a value becomes a reply.
enum DocumentReplyFormat {
  /// Its JSON text.
  case text
  /// Numbers, Booleans and null are those of the protocol, and all else is JSON text.
  case scalars
  /// All values are those of the protocol.
  case expanded
  /// As for JSON.RESP: an array or an object is a list that starts with its bracket.
  case listed

  /// The most levels of a value in a reply, which may be inside a few more lists.
  static var depthMax: Int { Reply.depthMax - 4 }

  /// Reads the word after FORMAT.
  init(_ word: String, forText name: String) throws(CommandError) {
    switch word {
    case name: self = .text
    case "EXPAND1": self = .scalars
    case "EXPAND": self = .expanded
    default: throw CommandError("ERR wrong reply format")
    }
  }

  func reply(
    for node: JSONText.Node, in text: JSONText, layout: JSONText.Layout = .init(), level: Int = 0,
    _ work: inout JSONWork
  ) throws -> Reply {
    let value = text[node]
    try work.charge(JSONWork.stepUnits)
    try work.hold(64)
    switch (self, value.kind) {
    case (.text, _), (.scalars, .string), (.scalars, .array), (.scalars, .object):
      try work.hold(value.length)
      return .bulk(try layout.applied(to: value.copiedText, &work))
    case (_, .null): return .null
    case (.listed, .bool): return .status(value.bool == true ? "true" : "false")
    case (_, .bool): return .boolean(value.bool == true)
    case (_, .number): return try JSONNumber(value, &work).map { try Self.reply(for: $0, &work) } ?? .null
    case (_, .string): return try Self.reply(forString: value, &work)
    case (_, .array), (_, .object): break
    }
    guard level < Self.depthMax else {
      throw CommandError(
        "ERR a reply has at most \(Self.depthMax) levels; read the value as text, with JSON.GET")
    }
    var (items, pairs) = ([Reply](), [Reply.Pair]())
    if self == .listed { items.append(.status(value.kind == .array ? "[" : "{")) }
    for child in try text.children(of: node, &work) {
      let name = value.kind == .object ? try Self.reply(forString: text.name(of: child), &work) : nil
      let item = try reply(for: child, in: text, level: level + 1, &work)
      if let name, self == .expanded {
        pairs.append(.init(name, item))
      } else {
        items += [name, item].compactMap { $0 }
      }
    }
    return value.kind == .object && self == .expanded ? .map(pairs) : .array(items)
  }

  private static func reply(for number: JSONNumber, _ work: inout JSONWork) throws -> Reply {
    try charge(forReplyTo: number, &work)
    return reply(for: number)
  }

  static func charge(forReplyTo number: JSONNumber, _ work: inout JSONWork) throws {
    if number.integer == nil { try work.charge(8 * JSONWork.stepUnits) }
  }

  static func reply(for number: JSONNumber) -> Reply {
    number.integer.map { .integer($0) } ?? ScoreText.reply(number.double, by: .latest)
  }

  /// Returns the content of a string. Half of a surrogate pair has no UTF-8, so such a string keeps its escapes.
  static func reply(forString value: JSONSlice, _ work: inout JSONWork) throws -> Reply {
    try work.charge(JSONWork.stepUnits + 8 * value.length)
    try work.hold(64 + value.length)
    return .bulk(value.bytes ?? Bytes(value.text.dropFirst().dropLast()))
  }
}
