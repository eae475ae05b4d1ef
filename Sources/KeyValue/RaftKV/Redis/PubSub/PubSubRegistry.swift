import RaftCore
import RaftServer

/// The name of a channel, in one of two separate sets of names.
struct PubSubChannelName: Hashable, Sendable {
  enum Kind: Hashable {
    case plain
    /// A channel of SPUBLISH and SSUBSCRIBE. No pattern matches it.
    case shard

    var subscription: ClientSubscriptions.Kind { self == .plain ? .channel : .shardChannel }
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

  /// The number that stands for the channel in reports of deliveries.
  var digest: UInt64 { XXH3.hash(name) ^ (kind == .plain ? 0 : 1) }

  /// Returns whether a pattern matches within a budget.
  func matches(_ pattern: GlobPattern, _ meter: inout WorkMeter) -> Bool {
    // Most patterns differ from the channel in their first bytes, which costs little.
    (try? meter.charge(8 + pattern.prefix.count / 2)) != nil && name.starts(with: pattern.prefix)
      && (try? pattern.matches(name, charging: &meter)) ?? false
  }
}

/// The subscriptions of a node's clients to the shared channels, or to those of one ``OwnedServer``, by client number.
///
/// `@unchecked Sendable`: confined to the node's loop.
package final class PubSubRegistry: @unchecked Sendable {
  /// The clients that subscribe to all commands.
  var monitors = MonitorClients()
  private var clients: [PubSubChannelName: [UInt64]] = [:]
  private var patterns = DeterministicDictionary<Pattern>()
  private var others: RemoteSubscriberCounts?
  /// Whether any node has a subscriber, or may have had one a moment ago. It is stored, because every group asks.
  private(set) var hasSubscribers = false
  /// The number of this node's clients that have subscriptions.
  var clientCount = 0
  /// The group whose replies are being written, and its reported deliveries.
  private(set) var reported: (revision: UInt64, tally: PubSubDeliveryTally)?

  private final class Pattern {
    let glob: GlobPattern
    var clients: [UInt64] = []

    init(_ text: Bytes) { glob = GlobPattern(text) }
  }

  /// The budget for matching patterns in one turn of a client.
  private var budget = WorkMeter()
  private var isBudgetUsed = false

  package init() {}

  /// Starts to exchange the numbers of subscribers with the other nodes, unless it has started already.
  ///
  /// - Parameter namespace: The one whose owners have these channels; nil for the shared channels.
  func attach(to replica: KeyValueReplica, settings: RedisSettings, namespace: Bytes? = nil) {
    guard others == nil else { return }
    others = RemoteSubscriberCounts(of: replica, settings: settings, namespace: namespace)
    // The handler ends with `others`. A weak reference would slow down the counting of references in each request.
    others?.follow { [unowned self] in noteChange() }
  }

  /// The subscribers of other nodes, if there are any that replies include.
  private var counted: RemoteSubscriberCounts? { others.flatMap { !$0.isEmpty && $0.areCounted ? $0 : nil } }

  /// The edition of this node's counts that a confirmation must wait for; 0 if there is none.
  var pendingEdition: UInt64 { others.flatMap { $0.areCounted ? $0.own.pendingEdition : nil } ?? 0 }

  private func noteChange() { hasSubscribers = !isEmpty || others?.isEmpty == false }

  private func note(_ count: Int, of name: Bytes, _ kind: ClientSubscriptions.Kind) {
    others?.tell(count, of: name, kind)
    noteChange()
  }

  /// Ends a client's turn.
  func renewBudget() { if exchange(&isBudgetUsed, with: false) { budget = WorkMeter() } }

  var isEmpty: Bool { clients.isEmpty && patterns.entries.isEmpty }
  var patternCount: Int { patterns.entries.count }
  /// The clients that subscribe to any pattern.
  var patternClients: Set<UInt64> { Set(patterns.entries.flatMap(\.value.clients)) }

  /// Returns the clients that may get messages on a channel whose name starts with some bytes.
  func clients(ofChannelsFrom start: Bytes) -> Set<UInt64> {
    let byPattern = patterns.entries.map(\.value).filter {
      $0.glob.prefix.starts(with: start) || start.starts(with: $0.glob.prefix)
    }
    return Set(
      clients.filter { $0.key.name.starts(with: start) }.flatMap(\.value) + byPattern.flatMap(\.clients))
  }

  func add(_ client: UInt64, to channel: PubSubChannelName) {
    clients[channel, default: []].append(client)
    note(count(of: channel), of: channel.name, channel.kind.subscription)
  }

  func remove(_ client: UInt64, from channel: PubSubChannelName) {
    clients[channel]?.removeAll { $0 == client }
    if clients[channel]?.isEmpty == true { clients[channel] = nil }
    note(count(of: channel), of: channel.name, channel.kind.subscription)
  }

  func add(_ client: UInt64, toAllLike text: Bytes) {
    let pattern = patterns[text] ?? Pattern(text)
    pattern.clients.append(client)
    patterns[text] = pattern
    note(pattern.clients.count, of: text, .pattern)
  }

  func remove(_ client: UInt64, fromAllLike text: Bytes) {
    guard let pattern = patterns[text] else { return }
    pattern.clients.removeAll { $0 == client }
    if pattern.clients.isEmpty { patterns[text] = nil }
    note(pattern.clients.count, of: text, .pattern)
  }

  /// Returns the number of this node's clients that subscribe to a channel by name.
  func count(of channel: PubSubChannelName) -> Int { clients[channel]?.count ?? 0 }

  /// Returns the number of channels with subscribers at this node.
  func nameCount(_ kind: PubSubChannelName.Kind) -> Int { clients.keys.count { $0.kind == kind } }

  /// Returns the names of channels with subscribers at any node, in the order of their bytes.
  func names(_ kind: PubSubChannelName.Kind, like pattern: GlobPattern?) -> [Bytes] {
    isBudgetUsed = true
    let own = clients.keys.filter { $0.kind == kind }.map(\.name)
    return Set(own + (counted?.names(kind.subscription) ?? [])).filter { name in
      guard let pattern else { return true }
      return (try? pattern.matches(name, charging: &budget)) ?? false
    }.sorted { $0.lexicographicallyPrecedes($1) }
  }

  /// Returns the other nodes that may deliver a message on one of some channels.
  func audience(of channels: [PubSubChannelName]) -> PubSubDeliveringNodes {
    noteChange()
    isBudgetUsed = true
    return counted?.audience(of: channels, &budget) ?? PubSubDeliveringNodes()
  }

  /// Runs `body`, in which ``receiverCount(of:)`` goes by the deliveries of a group.
  func counting(by tally: PubSubDeliveryTally, at revision: UInt64, _ body: () -> Void) {
    reported = (revision, tally)
    hasSubscribers = true
    body()
    reported = nil
    noteChange()
  }

  /// Returns the number of times that all nodes deliver a message on a channel. For a node without a report, that is the
  /// number of its current subscribers.
  func receiverCount(of channel: PubSubChannelName) -> Int {
    isBudgetUsed = true
    var total = reported?.tally.count(on: channel.digest) ?? 0
    if reported?.tally.includesOwn != true {
      total += matching(channel, &budget).reduce(count(of: channel)) { $0 + $1.value.clients.count }
    }
    return total + (counted?.receiverCount(of: channel, except: reported?.tally.peers ?? [], &budget) ?? 0)
  }

  /// Returns the patterns that match a channel. They share one budget, and the ones beyond it don't match.
  ///
  /// Counter-example to a budget for each pattern or message: a client subscribes to patterns like `*aaaa…b`,
  /// and publishes thousands of times on a channel of many `a`s. The node then does nothing else for minutes.
  private func matching(_ channel: PubSubChannelName, _ meter: inout WorkMeter) -> [(
    key: Bytes, value: Pattern
  )] {
    guard meter.refusal == nil, channel.kind == .plain else { return [] }
    return patterns.entries.filter { channel.matches($0.value.glob, &meter) }
  }

  /// Returns the clients that receive a message, each with the pattern that matched; nil if the client
  /// subscribes by name.
  func receivers(of channel: PubSubChannelName, _ meter: inout WorkMeter) -> [(
    client: UInt64, pattern: Bytes?
  )] {
    (clients[channel] ?? []).map { ($0, nil) }
      + matching(channel, &meter).flatMap { entry in
        entry.value.clients.map { ($0, entry.key) }
      }
  }
}

extension PubSubRegistry {
  /// Returns the reply to PUBSUB.
  func reply(to request: Words) -> Reply {
    let kind: PubSubChannelName.Kind = request[1].lowered.hasPrefix("shard") ? .shard : .plain
    switch (request[1].lowered, request.count) {
    case ("channels", 2...3), ("shardchannels", 2...3):
      let pattern = request.count == 3 ? GlobPattern(request[2]) : nil
      return .array(names(kind, like: pattern).map { .bulk($0) })
    case ("numsub", _), ("shardnumsub", _):
      return .array(
        request.dropFirst(2).flatMap { name -> [Reply] in
          let channel = PubSubChannelName(name, kind)
          return [.bulk(name), .integer(Int64(count(of: channel) + (counted?.count(of: channel) ?? 0)))]
        })
    case ("numpat", 2):
      return .integer(Int64(Set(patterns.entries.map(\.key) + (counted?.names(.pattern) ?? [])).count))
    case ("channels", _), ("shardchannels", _), ("numpat", _):
      return .error("ERR wrong number of arguments for 'pubsub|\(request[1].lowered)' command")
    default: return .otherSubcommand(request)
    }
  }
}
