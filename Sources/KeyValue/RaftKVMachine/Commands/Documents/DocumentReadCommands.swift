import RaftCore
import RaftJSON

/// The commands that read documents.
enum DocumentReadCommands {
  static let all: [CommandInfo] = [
    CommandInfo("json.get", -2, "readonly @json", keys: .one, run: get),
    CommandInfo(
      "json.mget", -3, "readonly @json", keys: KeyPositions(first: 1, last: -2, step: 1), run: getMany),
    CommandInfo("json.resp", -2, "readonly @json", keys: .one, run: listed),
    CommandInfo("json.type", -2, "readonly @json", keys: .one, run: type),
    CommandInfo("json.strlen", -2, "readonly @json", keys: .one, run: stringLength),
    CommandInfo("json.arrlen", -2, "readonly @json", keys: .one, run: arrayLength),
    CommandInfo("json.arrindex", -4, "readonly @json", keys: .one, run: arrayIndex),
    CommandInfo("json.objlen", -2, "readonly @json", keys: .one, run: objectLength),
    CommandInfo("json.objkeys", -2, "readonly @json", keys: .one, run: objectNames),
    CommandInfo(
      "json.debug", -2, "",
      subcommands: [
        CommandInfo("json.debug|memory", -3, "readonly @json", keys: KeyPositions(first: 2, last: 2, step: 1))
      ], run: memory),
  ]

  private typealias Outcome = Result<Reply, CommandError>

  /// The replies, or the errors, of a command that finds nothing to describe.
  private struct Absence {
    /// For an absent key, with each kind of path.
    var key = Outcome.failure(.noDocument)
    var legacyKey = Outcome.success(.null)
    /// For a legacy path that selects nothing, or a value of another kind.
    var path = Outcome.failure(.noPath)
    var kind = CommandError.noPath
  }

  /// Replies with a description of each value that a path selects, or for a legacy path, of the first one.
  ///
  /// - Parameter describe: Returns nil for a value of another kind.
  private static func describe(
    _ call: CommandCall, keyAt index: Int = 1, _ absence: Absence, _ store: inout Keyspace,
    by describe: (JSONText, JSONText.Node, inout JSONWork) throws -> Reply?
  ) throws(CommandError) -> Reply {
    let path = try call.path(index + 1, &store)
    guard let text = try StoredDocument.find(call.arguments.slice(index), in: call.namespace, &store)?.text
    else {
      return try (path.isLegacy ? absence.legacyKey : absence.key).get()
    }
    return try store.meter.withJSONWork(isForReply: true) { work in
      let nodes = try text.select(path, &work)
      guard path.isLegacy else { return .array(try nodes.map { try describe(text, $0, &work) ?? .null }) }
      guard let first = nodes.first else { return try absence.path.get() }
      guard let reply = try describe(text, first, &work) else { throw absence.kind }
      return reply
    }
  }

  // MARK: - Values

  private struct GetOptions {
    var layout = JSONText.Layout()
    var format = DocumentReplyFormat.text
    /// Whether the reply has the key's version, and a list for either kind of path.
    var isVersioned = false
    /// The positions of the paths.
    var paths: [Int] = []

    init(_ call: CommandCall) throws(CommandError) {
      var index = 2
      while index < call.count {
        let word = call.arguments.length(of: index) <= 8 ? call.option(index) : ""
        index += 1
        guard ["INDENT", "NEWLINE", "SPACE", "FORMAT"].contains(word) else {
          if word != "NOESCAPE" { paths.append(index - 1) }
          continue
        }
        guard index < call.count else { throw call.wrongArity }
        switch word {
        case "INDENT": layout.indent = call[index]
        case "NEWLINE": layout.newline = call[index]
        case "SPACE": layout.space = call[index]
        case _ where call.option(index) == "VERSIONED": isVersioned = true
        default: format = try DocumentReplyFormat(call.option(index), forText: "STRING")
        }
        index += 1
      }
    }
  }

  /// Appends the text of what a path selects.
  private static func write(
    _ path: JSONPath, asList: Bool, of text: JSONText, to output: inout Bytes, _ work: inout JSONWork
  ) throws {
    let nodes = try text.select(path, &work)
    guard !asList else { return try text.write(list: nodes, to: &output, &work) }
    guard let first = nodes.first else { throw CommandError.noPath }
    try work.append(text[first].text, to: &output)
  }

  private static func get(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let options = try GetOptions(call)
    var paths: [JSONPath] = options.paths.isEmpty ? [.legacyRoot] : []
    for index in options.paths { paths.append(try call.path(index, &store)) }
    guard let document = try call.document(&store) else { return .null }
    let (text, asList) = (document.text, options.isVersioned || paths.contains { !$0.isLegacy })
    let reply = try store.meter.withJSONWork(isForReply: true) { work -> Reply in
      guard options.format == .text else {
        return .array(
          try paths.map { path in
            let nodes = try text.select(path, &work)
            return .array(
              try nodes.map { try options.format.reply(for: $0, in: text, layout: options.layout, &work) })
          })
      }
      var output = JSONWriter()
      if paths.count == 1 {
        try write(paths[0], asList: asList, of: text, to: &output.bytes, &work)
      } else {
        var names = Set<ArraySlice<UInt8>>()
        for (index, path) in zip(options.paths, paths)
        where names.insert(call.arguments.slice(index)).inserted {
          output.write(raw: output.bytes.isEmpty ? "{" : ",")
          output.write(utf8: call.arguments.slice(index))
          output.write(raw: ":")
          try write(path, asList: asList, of: text, to: &output.bytes, &work)
        }
        output.write(raw: "}")
      }
      return .bulk(try options.layout.applied(to: output.bytes, &work))
    }
    return options.isVersioned ? .array([.integer(Int64(clamping: document.version)), reply]) : reply
  }

