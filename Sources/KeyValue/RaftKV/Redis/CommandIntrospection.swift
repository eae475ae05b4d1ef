import RaftCore

/// COMMAND, which describes the supported commands.
enum CommandIntrospection {
  static func reply(to request: Words) -> Reply {
    guard request.count > 1 else { return describe([]) }
    let words = Array(request.dropFirst(2))
    switch (request[1].lowered, words.count) {
    case ("count", 0): return .integer(Int64(CommandTable.all.count))
    case ("list", _): return list(words)
    case ("docs", _): return CommandDocs.reply(for: words)
    case ("info", _): return describe(words)
    case ("getkeys", 1...): return keys(of: Words(words), withFlags: false)
    case ("getkeysandflags", 1...): return keys(of: Words(words), withFlags: true)
    default: return .otherSubcommand(request)
    }
  }

  /// Returns the command or the subcommand that a request would run; nil if there is none.
  static func part(for request: Words) -> CommandInfo? {
    guard let part = CommandTable.command(of: request)?.part(for: request) else { return nil }
    return part.subcommands.isEmpty || request.count == 1 ? part : nil
  }

  private static func keys(of request: Words, withFlags: Bool) -> Reply {
    guard let info = part(for: request) else { return .error("ERR Invalid command specified") }
    let keys = CommandKeySpecs(info: info)
    guard info.keys.first > 0 || keys.areMovable else {
      return .error("ERR The command has no key arguments")
    }
    guard info.accepts(argumentCount: request.count) else {
      return .error("ERR Invalid number of arguments specified for command")
    }
    let found = keys.find(in: request)
    guard !found.isEmpty || keys.areOptional else {
      return .error("ERR Invalid arguments specified for command")
    }
    guard withFlags else { return .array(found.map { .bulk(request[$0.position]) }) }
    let flags = found.prefix(2).map { CommandKeySpecs.flags($0.effect.rawValue) }
    return .array(found.indices.map { Reply.array([.bulk(request[found[$0].position]), flags[min($0, 1)]]) })
  }

  private static func list(_ words: [Bytes]) -> Reply {
    guard !words.isEmpty else { return names { _ in true } }
    guard words.count == 3, words[0].lowered == "filterby" else { return .error("ERR syntax error") }
    switch words[1].lowered {
    case "pattern":
      let pattern = GlobPattern(Bytes(words[2].lowered.utf8))
      return names { pattern.matches(Bytes($0.name.utf8)) }
    case "aclcat": return names(in: words[2].lowered)
    case "module":
      return words[2].lowered == CommandTable.documentModule.name.lowercased()
        ? names(in: "json") : .array([])
    default: return .error("ERR syntax error")
    }
  }

  /// Lists the commands and subcommands of a category.
  static func names(in category: String) -> Reply { names { categories(of: $0).contains(category) } }

  private static func names(where isMeant: (CommandInfo) -> Bool) -> Reply {
    .array(CommandTable.parts.filter(isMeant).map { .bulk($0.name) })
  }

  // MARK: - COMMAND INFO

  private static func describe(_ names: [Bytes]) -> Reply {
    guard !names.isEmpty else { return .array(CommandTable.all.compactMap { descriptions[$0.name] }) }
    let replies = names.map { descriptions[$0.lowered] ?? .null }
    return areTooLong(replies) ? .error(ReplySizeLimit.tooLong.text) : .array(replies)
  }

  /// Whether replies exceed the limit together. It stops there, because a short request can ask for a long
  /// description a million times.
  static func areTooLong(_ replies: [Reply]) -> Bool {
    var bytes = 0
    return replies.contains {
      bytes += $0.bytes
      return bytes > ReplySizeLimit.replyBytes
    }
  }

  private static let descriptions = Dictionary(
    CommandTable.parts.map { ($0.name, description($0)) }, uniquingKeysWith: { first, _ in first })

  private static func description(_ info: CommandInfo) -> Reply {
    let keys = CommandKeySpecs(info: info)
    var fields: [Reply] = [
      .bulk(info.name), .integer(Int64(info.arity)), .set(flags(of: info).map { .status($0) }),
    ]
    fields += [keys.fixed.first, keys.fixed.last, keys.fixed.step].map { Reply.integer(Int64($0)) }
    fields.append(.set(categories(of: info).map { .status("@\($0)") }))
    fields += [.set(tips(for: info.name)), .set(keys.specifications)]
    fields.append(info.subcommands.isEmpty ? .set([]) : .array(info.subcommands.map(description)))
    return .array(fields)
  }

  /// The flags that clients know, in the order of Redis.
  private static let flagNames = [
    "write", "readonly", "denyoom", "admin", "pubsub", "noscript", "blocking", "loading", "stale",
    "skip_monitor",
    "skip_slowlog", "fast", "no_auth", "no_mandatory_keys", "no_async_loading", "no_multi", "movablekeys",
    "allow_busy",
  ]

  private static func flags(of info: CommandInfo) -> [String] {
    guard !info.needsSubcommand else { return [] }
    let keys = CommandKeySpecs(info: info)
    var flags = Set(info.flags)
    if info.categories.contains("write") { flags.insert("write") }
    if keys.areMovable { flags.insert("movablekeys") }
    if keys.areOptional { flags.formUnion(["skip_monitor", "no_mandatory_keys"]) }
    // A script goes through the log, but only its commands say whether it writes.
    if info.isScript { flags.subtract(["write", "denyoom"]) }
    return flagNames.filter(flags.contains)
  }

  private static func categories(of info: CommandInfo) -> [String] {
    info.needsSubcommand ? ["slow"] : info.categories
  }

  /// Tells clients which replies they can't cache. There are no tips for routing, because every node has all keys.
  private static func tips(for name: String) -> [Reply] {
    switch name {
    case "randomkey", "hrandfield", "srandmember", "zrandmember", "spop", "scan", "hscan", "sscan", "zscan",
      "dump",
      "ttl", "pttl", "httl", "hpttl", "xadd", "xtrim", "xclaim", "xautoclaim", "xpending", "xinfo|consumers",
      "object|encoding", "object|freq", "object|idletime", "object|refcount", "time", "info", "lastsave":
      [.bulk("nondeterministic_output")]
    case "keys", "hkeys", "hvals", "hgetall", "smembers", "sunion", "sinter", "sdiff":
      [.bulk("nondeterministic_output_order")]
    default: []
    }
  }
}

extension CommandInfo {
  /// Whether the command does nothing by itself, so that only its subcommands have properties.
  fileprivate var needsSubcommand: Bool { !subcommands.isEmpty && !accepts(argumentCount: 1) }
}
