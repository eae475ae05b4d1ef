import RaftCore

/// A client's preparations for EXEC: the watched keys, and the commands since MULTI.
struct Transaction: Sendable {
  /// A command of a running transaction.
  enum Queued: Hashable, Sendable {
    /// A command on data. If it publishes a message, `channel` is set, because the state machine doesn't know
    /// the subscribers.
    case call(channel: Channel?)
    /// A command without data access. Its answer is already encoded for a version of the protocol.
    case answered(Bytes, version: Int)
  }

  /// The commands; nil before MULTI.
  private(set) var queue: [Words]?
  private var queuedBytes = 0
  /// The approximate size of the commands in the log.
  private var encodedBytes = 0
  /// Whether a command was rejected, so that EXEC fails.
  private(set) var isAborted = false
  var watched = WatchedKeys()

  /// Whether the client has sent MULTI.
  var isOpen: Bool { queue != nil }

  /// The memory use in bytes.
  var bytes: Int { queuedBytes + watched.bytes }

  /// Whether any of the commands, other than a script, may make the data grow.
  var mayGrowData: Bool { (queue ?? []).contains { $0.mayGrowData && !$0.isScript } }

  /// Whether a command is answered at once, even in a transaction.
  static func isImmediate(_ name: String) -> Bool {
    ["exec", "discard", "multi", "watch", "quit", "reset"].contains(name) || name.hasSuffix("subscribe")
  }

  mutating func open() { queue = [] }

  /// Returns the error if the limits don't allow another command.
  func fault(adding request: Words, _ options: RESPOptions) -> String? {
    if (queue?.count ?? 0) >= options.transactionCountMax {
      return "ERR the transaction is too large (the limit is \(options.transactionCountMax) commands)"
    }
    guard encodedBytes + request.bytes.count > RESPParser.requestBytesMax else { return nil }
    return "ERR the transaction is too large (the limit is \(RESPParser.requestBytesMax) bytes)"
  }

  mutating func append(_ request: Words) {
    queuedBytes += request.memoryBytes
    encodedBytes += request.bytes.count + 15
    queue?.append(request)
  }

  /// Makes EXEC fail, if the client has sent MULTI.
  mutating func abort() { if isOpen { isAborted = true } }
}
