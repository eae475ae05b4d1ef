import RaftCore

// SUBSCRIBE and related commands.

/// The subscriptions of a client, in the order in which it made them.
struct Subscriptions: Sendable {
  var channels: [Bytes] = []
  var patterns: [Bytes] = []

  /// The maximum number of channels and patterns together.
  static let countMax = 10_000

  var count: Int { channels.count + patterns.count }
  /// The memory use in bytes. Each byte of a pattern takes about 100 bytes once it's parsed.
  var bytes: Int {
    channels.reduce(0) { $0 + $1.count + 128 } + patterns.reduce(0) { $0 + 100 * $1.count + 128 }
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
      let all = isPattern ? subscriptions.patterns : subscriptions.channels
      for channel in names.isEmpty ? all : Array(names) { leave(channel, isPattern: isPattern) }
      guard names.isEmpty, all.isEmpty else { return }
      writer.write(push: [.bulk(name), .null, .integer(Int64(subscriptions.count))])
    }
  }

  private mutating func listen(to channel: Bytes, isPattern: Bool) {
    let isNew = !(isPattern ? subscriptions.patterns : subscriptions.channels).contains(channel)
    guard !isNew || subscriptions.count < Subscriptions.countMax else {
      return writer.write(
        .error("ERR a client can listen to \(Subscriptions.countMax) channels and patterns"))
    }
    if isNew, isPattern {
      subscriptions.patterns.append(channel)
      channels.add(id, toAllLike: channel)
    } else if isNew {
      subscriptions.channels.append(channel)
      channels.add(id, to: channel)
    }
    tell(isPattern ? "psubscribe" : "subscribe", channel)
  }

  private mutating func leave(_ channel: Bytes, isPattern: Bool) {
    if isPattern {
      if let place = subscriptions.patterns.firstIndex(of: channel) {
        subscriptions.patterns.remove(at: place)
        channels.remove(id, fromAllLike: channel)
      }
    } else if let place = subscriptions.channels.firstIndex(of: channel) {
      subscriptions.channels.remove(at: place)
      channels.remove(id, from: channel)
    }
    tell(isPattern ? "punsubscribe" : "unsubscribe", channel)
  }

  private mutating func tell(_ word: String, _ channel: Bytes) {
    writer.write(push: [.bulk(word), .bulk(channel), .integer(Int64(subscriptions.count))])
  }

  /// Removes all subscriptions without an answer.
  mutating func leaveAll() {
    for channel in subscriptions.channels { channels.remove(id, from: channel) }
    for pattern in subscriptions.patterns { channels.remove(id, fromAllLike: pattern) }
    subscriptions = Subscriptions()
  }

  /// Returns a message in the client's protocol.
  func encoded(message: Bytes, of channel: Bytes, for pattern: Bytes?) -> Bytes {
    let parts: [Reply] =
      pattern.map { [.bulk("pmessage"), .bulk($0), .bulk(channel), .bulk(message)] }
      ?? [.bulk("message"), .bulk(channel), .bulk(message)]
    return RESPWriter.encoded(push: parts, version: session.version)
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
