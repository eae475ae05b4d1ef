import RaftCore

/// The name of a channel, in one of two separate sets of names.
struct Channel: Hashable, Sendable {
  enum Kind: Hashable {
    case plain
    /// A channel of SPUBLISH and SSUBSCRIBE. No pattern matches it.
    case shard
  }

  let name: Bytes
  let kind: Kind

  init(_ name: Bytes, _ kind: Kind = .plain) { (self.name, self.kind) = (name, kind) }

  /// Returns the channel of a command that publishes. Returns nil for other commands, and for the channels on
  /// which only the node itself may speak.
  ///
  /// Counter-example to letting clients publish there: one of them announces its own address as the new master,
  /// and the other clients send it their passwords.
  init?(_ name: Bytes, publishedBy command: String) {
    guard command == "spublish" || command == "publish" && !SentinelChannels.contains(name) else {
      return nil
    }
    self.init(name, command == "publish" ? .plain : .shard)
  }
}

/// The channel subscriptions of a node's clients, by client number.
///
/// `@unchecked Sendable`: confined to the node's loop.
package final class Channels: @unchecked Sendable {
  /// The clients that subscribe to all commands.
  var monitors = Monitors()
  private var clients: [Channel: [UInt64]] = [:]
  private var patterns: [(text: Bytes, pattern: GlobPattern, clients: [UInt64])] = []
  /// The position of each pattern.
  private var places: [Bytes: Int] = [:]

  /// The budget for matching patterns in one turn of a client.
  private var budget = WorkMeter()
  private var isBudgetUsed = false

  package init() {}

  /// Ends a client's turn.
  func renewBudget() { if exchange(&isBudgetUsed, with: false) { budget = WorkMeter() } }

  var isEmpty: Bool { clients.isEmpty && patterns.isEmpty }
  var patternCount: Int { patterns.count }
  /// The clients that subscribe to any pattern.
  var patternClients: Set<UInt64> { Set(patterns.flatMap(\.clients)) }

  /// Returns the clients that may get messages on a channel whose name starts with some bytes.
  func clients(ofChannelsFrom start: Bytes) -> Set<UInt64> {
    let byPattern = patterns.filter {
      $0.pattern.prefix.starts(with: start) || start.starts(with: $0.pattern.prefix)
    }
    return Set(
      clients.filter { $0.key.name.starts(with: start) }.flatMap(\.value) + byPattern.flatMap(\.clients))
  }

  func add(_ client: UInt64, to channel: Channel) { clients[channel, default: []].append(client) }

  func remove(_ client: UInt64, from channel: Channel) {
    clients[channel]?.removeAll { $0 == client }
    if clients[channel]?.isEmpty == true { clients[channel] = nil }
  }

  func add(_ client: UInt64, toAllLike text: Bytes) {
    if let place = places[text] {
      patterns[place].clients.append(client)
    } else {
      places[text] = patterns.count
      patterns.append((text, GlobPattern(text), [client]))
    }
  }

  func remove(_ client: UInt64, fromAllLike text: Bytes) {
    guard let place = places[text] else { return }
    patterns[place].clients.removeAll { $0 == client }
    guard patterns[place].clients.isEmpty else { return }
    places[text] = nil
    // The last pattern takes its place.
    let last = patterns.removeLast()
    guard place < patterns.count else { return }
    patterns[place] = last
    places[last.text] = place
  }

  /// Returns the number of clients that subscribe to a channel by name.
  func count(of channel: Channel) -> Int { clients[channel]?.count ?? 0 }

  /// Returns the number of channels with subscribers.
  func nameCount(_ kind: Channel.Kind) -> Int { clients.keys.count { $0.kind == kind } }

  /// Returns the names of channels with subscribers, in the order of their bytes.
  func names(_ kind: Channel.Kind, like pattern: GlobPattern?) -> [Bytes] {
    isBudgetUsed = true
    return clients.keys.filter { $0.kind == kind }.map(\.name).filter { name in
      guard let pattern else { return true }
      return (try? pattern.matches(name, charging: &budget)) ?? false
    }.sorted { $0.lexicographicallyPrecedes($1) }
  }

  /// Returns the number of times that a message on a channel is delivered.
  func receiverCount(of channel: Channel) -> Int {
    isBudgetUsed = true
    return matching(channel, &budget).reduce(count(of: channel)) { $0 + $1.clients.count }
  }

  /// Returns the patterns that match a channel. They share one budget, and the ones beyond it don't match.
  ///
  /// Counter-example to a budget for each pattern or message: a client subscribes to patterns like `*aaaa…b`,
  /// and publishes thousands of times on a channel of many `a`s. The node then does nothing else for minutes.
  private func matching(_ channel: Channel, _ meter: inout WorkMeter) -> [(
    text: Bytes, pattern: GlobPattern, clients: [UInt64]
  )] {
    guard meter.refusal == nil, channel.kind == .plain else { return [] }
    return patterns.filter {
      // Most patterns differ from the channel in their first bytes, which costs little.
      (try? meter.charge(8 + $0.pattern.prefix.count / 2)) != nil
        && channel.name.starts(with: $0.pattern.prefix)
        && (try? $0.pattern.matches(channel.name, charging: &meter)) ?? false
    }
  }

  /// Returns the clients that receive a message, each with the pattern that matched; nil if the client
  /// subscribes by name.
  func receivers(of channel: Channel, _ meter: inout WorkMeter) -> [(client: UInt64, pattern: Bytes?)] {
    (clients[channel] ?? []).map { ($0, nil) }
      + matching(channel, &meter).flatMap { entry in
        entry.clients.map { ($0, entry.text) }
      }
  }
}

extension Channels {
  /// Returns the reply to PUBSUB, which covers the clients of this node only.
  func reply(to request: Words) -> Reply {
    let kind: Channel.Kind = request[1].lowered.hasPrefix("shard") ? .shard : .plain
    switch (request[1].lowered, request.count) {
    case ("channels", 2...3), ("shardchannels", 2...3):
      let pattern = request.count == 3 ? GlobPattern(request[2]) : nil
      return .array(names(kind, like: pattern).map { .bulk($0) })
    case ("numsub", _), ("shardnumsub", _):
      return .array(
        request.dropFirst(2).flatMap { [.bulk($0), .integer(Int64(count(of: Channel($0, kind))))] })
    case ("numpat", 2): return .integer(Int64(patternCount))
    case ("channels", _), ("shardchannels", _), ("numpat", _):
      return .error("ERR wrong number of arguments for 'pubsub|\(request[1].lowered)' command")
    default: return .unknownSubcommand(request)
    }
  }
}
