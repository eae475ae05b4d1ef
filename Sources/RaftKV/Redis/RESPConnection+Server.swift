import RaftCore

// COMMAND, which describes the supported commands.

extension RESPConnection {
  private static func arity(_ request: Words) -> Reply {
    .error("ERR wrong number of arguments for '\(lowered(request[0]))|\(lowered(request[1]))' command")
  }

  // MARK: - COMMAND

  static func command(_ request: Words) -> Reply {
    let words = Array(request.dropFirst(2))
    switch (request.count > 1 ? lowered(request[1]) : "", words.count) {
    case ("", _): return .array(descriptions)
    case ("count", 0): return .integer(Int64(CommandTable.all.count))
    case ("list", _): return list(words)
    case ("docs", _): return .map([])
    case ("info", 0): return .array(descriptions)
    case ("info", _):
      return .array(
        words.map { word in CommandTable.find(word).flatMap { descriptionsByName[$0.name] } ?? .null })
    case ("getkeys", 2...): return keys(of: words)
    case ("count", _), ("getkeys", _): return arity(request)
    default: return unknownSubcommand(request)
    }
  }

  private static func keys(of words: [Bytes]) -> Reply {
    guard let info = CommandTable.find(words[0]) else { return .error("ERR Invalid command specified") }
    guard info.accepts(argumentCount: words.count) else {
      return .error("ERR Invalid number of arguments specified for command")
    }
    let keys = Array(info.keyIndices(of: Words(words)))
    guard !keys.isEmpty else { return .error("ERR The command has no key arguments") }
    return .array(keys.map { .bulk(words[$0]) })
  }

  private static func list(_ words: [Bytes]) -> Reply {
    guard !words.isEmpty else { return .array(CommandTable.all.map { .bulk($0.name) }) }
    guard words.count == 3, lowered(words[0]) == "filterby" else { return .error("ERR syntax error") }
    switch lowered(words[1]) {
    case "pattern":
      let pattern = GlobPattern(Bytes(lowered(words[2]).utf8))
      return .array(
        CommandTable.all.filter { pattern.matches(Bytes($0.name.utf8)) }.map { .bulk($0.name) })
    case "aclcat":
      let category = lowered(words[2])
      return .array(CommandTable.all.filter { $0.categories.contains(category) }.map { .bulk($0.name) })
    // Modules aren't supported.
    case "module": return .array([])
    default: return .error("ERR syntax error")
    }
  }

  /// The descriptions of all commands. They are built only once, because a short request can ask for each of
  /// them a million times.
  private static let descriptions = CommandTable.all.map(description)
  private static let descriptionsByName = Dictionary(
    zip(CommandTable.all.map(\.name), descriptions), uniquingKeysWith: { first, _ in first })

  private static func description(_ info: CommandInfo) -> Reply {
    .array([
      .bulk(info.name), .integer(Int64(info.arity)), .set(info.flags.map { .status($0) }),
      .integer(Int64(info.keys.first)), .integer(Int64(info.keys.last)), .integer(Int64(info.keys.step)),
      .set(info.categories.map { .status("@" + $0) }), .array([]), .array([]), .array([]),
    ])
  }
}
