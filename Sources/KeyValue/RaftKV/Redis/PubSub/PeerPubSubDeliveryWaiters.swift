import RaftCore

/// The nodes that may deliver the messages of a command.
struct PubSubDeliveringNodes {
  /// The peers with a matching subscriber.
  var subscribed: [NodeID] = []
  /// The other peers whose subscriptions have changed recently. They may have had such a subscriber, or be about to.
  var changing: [NodeID] = []
  /// Whether the publisher must also wait for this node's deliveries, at the end of the turn.
  var includesOwn = false

  var isEmpty: Bool { subscribed.isEmpty && changing.isEmpty && !includesOwn }
}

/// The deliveries of one command's messages, as far as nodes have reported them.
struct PubSubDeliveryTally {
  /// The peers whose deliveries are included.
  fileprivate(set) var peers: [NodeID] = []
  /// Whether this node's deliveries are included.
  private(set) var includesOwn = false
  private var totals: [UInt64: Int] = [:]

  /// Returns the number of subscribers that got a message, given the digest of its channel.
  func count(on channel: UInt64) -> Int { totals[channel] ?? 0 }

  /// Adds this node's deliveries, if it knows them.
  mutating func add(_ own: PubSubDeliveryHistory, at revision: UInt64) {
    guard own.deliveredThrough() >= revision, let known = own.deliveries(at: revision) else { return }
    includesOwn = true
    add(known)
  }

  /// Adds the deliveries of one node, in which a channel repeats if the command has published on it several times.
  fileprivate mutating func add(_ deliveries: [PubSubDeliveryCount]) {
    var seen: Set<UInt64> = []
    for delivery in deliveries where seen.insert(delivery.channel).inserted {
      totals[delivery.channel, default: 0] += Int(delivery.count)
    }
  }
}

/// The publishers at this node that wait for the ``PubSubDeliveryHistory`` of its peers. Use it on the loop.
///
/// The copies in ``PeerSubscriberCounts`` aren't enough, because nodes apply a command at different times. A subscriber may leave in
/// between, with or without the message.
final class PeerPubSubDeliveryWaiters {
  /// The time after which the next beat ends a wait, in milliseconds.
  static let timeout: UInt64 = 300
  /// The time to wait for a peer without a known subscriber, in addition to twice the time that the command has taken.
  static let briefTimeout: UInt64 = 50

  private struct Waiter {
    let revision: UInt64
    let since: UInt64
    var missing: [NodeID]
    /// The peers without a known subscriber, and the end of the wait for them.
    let changing: [NodeID]
    let briefDeadline: UInt64
    var tally = PubSubDeliveryTally()
    let handler: (PubSubDeliveryTally) -> Void
  }

  var send: (PubSubDeliveryQuery, NodeID) -> Void = { _, _ in }
  /// Has ``flush(at:)`` called after the current turn, so that its publishers share a query.
  var scheduleFlush: () -> Void = {}
  /// Has ``beat(at:)`` called no later than at a time.
  var scheduleBeat: (UInt64) -> Void = { _ in }
  /// The peers that aren't asked. Their subscribers count as they last reported them.
  var unawaited: [NodeID] = []

  private var waiters: [Waiter] = []
  private var unsent: [(peer: NodeID, revisions: [UInt64])] = []
  /// The peers for which nobody waits until they answer in time again. Otherwise, each publisher would wait for the timeout.
  private var late: [NodeID] = []
  /// The shortest time that a report of each peer has taken, in milliseconds.
  private var fastest: [NodeID: UInt64] = [:]
  private var isFlushScheduled = false

  /// Asks peers about a command. Returns whether the caller must wait; only then is the handler called, in a later turn.
  func ask(
    _ audience: PubSubDeliveringNodes, about revision: UInt64, begunAt begin: UInt64, now: UInt64,
    then handler: @escaping (PubSubDeliveryTally) -> Void
  ) -> Bool {
    var audience = audience
    audience.subscribed.removeAll(where: unawaited.contains)
    audience.changing.removeAll(where: unawaited.contains)
    if !exchange(&isFlushScheduled, with: true) { scheduleFlush() }
    for peer in audience.subscribed + audience.changing {
      if let index = unsent.firstIndex(where: { $0.peer == peer }) {
        unsent[index].revisions.append(revision)
      } else {
        unsent.append((peer, [revision]))
      }
    }
    // A peer without a known subscriber is awaited only briefly, and only if it can answer in that time. Otherwise, one distant
    // or silent member would slow down the publishers on all channels.
    let brief = Self.briefTimeout + 2 * (now - min(begin, now))
    let near = audience.changing.filter { fastest[$0, default: 0] < brief }
    let awaited = (audience.subscribed + near).filter { !late.contains($0) }
    guard !awaited.isEmpty || audience.includesOwn else { return false }
    waiters.append(
      Waiter(
        revision: revision, since: now, missing: awaited, changing: near, briefDeadline: now + brief,
        handler: handler))
    if !near.isEmpty { scheduleBeat(now + brief) }
    return true
  }

  func flush(at now: UInt64) {
    isFlushScheduled = false
    for (peer, revisions) in exchange(&unsent, with: []) {
      send(PubSubDeliveryQuery(sentAt: now, revisions: revisions), peer)
    }
    stopWaiting(for: [])
  }

  func take(_ report: PubSubDeliveryReport, from peer: NodeID, at now: UInt64) {
    let taken = now &- report.query.sentAt
    fastest[peer] = min(fastest[peer] ?? .max, taken)
    if taken < Self.timeout { late.removeAll { $0 == peer } }
    let answered = Set(report.query.revisions)
    let byRevision = Dictionary(grouping: report.deliveries, by: \.revision)
    for index in waiters.indices {
      let revision = waiters[index].revision
      guard answered.contains(revision), let position = waiters[index].missing.firstIndex(of: peer) else {
        continue
      }
      waiters[index].missing.remove(at: position)
      guard revision > report.forgottenThrough else { continue }
      waiters[index].tally.peers.append(peer)
      waiters[index].tally.add(byRevision[revision] ?? [])
    }
    stopWaiting(for: [])
  }

  /// Stops waiting for slow peers.
  func beat(at now: UInt64) {
    guard !waiters.isEmpty else { return }
    for (index, waiter) in waiters.enumerated() where !waiter.changing.isEmpty {
      if now >= waiter.briefDeadline {
        waiters[index].missing.removeAll(where: waiter.changing.contains)
      } else {
        scheduleBeat(waiter.briefDeadline)
      }
    }
    for waiter in waiters where now >= waiter.since + Self.timeout {
      for peer in waiter.missing where !late.contains(peer) { late.append(peer) }
    }
    stopWaiting(for: late)
  }

  /// Forgets a peer whose connection has closed or was replaced.
  func drop(_ peer: NodeID) {
    late.removeAll { $0 == peer }
    fastest[peer] = nil
    stopWaiting(for: [peer])
  }

  /// Ends all waits, because the node stops. The commands have run, so their clients must get replies.
  func endAll() { stopWaiting(for: waiters.flatMap(\.missing)) }

  private func stopWaiting(for peers: [NodeID]) {
    for index in waiters.indices { waiters[index].missing.removeAll(where: peers.contains) }
    let ready = waiters.filter(\.missing.isEmpty)
    waiters.removeAll(where: \.missing.isEmpty)
    for waiter in ready { waiter.handler(waiter.tally) }
  }
}
