import RaftServer

/// The time in which a node has been without a leader for some seconds, and sends away the clients that need one.
///
/// Counter-example to only answering with errors: a leader is cut off from its peers, but not from its clients. Sentinel
/// and Cluster clients look for another node only when a connection breaks, so they never do.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class LeaderOutageMonitor: @unchecked Sendable {
  static let reason = "this node has had no leader for some seconds; use another node"

  private weak var replica: KeyValueReplica?
  /// Whether there was an outage at the last look. It spares all other requests the question.
  private var isLikely = false

  /// Starts to watch a replica, unless it has started already.
  func attach(to replica: KeyValueReplica, dismissing feed: ChangeFeed) {
    guard self.replica == nil else { return }
    (self.replica, isLikely) = (replica, true)
    replica.whileCutOff { [self, weak feed] in
      isLikely = true
      feed?.dismissClients(because: Self.reason)
    }
  }

  var isOn: Bool {
    if isLikely { isLikely = replica?.isCutOff ?? false }
    return isLikely
  }
}
