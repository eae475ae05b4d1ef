import RaftCore

/// A client's preparations for EXEC: the watched keys, and the commands since MULTI.
struct Transaction: Sendable {
  /// A part of the answer to a running transaction.
  enum Queued: Hashable, Sendable {
    /// A command on data. If it publishes a message, `channel` is set, because the state machine doesn't know
    /// the subscribers.
    case call(channel: Channel?)
    /// The commands of a ``CallBundle``.
    case bundle(count: Int)
    /// A command without data access. Its answer is already encoded for a version of the protocol.
    case answered(Bytes, version: Int)

    /// The number of commands.
    var count: Int { if case .bundle(let count) = self { count } else { 1 } }
  }

  /// A queued command or bundle, and its part of the answer.
  struct Part: Sendable {
    let arguments: Words
    /// Nil for a command that doesn't just access data. Counter-example to looking each command up again: EXEC of a
    /// million holds up the loop for longer than an election timeout.
    let item: Queued?
  }

  /// The number of commands after which short ones go into bundles. The answer then counts as a long list.
  private static let looseCount = RESPWriter.longCount

  /// The number of commands since MULTI; nil before that.
  private(set) var count: Int?
  private var parts: [Part] = []
  /// The commands after those parts.
  private var packer = CallBundle.Packer()
  /// Whether the cluster can run bundles.
  private var usesBundles = false
  /// Whether any of the commands, other than a script, may make the data grow.
  private(set) var mayGrowData = false
  private var queuedBytes = 0
  /// The approximate size of the commands in the log.
  private var encodedBytes = 0
  /// Whether a command was rejected, so that EXEC fails.
  private(set) var isAborted = false
  var watched = WatchedKeys()

  /// Whether the client has sent MULTI.
  var isOpen: Bool { count != nil }

  /// The memory use in bytes.
  var bytes: Int { queuedBytes + packer.bytes + watched.bytes }

  /// Whether a command is answered at once, even in a transaction.
  static func isImmediate(_ name: String) -> Bool {
    ["exec", "discard", "multi", "watch", "quit", "reset"].contains(name) || name.hasSuffix("subscribe")
  }

  mutating func open() { count = 0 }

  /// Returns the error if the limits don't allow another command.
  func fault(adding request: Words, _ options: RESPOptions) -> String? {
    if (count ?? 0) >= options.transactionCountMax {
      return "ERR the transaction is too large (the limit is \(options.transactionCountMax) commands)"
    }
    guard encodedBytes + request.bytes.count > RESPParser.requestBytesMax else { return nil }
    return "ERR the transaction is too large (the limit is \(RESPParser.requestBytesMax) bytes)"
  }

  /// Queues a command.
  ///
  /// - Parameter level: Returns the cluster's feature level.
  mutating func append(_ request: Words, _ info: CommandInfo, level: () -> UInt8) {
    if count == Self.looseCount { usesBundles = level() >= FeatureLevel.ofReservedCalls }
    count = (count ?? 0) + 1
    mayGrowData = mayGrowData || info.addsData(with: request)
    encodedBytes += request.bytes.count + 15
    let isUsual = !info.isConnection && request.publishedChannel == nil
    guard usesBundles, isUsual, info.mayBeBundled, CallBundle.Packer.takes(request) else {
      closeBundle()
      return add(Part(arguments: request, item: isUsual ? .call(channel: nil) : nil))
    }
    packer.append(request)
    if packer.isFull { closeBundle() }
  }

  private mutating func closeBundle() {
    guard packer.count > 0 else { return }
    add(Part(arguments: packer.arguments, item: .bundle(count: packer.count)))
    packer = CallBundle.Packer()
  }

  private mutating func add(_ part: Part) {
    queuedBytes += part.arguments.memoryBytes
    parts.append(part)
  }

  /// Returns everything that was queued.
  consuming func finished() -> [Part] {
    closeBundle()
    return parts
  }

  /// Makes EXEC fail, if the client has sent MULTI.
  mutating func abort() { if isOpen { isAborted = true } }
}

extension CommandInfo {
  /// Whether the name says all that a node needs to know before it proposes the command. It doesn't look for
  /// subcommands, or for later feature levels, in a bundle.
  fileprivate var mayBeBundled: Bool { subcommands.isEmpty && level <= FeatureLevel.ofReservedCalls }
}
