import RaftCore

// SUBSCRIBE and related commands.

/// The subscriptions of a client, in the order in which it made them.
struct Subscriptions: Sendable {
  /// The names, each with a number for its order. Searching a list for each name would take quadratic time.
  private(set) var channels: [Bytes: Int] = [:]
  private(set) var patterns: [Bytes: Int] = [:]
  private var lastNumber = 0
  /// The memory use in bytes.
  private(set) var bytes = 0

  /// The maximum number of channels and patterns together.
  static let countMax = 10_000
  /// The maximum memory use in bytes.
  static let bytesMax = 64 << 20

  init() {}

  var count: Int { channels.count + patterns.count }

  /// Returns the memory for a name. Each byte of a pattern takes up to 100 bytes once it's parsed.
  static func memory(of name: Bytes, isPattern: Bool) -> Int { (isPattern ? 100 : 1) * name.count + 128 }

  func names(isPattern: Bool) -> [Bytes] {
    let numbers = isPattern ? patterns : channels
    return numbers.sorted { $0.value < $1.value }.map { $0.key }
  }

  /// Adds a name that is new.
  mutating func add(_ name: Bytes, isPattern: Bool) {
    lastNumber += 1
    if isPattern { patterns[name] = lastNumber } else { channels[name] = lastNumber }
    bytes += Self.memory(of: name, isPattern: isPattern)
  }

  /// Removes a name, or returns false if it isn't there.
  mutating func remove(_ name: Bytes, isPattern: Bool) -> Bool {
    let number = isPattern ? patterns.removeValue(forKey: name) : channels.removeValue(forKey: name)
    if number != nil { bytes -= Self.memory(of: name, isPattern: isPattern) }
    return number != nil
  }
}

extension RESPConnection {
  /// The commands that a client may send while it has subscriptions. With RESP3 there is no such limit,
  /// because that protocol distinguishes messages from answers.
  private static let allowedWhileListening: Set<String> = [
    "subscribe", "unsubscribe", "psubscribe", "punsubscribe", "ping", "quit", "reset",
  ]

  /// Returns the error for a command that the client can't send while it has subscriptions, or nil if it can.
  func listeningFault(_ info: CommandInfo) -> String? {
    guard session.version == 2, subscriptions.count > 0, !Self.allowedWhileListening.contains(info.name)
    else {
      return nil
    }
    return
      "ERR Can't execute '\(info.name)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are "
      + "allowed in this context"
  }

  /// Runs a command that adds or removes subscriptions. Each name gets its own answer.
  mutating func changeSubscriptions(_ request: Words, _ name: String) {
    let names = request.dropFirst()
    switch name {
    case "subscribe":
      for channel in names { listen(to: channel, isPattern: false) }
    case "psubscribe":
      for pattern in names { listen(to: pattern, isPattern: true) }
    default:
      let isPattern = name == "punsubscribe"
      let meant: [Bytes] = names.isEmpty ? subscriptions.names(isPattern: isPattern) : Array(names)
      for channel in meant { leave(channel, isPattern: isPattern) }
      guard meant.isEmpty else { return }
      writer.write(push: [.bulk(name), .null, .integer(Int64(subscriptions.count))])
    }
  }

  private mutating func listen(to channel: Bytes, isPattern: Bool) {
    let isNew = (isPattern ? subscriptions.patterns[channel] : subscriptions.channels[channel]) == nil
    guard !isNew || subscriptions.count < Subscriptions.countMax else {
      return writer.write(
        .error("ERR a client can listen to \(Subscriptions.countMax) channels and patterns"))
    }
    if isNew {
      let bytes = subscriptions.bytes + Subscriptions.memory(of: channel, isPattern: isPattern)
      guard bytes <= Subscriptions.bytesMax else {
        return writer.write(.error("ERR the channels and patterns of this client take too much memory"))
      }
      subscriptions.add(channel, isPattern: isPattern)
      if isPattern { channels.add(id, toAllLike: channel) } else { channels.add(id, to: channel) }
    }
    tell(isPattern ? "psubscribe" : "subscribe", channel)
  }

  private mutating func leave(_ channel: Bytes, isPattern: Bool) {
    if subscriptions.remove(channel, isPattern: isPattern) {
      if isPattern { channels.remove(id, fromAllLike: channel) } else { channels.remove(id, from: channel) }
    }
    tell(isPattern ? "punsubscribe" : "unsubscribe", channel)
  }

  private mutating func tell(_ word: String, _ channel: Bytes) {
    writer.write(push: [.bulk(word), .bulk(channel), .integer(Int64(subscriptions.count))])
  }

  /// Removes all subscriptions without an answer.
  mutating func leaveAll() {
    for channel in subscriptions.channels.keys { channels.remove(id, from: channel) }
    for pattern in subscriptions.patterns.keys { channels.remove(id, fromAllLike: pattern) }
    subscriptions = Subscriptions()
  }

  /// Returns the reply to PUBSUB, which covers the clients of this node only.
  func describeChannels(_ request: Words) -> Reply {
    switch (Self.lowered(request[1]), request.count) {
    case ("channels", 2...3):
      let pattern = request.count == 3 ? GlobPattern(request[2]) : nil
      return .array(channels.names(like: pattern).map { .bulk($0) })
    case ("numsub", _):
      return .array(request.dropFirst(2).flatMap { [.bulk($0), .integer(Int64(channels.count(of: $0)))] })
    case ("numpat", 2): return .integer(Int64(channels.patternCount))
    case ("channels", _), ("numpat", _):
      return .error("ERR wrong number of arguments for 'pubsub|\(Self.lowered(request[1]))' command")
    default: return Self.unknownSubcommand(request)
    }
  }
}
