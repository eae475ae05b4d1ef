import RaftCore
import RaftServer

/// The numbers of subscribers at the other nodes, which in turn learn those of this node.
final class RemoteSubscriberCounts {
  let own: SubscriberCountBroadcaster
  private let counts: PeerSubscriberCounts
  private let settings: RedisSettings
  /// The patterns of the other nodes, by their keys.
  private var patterns = DeterministicDictionary<GlobPattern>()

  init(of replica: KeyValueReplica, settings: RedisSettings) {
    (own, counts, self.settings) = (replica.ownCounts, replica.peerCounts, settings)
  }

  /// Starts to follow the other nodes, and calls the handler after each change.
  func follow(_ handler: @escaping () -> Void) {
    counts.observe { [weak self] key in
      guard let self else { return }
      if key.first == ClientSubscriptions.Kind.pattern.tag {
        patterns[key] = counts.contains(key) ? patterns[key] ?? GlobPattern(Bytes(key.dropFirst())) : nil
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
    own.set(count, for: [kind.tag] + name, weight: kind.weight)
  }

  func count(of channel: PubSubChannelName) -> Int { counts.total(of: Self.key(of: channel)) }

  /// Returns the names with subscribers, with repetitions.
  func names(_ kind: ClientSubscriptions.Kind) -> [Bytes] {
    counts.keys.filter { $0.first == kind.tag }.map { Bytes($0.dropFirst()) }
  }

  /// Returns the number of subscriptions to a channel, by name or pattern, at all other nodes except some.
  func receiverCount(of channel: PubSubChannelName, except peers: [NodeID], _ meter: inout WorkMeter) -> Int {
    var total = counts.total(of: Self.key(of: channel), except: peers)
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
        if meter.refusal != nil || has(Self.key(of: channel)) { return true }
        return channel.kind == .plain
          && patterns.entries.contains {
            channel.matches($0.value, &meter) ? has($0.key) : meter.refusal != nil
          }
      }
    }
  }

  private static func key(of channel: PubSubChannelName) -> Bytes {
    [channel.kind.subscription.tag] + channel.name
  }
}

extension ClientSubscriptions.Kind {
  /// The first byte of a key between nodes.
  fileprivate var tag: UInt8 {
    switch self {
    case .channel: 0
    case .pattern: 1
    case .shardChannel: 2
    }
  }
}
