import RaftCore

/// This node's copies of the ``SubscriberCountBroadcaster`` of its peers. Use it on the loop.
final class PeerSubscriberCounts {
  private final class PeerEntry {
    let peer: NodeID
    var table = SubscriberCountTable()
    /// The number of the latest update.
    var number: UInt64 = 0
    /// A silent peer doesn't count. Its copy stays, because it sends no new one if its link survives.
    var isReachable = true
    /// The number of further beats for which the latest update counts as recent.
    var recentBeats = 0

    init(of peer: NodeID) { self.peer = peer }
  }

  /// The number of beats for which an update counts as recent.
  static let recentBeats = 10

  private var copies: [PeerEntry] = []
  private var observers: [(Bytes) -> Void] = []

  /// Whether no peer has a count, not even a silent one.
  var isEmpty: Bool { copies.allSatisfy { $0.table.counts.entries.isEmpty } }

  /// Returns whether any peer has a key, even a silent one.
  func contains(_ key: Bytes) -> Bool { copies.contains { $0.table.counts[key] != nil } }

  /// The keys of the reachable peers, with repetitions.
  var keys: [Bytes] { copies.flatMap { $0.isReachable ? $0.table.counts.entries.map(\.key) : [] } }

  /// Returns the sum of a key's counts at the reachable peers.
  func total(of key: Bytes, except others: [NodeID] = []) -> Int {
    copies.reduce(0) {
      $1.isReachable && !others.contains($1.peer) ? $0 + Int($1.table.counts[key] ?? 0) : $0
    }
  }

  /// Whether the counts of any peer have changed recently.
  var hasRecentChanges: Bool { copies.contains { $0.recentBeats > 0 } }

  /// Returns the reachable peers that have a wanted key, or whose counts have changed recently.
  ///
  /// - Parameter hasWantedKey: Is called for each peer, with a function that says whether that peer has a key.
  func audience(where hasWantedKey: ((Bytes) -> Bool) -> Bool) -> PubSubDeliveringNodes {
    var audience = PubSubDeliveringNodes()
    for copy in copies where copy.isReachable {
      if hasWantedKey({ copy.table.counts[$0] != nil }) {
        audience.subscribed.append(copy.peer)
      } else if copy.recentBeats > 0 {
        audience.changing.append(copy.peer)
      }
    }
    return audience
  }

  /// Passes all keys to an observer, and from then on each key whose count has changed.
  func observe(_ observer: @escaping (Bytes) -> Void) {
    observers.append(observer)
    for copy in copies { for entry in copy.table.counts.entries { observer(entry.key) } }
  }

  func take(_ update: SubscriberCountUpdate, from peer: NodeID) -> SubscriberCountAck {
    if update.previous == 0 {
      drop(peer)
      copies.append(PeerEntry(of: peer))
    }
    guard let copy = copies.first(where: { $0.peer == peer }),
      copy.number == update.previous || copy.number == update.number
    else {
      // The lost update may have emptied the table, and then no other one follows.
      drop(peer)
      return SubscriberCountAck(number: update.number, isAccepted: false)
    }
    (copy.number, copy.isReachable) = (update.number, true)
    copy.recentBeats = Self.recentBeats
    for (key, count) in update.counts where copy.table.set(count, for: key) { report(key) }
    return SubscriberCountAck(number: update.number, isAccepted: true)
  }

  func drop(_ peer: NodeID) {
    guard let place = copies.firstIndex(where: { $0.peer == peer }) else { return }
    for entry in copies.remove(at: place).table.counts.entries { report(entry.key) }
  }

  func beat(isReachable: (NodeID) -> Bool) {
    for copy in copies {
      copy.isReachable = isReachable(copy.peer)
      copy.recentBeats = max(copy.recentBeats - 1, 0)
    }
  }

  private func report(_ key: Bytes) { for observer in observers { observer(key) } }
}
