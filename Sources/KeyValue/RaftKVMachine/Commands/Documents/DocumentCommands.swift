import RaftCore
import RaftJSON

/// The commands that set, merge and remove the values of documents.
enum DocumentCommands {
  static let all: [CommandInfo] =
    [
      CommandInfo("json.set", -4, "write denyoom @json", keys: .one, run: set),
      CommandInfo("json.merge", -4, "write denyoom @json", keys: .one, run: merge),
      CommandInfo(
        "json.mset", -4, "write denyoom @json", keys: KeyPositions(first: 1, last: -1, step: 3), run: setMany),
      CommandInfo("json.del", -2, "write @json", keys: .one, run: delete),
      CommandInfo("json.forget", -2, "write @json", keys: .one, run: delete),
      CommandInfo("json.clear", -2, "write @json", keys: .one, run: clear),
    ] + DocumentReadCommands.all + DocumentScalarCommands.all + DocumentArrayCommands.all

  private enum Condition { case absent, present }

  private static var notAtRoot: CommandError { CommandError("ERR new objects must be created at the root") }

  /// Reads the options of JSON.SET and JSON.MERGE.
  private static func condition(_ call: CommandCall, isOfSet: Bool) throws(CommandError) -> Condition? {
    var (condition, index) = (Condition?.none, 4)
    while index < call.count {
      let word = call.option(index)
      switch word {
      case "NX" where isOfSet && condition == nil: condition = .absent
      case "XX" where isOfSet && condition == nil: condition = .present
      case "FORMAT",
        "FPHA" where isOfSet:
        index += 1
        guard index < call.count else { throw call.wrongArity }
        // FPHA lets Redis round arrays of numbers to save memory. Here, they keep their digits.
        let known = word == "FPHA" ? ["FP16", "BF16", "FP32", "FP64"] : ["JSON", "STRING"]
        guard known.contains(call.option(index)) else {
          throw CommandError(word == "FPHA" ? "ERR invalid FPHA type" : "ERR wrong format")
        }
      default: throw .syntax
      }
      index += 1
    }
    return condition
  }

  /// Throws the error of Redis for a path at which nothing can be added, unless Redis replies with null.
  private static func checkAddable(_ path: JSONPath, in text: JSONText, _ work: inout JSONWork) throws {
    guard path.isSingular else { throw CommandError("ERR wrong static path") }
    if path.endsWithIndex, try text.select(path, &work).isEmpty {
      throw CommandError("ERR array index out of range")
    }
  }

  /// Returns a document after a write at a path; nil if there is no place for the value.
  private static func writing(
    _ value: JSONText, at path: JSONPath, in text: JSONText, if condition: Condition? = nil,
    merges: Bool = false,
    _ store: inout Keyspace
  ) throws(CommandError) -> JSONText? {
    try store.meter.withJSONWork { work in
      if condition == .present { return try text.replacing(text.select(path, &work), with: value, &work) }
      let written =
        try condition == .absent
        ? text.adding(value, at: path, &work) : text.writing(value, at: path, merges: merges, &work)
      if written == nil { try checkAddable(path, in: text, &work) }
      return written
    }
  }

  private static func set(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let condition = try condition(call, isOfSet: true)
    let (path, value) = (try call.path(2, &store), try call.json(3, &store))
    if path.isRoot {
      let old = try StoredString.measure(call.key, in: call.namespace, &store)?.header
      guard condition != (old == nil ? .present : .absent) else { return .null }
      try StoredDocument(text: value, expiry: old?.expiry).save(call.key, in: call.namespace, &store)
      return .ok
    }
    guard var document = try call.document(&store) else {
      guard condition == .present else { throw notAtRoot }
      return .null
    }
    guard let text = try writing(value, at: path, in: document.text, if: condition, &store) else {
      return .null
    }
    document.text = text
    try document.save(call.key, in: call.namespace, &store)
    return .ok
  }

  private static func merge(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    _ = try condition(call, isOfSet: false)
    let (path, patch) = (try call.path(2, &store), try call.json(3, &store))
    let old = try call.document(&store)
    guard old != nil || path.isRoot else { throw notAtRoot }
    try old?.checkHasParts(store.rules)
    var text: JSONText? = patch
    if let old { text = try writing(patch, at: path, in: old.text, merges: true, &store) }
    guard let text else { return .null }
    try StoredDocument(text: text, expiry: old?.expiry).save(call.key, in: call.namespace, &store)
    return .ok
  }

  private static func setMany(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    guard call.count % 3 == 1 else { throw call.wrongArity }
    // A command doesn't see its own changes in the store, and a key may come again.
    var (changed, keys) = ([ArraySlice<UInt8>: StoredDocument](), [ArraySlice<UInt8>]())
    for index in stride(from: 1, to: call.count, by: 3) {
      let key = call.arguments.slice(index)
      let (path, value) = (try call.path(index + 1, &store), try call.json(index + 2, &store))
      var document: StoredDocument
      if path.isRoot {
        let old = try StoredString.measure(key, in: call.namespace, &store)?.header
        document = StoredDocument(text: value, expiry: old?.expiry)
      } else {
        var old = changed[key]
        if old == nil { old = try StoredDocument.find(key, in: call.namespace, &store) }
        guard let old else { throw notAtRoot }
        guard let text = try writing(value, at: path, in: old.text, &store) else { continue }
        document = old
        document.text = text
      }
      if changed.updateValue(document, forKey: key) == nil { keys.append(key) }
    }
    for key in keys { try changed[key]?.save(key, in: call.namespace, &store) }
    return .ok
  }

  private static func delete(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let path = try call.path(2, &store)
    store.command = "json.del"
    if path.isRoot {
      guard try StoredString.measure(call.key, in: call.namespace, &store) != nil else { return .integer(0) }
      try store.remove(namespace: call.namespace, key: call.key)
      return .integer(1)
    }
    guard var document = try call.document(&store) else { return .integer(0) }
    let (count, rest) = try store.meter.withJSONWork { work in
      let nodes = try JSONText.outermost(document.text.select(path, &work), &work)
      return (nodes.count, try document.text.removing(nodes, &work))
    }
    guard let rest else { return .integer(0) }
    document.text = rest
    // As in Redis, a key goes with the last value of its outermost array or object.
    if rest.bytes.count == 2 {
      try store.remove(namespace: call.namespace, key: call.key)
    } else {
      try document.save(call.key, in: call.namespace, &store)
    }
    return .integer(Int64(count))
  }

  private static func clear(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    guard call.count <= 3 else { throw call.wrongArity }
    let path = try call.path(2, &store)
    guard var document = try call.document(&store) else { throw .noDocument }
    var count: Int64 = 0
    let cleared = try store.meter.withJSONWork { work in
      let nodes = try JSONText.outermost(document.text.select(path, &work), &work)
      return try document.text.editing(nodes, &work) { _, value, work in
        let kind = value[value.root].kind
        let isFilled = (kind == .array || kind == .object) && value.bytes.count > 2
        guard try isFilled || JSONNumber(value[value.root], &work)?.double ?? 0 != 0 else { return nil }
        count += 1
        return isFilled ? Bytes(value.bytes.prefix(1) + value.bytes.suffix(1)) : [UInt8(ascii: "0")]
      }
    }
    guard let cleared else { return .integer(0) }
    document.text = cleared
    try document.save(call.key, in: call.namespace, &store)
    return .integer(count)
  }
}
