import RaftCore

/// A Redis command, with what a store must know to send it. The node checks everything else.
struct OutgoingRedisCommand: Sendable {
  /// The treatment that a command needs. Each has its own connections.
  enum ReadWriteOrBlocking: Sendable {
    /// It changes nothing, so it can be repeated.
    case read
    /// The Redis protocol has no sessions, so it is only repeated if it certainly hasn't run.
    case write
    /// It may wait, and so needs a connection to itself. It is repeated like a write. Counter-example to repeating
    /// `XREAD BLOCK 0 STREAMS s $`: the entries that were added in between are never read.
    case blocking
  }

  let words: [Bytes]
  let kind: ReadWriteOrBlocking
  let mayChangeData: Bool
  /// Whether it may fail after it has changed data.
  private let isScript: Bool

  init(_ words: [Bytes]) throws(KeyValueError) {
    guard !words.isEmpty else { throw KeyValueError(.invalidArgument, "the command is empty; give its name") }
    self.words = words
    let start = Words(words.prefix(2))
    guard let info = CommandTable.command(of: start) else {
      // A newer node may know it.
      (kind, mayChangeData, isScript) = (.write, true, false)
      return
    }
    let part = info.part(for: start)
    if let advice = Self.advice(insteadOf: part.name) {
      throw KeyValueError(
        .invalidArgument, "'\(part.name)' would change the state of a shared connection; \(advice)")
    }
    let mayChangeData = info.isWrite || part.isWrite || part.flags.contains("admin")
    let waits = info.isBlocking && (!info.name.hasPrefix("xread") || words.contains { $0.lowered == "block" })
    kind = waits ? .blocking : mayChangeData ? .write : .read
    (self.mayChangeData, isScript) = (mayChangeData, info.isScript)
  }

  private static func advice(insteadOf name: String) -> String? {
    switch name {
    case "multi", "exec", "discard", "watch", "unwatch": "use EVAL or apply(_:)"
    case "select": "use inNamespace(_:)"
    case "auth", "hello", "reset", "quit": "use connect(to:) and close()"
    case "monitor", "sync", "replconf", "client|reply", "client|tracking", "client|caching":
      "use a Redis client"
    default: name.hasSuffix("subscribe") ? "use a watch, XREAD with BLOCK, or a Redis client" : nil
    }
  }

  /// Returns the error for the command's own error reply.
  func failure(_ text: String) -> KeyValueError {
    var error = KeyValueError(reply: text)
    error.mayHaveBeenApplied = isScript && !text.hasPrefix("NOSCRIPT ")
    return error
  }
}

extension KeyValueError {
  private static let codesOfReplies: [(start: String, code: Code)] = [
    ("WRONGTYPE ", .wrongType), ("NOPERM ", .forbidden), ("OOM ", .dataFull), ("WRONGPASS ", .wrongPassword),
    ("CLOSED namespace ", .namespaceClosed),
    ("NOAUTH Authentication required", .loginRequired), ("NOAUTH HELLO must", .loginRequired),
    ("TRYAGAIN not executed: ", .unreachable), ("UNKNOWN outcome unknown: ", .unreachable),
    ("LOADING not executed: ", .unreachable), ("ERR max number of clients reached", .unreachable),
  ]

  /// Reads an error reply of the Redis protocol.
  init(reply text: String) {
    self.init(Self.codesOfReplies.first { text.hasPrefix($0.start) }?.code ?? .commandFailed, text)
    mayHaveBeenApplied = text.hasPrefix("UNKNOWN ")
  }
}
