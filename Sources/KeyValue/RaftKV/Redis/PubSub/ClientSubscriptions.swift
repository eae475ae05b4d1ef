import RaftCore

/// The subscriptions of a client, in the order in which it made them, and the commands that change them.
struct ClientSubscriptions: Sendable {
  /// The meaning of a name. The value is the start of its commands.
  enum Kind: String, CaseIterable {
    case channel = ""
    case pattern = "p"
    case shardChannel = "s"

    /// The memory for each byte of a name. A pattern takes more once it's parsed.
    var weight: Int { self == .pattern ? 100 : 1 }
  }

  private let id: UInt64
  /// The subscriptions of all clients of the node.
  let registry: PubSubRegistry
  /// The names, each with a number for its order. Searching a list for each name would take quadratic time.
  private var numbers: [Kind: [Bytes: Int]] = [:]
  private var lastNumber = 0
  /// The number of names of all kinds.
  private(set) var count = 0
  /// The memory use in bytes.
  private(set) var bytes = 0
  /// Whether the client has sent MONITOR.
  private(set) var isMonitor = false

  /// The maximum number of patterns, each of which costs time for every message. Counter-example to counting channels
  /// too: Celery subscribes to one for each task of a group, and never gets the results of the later ones.
  static let patternCountMax = 10_000
  /// The maximum memory use in bytes.
  static let bytesMax = 64 << 20

  init(of id: UInt64, in registry: PubSubRegistry) { (self.id, self.registry) = (id, registry) }

  /// Whether the client gets messages, or the commands of other clients.
  var isListening: Bool { count > 0 || isMonitor }

  func count(of kind: Kind) -> Int { numbers[kind]?.count ?? 0 }

  /// Returns the memory for a name.
  private static func memory(of name: Bytes, _ kind: Kind) -> Int {
    kind.weight * name.count + 192
  }

  private func names(_ kind: Kind) -> [Bytes] {
    (numbers[kind] ?? [:]).sorted { $0.value < $1.value }.map { $0.key }
  }

  /// Adds a name that is new.
  private mutating func add(_ name: Bytes, _ kind: Kind) {
    if count == 0 { registry.clientCount += 1 }
    lastNumber += 1
    numbers[kind, default: [:]][name] = lastNumber
    (count, bytes) = (count + 1, bytes + Self.memory(of: name, kind))
    switch kind {
    case .channel: registry.add(id, to: PubSubChannelName(name))
    case .pattern: registry.add(id, toAllLike: name)
    case .shardChannel: registry.add(id, to: PubSubChannelName(name, .shard))
    }
  }

  /// Removes a name, if it's there.
  private mutating func remove(_ name: Bytes, _ kind: Kind) {
    guard numbers[kind]?.removeValue(forKey: name) != nil else { return }
    (count, bytes) = (count - 1, bytes - Self.memory(of: name, kind))
    if count == 0 { registry.clientCount -= 1 }
    switch kind {
    case .channel: registry.remove(id, from: PubSubChannelName(name))
    case .pattern: registry.remove(id, fromAllLike: name)
    case .shardChannel: registry.remove(id, from: PubSubChannelName(name, .shard))
    }
  }

  // MARK: - Commands

  /// Returns the error for a command that the client can't send while it has subscriptions, or nil if it can.
  /// With RESP3 there is no such limit, because that protocol distinguishes messages from answers.
  func fault(of info: CommandInfo, version: Int) -> String? {
    if isMonitor, !info.isConnection || info.name == "multi" {
      return "ERR Replica can't interact with the keyspace"
    }
    guard version == 2, count > 0, !info.name.hasSuffix("subscribe"),
      !["ping", "quit", "reset"].contains(info.name)
    else { return nil }
    return
      "ERR Can't execute '\(info.name)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are "
      + "allowed in this context"
  }

  /// Runs a command that adds or removes subscriptions. Each name gets its own answer.
  mutating func change(_ request: Words, _ command: String, _ writer: inout RESPWriter) {
    let isLeaving = command.hasSuffix("unsubscribe")
    let kind = Kind(rawValue: String(command.dropLast(isLeaving ? 11 : 9))) ?? .channel
    let names = request.count > 1 ? Array(request.dropFirst()) : names(kind)
    if names.isEmpty { tell(command, .null, kind, &writer) }
    for name in names {
      if isLeaving {
        remove(name, kind)
      } else if let refusal = listen(to: name, kind) {
        writer.write(.error(refusal))
        continue
      }
      tell(command, .bulk(name), kind, &writer)
    }
  }

  /// Adds a name, or returns the error if it exceeds a limit.
  private mutating func listen(to name: Bytes, _ kind: Kind) -> String? {
    guard numbers[kind]?[name] == nil else { return nil }
    guard kind != .pattern || count(of: .pattern) < Self.patternCountMax else {
      return "ERR a client can listen to \(Self.patternCountMax) patterns"
    }
    guard bytes + Self.memory(of: name, kind) <= Self.bytesMax else {
      return "ERR the channels and patterns of this client take too much memory"
    }
    add(name, kind)
    return nil
  }

  /// Confirms a change. Shard channels are counted apart from the others.
  private func tell(_ command: String, _ name: Reply, _ kind: Kind, _ writer: inout RESPWriter) {
    let shards = count(of: .shardChannel)
    writer.write(push: [
      .bulk(command), name, .integer(Int64(kind == .shardChannel ? shards : count - shards)),
    ])
  }

  /// Answers MONITOR.
  mutating func monitor() -> Reply {
    guard isMonitor || registry.monitors.add(id) else {
      return .error("ERR this node already has \(MonitorClients.countMax) monitors")
    }
    isMonitor = true
    return .ok
  }

  /// Removes all subscriptions without an answer.
  mutating func removeAll() {
    for kind in Kind.allCases { for name in names(kind) { remove(name, kind) } }
    if isMonitor { registry.monitors.remove(id) }
    self = ClientSubscriptions(of: id, in: registry)
  }
}
