import RaftCore

/// Counts that this node tells its peers outside the log, such as the subscribers of each channel. Use it on the loop.
final class SubscriberCountBroadcaster {
  /// The time after which the next beat ends a wait for a peer, in milliseconds.
  static let patience: UInt64 = 300

  var send: (SubscriberCountUpdate, NodeID) -> Void = { _, _ in }
  /// Has ``flush()`` called after the current turn, so that its changes share an update.
  var scheduleFlush: () -> Void = {}
  /// The peers for which no client waits.
  var unawaited: [NodeID] = []

  private var table = SubscriberCountTable()
  /// The number of changes so far.
  private var edition: UInt64 = 0
  private var lastNumber: UInt64 = 0
  private var senders: [SubscriberCountSender] = []
  private var waiters: [(edition: UInt64, since: UInt64, handler: () -> Void)] = []
  private var isFlushScheduled = false
  /// Whether all peers had all changes at the last flush.
  private(set) var isSettled = true

  /// Sets a count. Each byte of the key takes `weight` bytes at a peer.
  func set(_ count: Int, for key: Bytes, weight: Int = 1) {
    guard table.set(UInt32(clamping: count), for: key, weight: weight), !senders.isEmpty else { return }
    edition += 1
    for sender in senders { sender.noteChange(of: key, in: table, edition: edition) }
    if !exchange(&isFlushScheduled, with: true) { scheduleFlush() }
  }

  /// The current edition, if a peer is about to get it.
  var pendingEdition: UInt64? { edition < firstAwaited ? nil : edition }

  private var firstAwaited: UInt64 {
    senders.compactMap { $0.isLate || unawaited.contains($0.peer) ? nil : $0.lackedEdition }.min() ?? .max
  }

  /// Calls the handler once each peer has an edition, or is late. The time is in milliseconds.
  func whenKnown(_ edition: UInt64, now: UInt64, then handler: @escaping () -> Void) {
    if edition < firstAwaited { handler() } else { waiters.append((edition, now, handler)) }
  }

  func flush() {
    isFlushScheduled = false
    for sender in senders {
      if let update = sender.takeUpdate(from: table, lastNumber: &lastNumber) { send(update, sender.peer) }
    }
    isSettled = senders.allSatisfy { $0.lackedEdition == nil }
    let first = firstAwaited
    let ready = waiters.filter { $0.edition < first }
    waiters.removeAll { $0.edition < first }
    for waiter in ready { waiter.handler() }
  }

  /// Sends the whole table over a new link, because the peer has dropped its copy.
  func connect(_ peer: NodeID) {
    senders = senders.filter { $0.peer != peer } + [SubscriberCountSender(to: peer, table)]
    flush()
  }

  /// Forgets the peers without a link, and flushes.
  func keepPeers(where isLinked: (NodeID) -> Bool) {
    senders.removeAll { !isLinked($0.peer) }
    flush()
  }

  func take(_ receipt: SubscriberCountAck, from peer: NodeID) {
    senders.first { $0.peer == peer }?.take(receipt, table)
    flush()
  }

  /// Asks for missing receipts, and stops waiting for slow peers.
  func beat(at now: UInt64, isReachable: (NodeID) -> Bool) {
    let overdue = waiters.filter { now >= $0.since + Self.patience }.map(\.edition).max()
    for sender in senders {
      guard let lacked = sender.lackedEdition else { continue }
      if let overdue, lacked <= overdue { sender.isLate = true }
      if !isReachable(sender.peer) {
        sender.isLate = true
      } else if let reminder = sender.reminder {
        send(reminder, sender.peer)
      }
    }
    flush()
  }
}