  private static func getMany(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let path = try call.path(call.count - 1, &store)
    var (replies, bytes) = ([Reply](), 0)
    for index in 1..<call.count - 1 {
      var output = Bytes()
      do throws(CommandError) {
        if let text = try StoredDocument.find(call.arguments.slice(index), in: call.namespace, &store)?.text {
          try store.meter.withJSONWork(isForReply: true) {
            try write(path, asList: !path.isLegacy, of: text, to: &output, &$0)
          }
        }
      } catch {
        guard error == .noPath || Reply.error(error.text).signal == .wrongType else { throw error }
      }
      replies.append(output.isEmpty ? .null : .bulk(output))
      bytes += output.count
      try store.meter.replyLimit.check(bytes)
    }
    return .array(replies)
  }

  private static func listed(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    try describe(call, Absence(key: .success(.null)), &store) {
      try DocumentReplyFormat.listed.reply(for: $1, in: $0, &$2)
    }
  }

  // MARK: - Descriptions

  private static func type(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let reply = try describe(call, Absence(key: .success(.null), path: .success(.null)), &store) {
      text, node, work in
      let value = text[node]
      try work.charge(4 * JSONWork.stepUnits + (value.kind == .number ? 4 * value.length : 0))
      try work.hold(128)
      return switch value.kind {
      case .null: .bulk("null")
      case .bool: .bulk("boolean")
      case .number: .bulk(value.isInteger ? "integer" : "number")
      case .string: .bulk("string")
      case .array: .bulk("array")
      case .object: .bulk("object")
      }
    }
    return Reply(resp2: reply, resp3: .array([reply]))
  }

  private static func stringLength(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    try describe(call, Absence(kind: .wrongValue(expected: "string")), &store) { text, node, work in
      text[node].kind == .string ? try DocumentScalarCommands.length(of: text[node], &work) : nil
    }
  }

  private static func arrayLength(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    try describe(call, Absence(kind: .noPath(or: "not an array")), &store) { text, node, work in
      text[node].kind == .array ? .integer(Int64(try text.count(of: node, &work))) : nil
    }
  }

  private static func objectLength(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    let absence = Absence(
      key: .failure(.noPath(or: "not an object")), path: .success(.null),
      kind: .wrongValue(expected: "object"))
    return try describe(call, absence, &store) { text, node, work in
      text[node].kind == .object ? .integer(Int64(try text.count(of: node, &work))) : nil
    }
  }

  private static func objectNames(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply
  {
    try describe(call, Absence(path: .success(.null), kind: .noPath(or: "not an object")), &store) {
      text, node, work in
      guard text[node].kind == .object else { return nil }
      let members = try text.children(of: node, &work)
      return .array(try members.map { try DocumentReplyFormat.reply(forString: text.name(of: $0), &work) })
    }
  }

  private static func arrayIndex(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    guard call.count <= 6 else { throw call.wrongArity }
    let start = call.count > 4 ? Int(try call.integer(4)) : 0
    let end = call.count > 5 ? Int(try call.integer(5)) : 0
    let value = try call.json(3, &store)
    let wanted = try store.meter.withJSONWork { try value.rewritten(value.root, as: .comparable, &$0) }
    let absence = Absence(
      key: .failure(.noPath), legacyKey: .failure(.noPath), kind: .wrongValue(expected: "array"))
    return try describe(call, absence, &store) { text, node, work in
      guard text[node].kind == .array else { return nil }
      let count = try text.count(of: node, &work)
      let first = DocumentArrayCommands.position(start, among: count)
      let limit = end > 0 ? end : count + end
      let found = try text.children(of: node, &work).first { element in
        guard element.index >= first, element.index < limit, text[element].kind == value[value.root].kind
        else {
          return false
        }
        return try work.borrowing { try text.rewritten(element, as: .comparable, &$0) == wanted }
      }
      return .integer(Int64(found?.index ?? -1))
    }
  }

  private static func memory(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let info = call.info.part(for: call.arguments)
    guard info !== call.info else {
      throw CommandError(CommandTable.unknownSubcommand(call[1], of: call.info))
    }
    guard info.accepts(argumentCount: call.count) else { throw .arity(info.name) }
    let absence = Absence(key: .success(.array([])), legacyKey: .success(.integer(0)))
    return try describe(call, keyAt: 2, absence, &store) { _, node, _ in .integer(Int64(node.range.count)) }
  }
}
