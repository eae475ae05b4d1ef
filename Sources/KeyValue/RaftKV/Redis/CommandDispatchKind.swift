/// The way in which a connection treats a command or a subcommand. A table by number spares each request the comparison of names.
enum CommandDispatchKind {
  case multi, exec, discard, watch, unwatch, quit, reset
  case ping, echo, select, hello, pubsub
  case caching, replyMode
  /// It adds or removes subscriptions.
  case subscribing
  /// It needs no data, and earlier commands on data make no difference to it.
  case independent
  /// It needs no data, but shows or changes the node, its users or other clients.
  case dependent
  /// A command on data whose reply is the number of subscribers.
  case publishing
  /// Any other command on data.
  case data

  init(_ info: CommandInfo) { self = Self.byNumber[info.number] }

  private static let byNumber: [CommandDispatchKind] = {
    let all = CommandTable.all.flatMap { [$0] + $0.subcommands }
    var roles = [CommandDispatchKind](repeating: .data, count: all.reduce(0) { max($0, $1.number + 1) })
    for info in all { roles[info.number] = byName[info.name] ?? group(of: info) }
    return roles
  }()

  private static let byName: [String: CommandDispatchKind] = [
    "multi": .multi, "exec": .exec, "discard": .discard, "watch": .watch, "unwatch": .unwatch, "quit": .quit,
    "reset": .reset, "ping": .ping, "echo": .echo, "select": .select, "hello": .hello,
    "client|caching": .caching,
    "client|reply": .replyMode,
  ]

  private static func group(of info: CommandInfo) -> CommandDispatchKind {
    guard info.isConnection else { return info.name.hasSuffix("publish") ? .publishing : .data }
    let family = String(info.name.prefix { $0 != "|" })
    if family == "pubsub", !info.name.hasSuffix("numsub") { return .pubsub }
    if family.hasSuffix("subscribe") { return .subscribing }
    if progressNames.contains(info.name) { return .dependent }
    return independentNames.contains(family) || independentNames.contains(info.name)
      ? .independent : .dependent
  }

  /// The commands whose replies show the time or the position in the log, which earlier commands advance. If they ran early,
  /// `TIME` after a slow script would show the time before it.
  private static let progressNames: Set<String> = [
    "cluster|shards", "role", "sentinel|replicas", "sentinel|slaves", "time",
  ]

  private static let independentNames: Set<String> = [
    "acl|cat", "acl|genpass", "acl|whoami", "asking", "client|getname", "client|getredir", "client|id",
    "client|no-evict", "client|no-touch", "client|setinfo", "client|setname", "client|trackinginfo",
    "cluster", "command", "config|get", "latency", "readonly", "readwrite", "replconf", "sentinel", "wait",
    "waitaof",
  ]

  /// Whether the command is answered at once, even in a transaction.
  var isImmediate: Bool {
    switch self {
    case .multi, .exec, .discard, .watch, .quit, .reset, .subscribing: true
    default: false
    }
  }

  /// Whether its reply takes next to no time, and depends on nothing but the connection's own settings.
  var isLight: Bool {
    switch self {
    case .multi, .exec, .discard, .watch, .unwatch, .ping, .echo, .select, .caching, .replyMode, .publishing,
      .data:
      true
    case .quit, .reset, .hello, .pubsub, .subscribing, .independent, .dependent: false
    }
  }
}
