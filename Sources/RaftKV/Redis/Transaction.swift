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

  /// The commands, with the namespace that the client had at MULTI; nil before that.
  private(set) var queue: [KeyValueCall]?
  /// The positions of the commands that don't just access data. Counter-example to looking each command up again: EXEC of
  /// a million holds up the loop for longer than an election timeout.
  private(set) var unusual: [Int] = []
  /// Whether any of the commands, other than a script, may make the data grow.
  private(set) var mayGrowData = false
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

  mutating func append(_ request: Words, _ info: CommandInfo, in namespace: Bytes) {
    if info.isConnection || request.publishedChannel != nil { unusual.append(queue?.count ?? 0) }
    mayGrowData = mayGrowData || request.mayGrowData && !request.isScript
    queuedBytes += request.memoryBytes
    encodedBytes += request.bytes.count + 15
    queue?.append(KeyValueCall(namespace: namespace, arguments: request))
  }

  /// Makes EXEC fail, if the client has sent MULTI.
  mutating func abort() { if isOpen { isAborted = true } }
}
