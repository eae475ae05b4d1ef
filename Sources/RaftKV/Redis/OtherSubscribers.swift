import RaftCore
import RaftServer

/// The numbers of subscribers at the other nodes, which in turn learn those of this node.
final class OtherSubscribers {
  let own: OwnCounts
  private let peers: PeerCounts
  private let settings: RedisSettings
  /// The patterns of the other nodes, by their keys.
  private var patterns = DenseTable<GlobPattern>()

  init(of replica: KeyValueReplica, settings: RedisSettings) {
    (own, peers, self.settings) = (replica.ownCounts, replica.peerCounts, settings)
  }

  /// Starts to follow the other nodes, and calls the handler after each change.
  func follow(_ handler: @escaping () -> Void) {
    peers.observe { [weak self] key in
      guard let self else { return }
      if key.first == Subscriptions.Kind.pattern.tag {
        patterns[key] = peers.contains(key) ? patterns[key] ?? GlobPattern(Bytes(key.dropFirst())) : nil
      }
      handler()
    }
  }

  var isEmpty: Bool { peers.isEmpty }
  /// Whether replies include these subscribers. Cluster clients ask each node, and add the replies up.
  var areCounted: Bool { settings.cluster().redisMode != .cluster }

  /// Tells the other nodes how many clients of this node subscribe to a name.
  func tell(_ count: Int, of name: Bytes, _ kind: Subscriptions.Kind) {
    own.set(count, for: [kind.tag] + name, weight: kind.weight)
  }

  func count(of channel: Channel) -> Int { peers.total(of: [channel.kind.subscription.tag] + channel.name) }

  /// Returns the names with subscribers, with repetitions.
  func names(_ kind: Subscriptions.Kind) -> [Bytes] {
    peers.keys.filter { $0.first == kind.tag }.map { Bytes($0.dropFirst()) }
  }

  /// Returns the number of times that the other nodes deliver a message on a channel.
  func receiverCount(of channel: Channel, _ meter: inout WorkMeter) -> Int {
    var total = count(of: channel)
    guard meter.refusal == nil, channel.kind == .plain else { return total }
    for (key, pattern) in patterns.entries where channel.matches(pattern, &meter) {
      total += peers.total(of: key)
    }
    return total
  }
}

extension Subscriptions.Kind {
  /// The first byte of a key between nodes.
  fileprivate var tag: UInt8 {
    switch self {
    case .channel: 0
    case .pattern: 1
    case .shardChannel: 2
    }
  }
}
