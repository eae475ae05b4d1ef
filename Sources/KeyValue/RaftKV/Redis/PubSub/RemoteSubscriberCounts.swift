import RaftCore
import RaftServer

/// The numbers of subscribers at the other nodes, which in turn learn those of this node.
final class RemoteSubscriberCounts {
  let own: SubscriberCountBroadcaster
  private let counts: PeerSubscriberCounts
  private let settings: RedisSettings
  /// The patterns of the other nodes, by their keys.
  private var patterns = DeterministicDictionary<GlobPattern>()

  /// The start of the keys between nodes. For the channels of owners, it is a byte 3 and their namespace with its length.
  private let prefix: Bytes

  init(of replica: KeyValueReplica, settings: RedisSettings, namespace: Bytes?) {
    (own, counts, self.settings) = (replica.pubSub.ownCounts, replica.pubSub.peerCounts, settings)
    var writer = ByteWriter()
    if let namespace {
      writer.write(3 as UInt8)
      writer.write(namespace)
    }
    prefix = writer.bytes
  }

  private func key(of name: Bytes, _ kind: ClientSubscriptions.Kind) -> Bytes { prefix + [kind.tag] + name }

  /// Returns the name in a key; nil if it is of another kind, or belongs to other channels.
  private func name(in key: Bytes, _ kind: ClientSubscriptions.Kind) -> Bytes? {
    guard key.count > prefix.count, key[prefix.count] == kind.tag, key.starts(with: prefix) else {
      return nil
    }
    return Bytes(key.dropFirst(prefix.count + 1))
  }

  /// Starts to follow the other nodes, and calls the handler after each change.
  func follow(_ handler: @escaping () -> Void) {
    counts.observe { [weak self] key in
      guard let self else { return }
      if let name = name(in: key, .pattern) {
        patterns[key] = counts.contains(key) ? patterns[key] ?? GlobPattern(name) : nil
      }
      handler()
    }
  }

  /// Whether the other nodes have no subscribers, and have had none recently.
  var isEmpty: Bool { counts.isEmpty && !counts.hasRecentChanges }
  /// Whether replies include these subscribers. Cluster clients ask each node, and add the replies up.
  var areCounted: Bool { settings.cluster().redisMode != .cluster }

  /// Tells the other nodes how many clients of this node subscribe to a name.
  func tell(_ count: Int, of name: Bytes, _ kind: ClientSubscriptions.Kind) {
    own.set(count, for: key(of: name, kind), weight: kind.weight)
  }

  func count(of channel: PubSubChannelName) -> Int { counts.total(of: key(of: channel)) }

  /// Returns the names with subscribers, with repetitions.
  func names(_ kind: ClientSubscriptions.Kind) -> [Bytes] {
    counts.keys.compactMap { name(in: $0, kind) }
  }

  /// Returns the number of subscriptions to a channel, by name or pattern, at all other nodes except some.
  func receiverCount(of channel: PubSubChannelName, except peers: [NodeID], _ meter: inout WorkMeter) -> Int {
    var total = counts.total(of: key(of: channel), except: peers)
    guard meter.refusal == nil, channel.kind == .plain else { return total }
    for (key, pattern) in patterns.entries where channel.matches(pattern, &meter) {
      total += counts.total(of: key, except: peers)
    }
    return total
  }

  /// Returns the nodes that may deliver a message on one of some channels. Beyond the budget, that includes all nodes.
  func audience(of channels: [PubSubChannelName], _ meter: inout WorkMeter) -> PubSubDeliveringNodes {
    counts.audience { has in
      channels.contains { channel in
        if meter.refusal != nil || has(key(of: channel)) { return true }
        return channel.kind == .plain
          && patterns.entries.contains {
            channel.matches($0.value, &meter) ? has($0.key) : meter.refusal != nil
          }
      }
    }
  }

  private func key(of channel: PubSubChannelName) -> Bytes {
    key(of: channel.name, channel.kind.subscription)
  }
}

extension ClientSubscriptions.Kind {
  /// The byte before the name in a key between nodes.
  fileprivate var tag: UInt8 {
    switch self {
    case .channel: 0
    case .pattern: 1
    case .shardChannel: 2
    }
  }
}
