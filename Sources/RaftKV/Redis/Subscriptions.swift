import RaftCore

/// The subscriptions of a client, in the order in which it made them, and the commands that change them.
struct Subscriptions: Sendable {
  private let id: UInt64
  /// The subscriptions of all clients of the node.
  let registry: Channels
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

  init(of id: UInt64, in registry: Channels) { (self.id, self.registry) = (id, registry) }

  var count: Int { channels.count + patterns.count }

  /// Returns the memory for a name. Each byte of a pattern takes up to 100 bytes once it's parsed.
  static func memory(of name: Bytes, isPattern: Bool) -> Int { (isPattern ? 100 : 1) * name.count + 128 }

  func names(isPattern: Bool) -> [Bytes] {
    let numbers = isPattern ? patterns : channels
    return numbers.sorted { $0.value < $1.value }.map { $0.key }
  }

  /// Adds a name that is new.
  private mutating func add(_ name: Bytes, isPattern: Bool) {
    lastNumber += 1
    if isPattern { patterns[name] = lastNumber } else { channels[name] = lastNumber }
    bytes += Self.memory(of: name, isPattern: isPattern)
  }

  /// Removes a name, or returns false if it isn't there.
  private mutating func remove(_ name: Bytes, isPattern: Bool) -> Bool {
    let number = isPattern ? patterns.removeValue(forKey: name) : channels.removeValue(forKey: name)
    if number != nil { bytes -= Self.memory(of: name, isPattern: isPattern) }
    return number != nil
  }

  // MARK: - Commands

  /// The commands that a client may send while it has subscriptions. With RESP3 there is no such limit,
  /// because that protocol distinguishes messages from answers.
  private static let allowedWhileListening: Set<String> = [
    "subscribe", "unsubscribe", "psubscribe", "punsubscribe", "ping", "quit", "reset",
  ]

  /// Returns the error for a command that the client can't send while it has subscriptions, or nil if it can.
  func fault(of info: CommandInfo, version: Int) -> String? {
    guard version == 2, count > 0, !Self.allowedWhileListening.contains(info.name)
    else {
      return nil
    }
    return
      "ERR Can't execute '\(info.name)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are "
      + "allowed in this context"
  }

  /// Runs a command that adds or removes subscriptions. Each name gets its own answer.
  mutating func change(_ request: Words, _ name: String, _ writer: inout RESPWriter) {
    let names = request.dropFirst()
    switch name {
    case "subscribe":
      for channel in names { listen(to: channel, isPattern: false, &writer) }
    case "psubscribe":
      for pattern in names { listen(to: pattern, isPattern: true, &writer) }
    default:
      let isPattern = name == "punsubscribe"
      let meant: [Bytes] = names.isEmpty ? self.names(isPattern: isPattern) : Array(names)
      for channel in meant { leave(channel, isPattern: isPattern, &writer) }
      guard meant.isEmpty else { return }
      writer.write(push: [.bulk(name), .null, .integer(Int64(count))])
    }
  }

  private mutating func listen(to channel: Bytes, isPattern: Bool, _ writer: inout RESPWriter) {
    let isNew = (isPattern ? patterns[channel] : channels[channel]) == nil
    guard !isNew || count < Self.countMax else {
      return writer.write(
        .error("ERR a client can listen to \(Self.countMax) channels and patterns"))
    }
    if isNew {
      let bytes = self.bytes + Self.memory(of: channel, isPattern: isPattern)
      guard bytes <= Self.bytesMax else {
        return writer.write(.error("ERR the channels and patterns of this client take too much memory"))
      }
      add(channel, isPattern: isPattern)
      if isPattern { registry.add(id, toAllLike: channel) } else { registry.add(id, to: channel) }
    }
    tell(isPattern ? "psubscribe" : "subscribe", channel, &writer)
  }

  private mutating func leave(_ channel: Bytes, isPattern: Bool, _ writer: inout RESPWriter) {
    if remove(channel, isPattern: isPattern) {
      if isPattern { registry.remove(id, fromAllLike: channel) } else { registry.remove(id, from: channel) }
    }
    tell(isPattern ? "punsubscribe" : "unsubscribe", channel, &writer)
  }

  private func tell(_ word: String, _ channel: Bytes, _ writer: inout RESPWriter) {
    writer.write(push: [.bulk(word), .bulk(channel), .integer(Int64(count))])
  }

  /// Removes all subscriptions without an answer.
  mutating func removeAll() {
    for channel in channels.keys { registry.remove(id, from: channel) }
    for pattern in patterns.keys { registry.remove(id, fromAllLike: pattern) }
    self = Subscriptions(of: id, in: registry)
  }

}
