import RaftCore
import RaftServer
import RaftTransport

/// The clients of a node that have a cache. This is the shell around a ``TrackingTable``.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class TrackingClients: ChangeFeedSubscriber, @unchecked Sendable {
  private(set) var table: TrackingTable
  weak var clients: SharedRedisClientState?
  /// The feed runs ahead of that of waiting clients, which must not see a change before the replies that precede it.
  private let feed = ChangeFeed()
  /// The clients whose output has new invalidations.
  private var receivers: [RESPHandler] = []

  init(bytesMax: Int) { table = TrackingTable(bytesMax: bytesMax) }

  var isFollowing: Bool { table.clientCount > 0 }

  /// Takes over the options and the permissions of a client.
  func update(_ handler: RESPHandler) {
    table.set(handler.tracking, of: handler.client.id, userPermissions: handler.limitedPermissions)
    // The feed holds its followers, so this one leaves when it has no clients.
    if feed.followers.isEmpty == isFollowing { feed.followers = isFollowing ? [self] : [] }
    if isFollowing { feed.start(on: handler.replica) }
  }

  func beginGroup(of client: UInt64, caching calls: [KeyValueCall]) {
    table.beginGroup(of: client, caching: calls)
  }

  /// Ends a group whose replies are in the client's output, and adds the invalidations that have waited for that.
  ///
  /// - Parameter isUntracked: Whether the client may cache replies whose keys weren't noted.
  func endGroup(of client: UInt64, ignoring revision: UInt64?, isUntracked: Bool) {
    if isUntracked { table.void(client) }
    table.endGroup(of: client, ignoring: revision)
    route()
  }

  /// Sends the invalidations for all that the node has applied. Call this before a reply. Counter-example to doing it
  /// afterwards: an application gets OK for its SET, and then finds the old value in its own cache.
  func catchUp(with replica: KeyValueReplica) { feed.catchUp(with: replica) }

  func tell(_ events: [KeyEvent]?, from first: UInt64, through last: UInt64) {
    // The revisions go back if the cluster has started over.
    table.note(last + 1 < first ? nil : events) { [clients] in clients?[$0]?.limitedPermissions }
    send()
  }

  /// Sends all invalidations that are due.
  func send() {
    route()
    for handler in exchange(&receivers, with: []) { handler.sendPushes() }
  }

  private func route() {
    for invalidation in table.takeInvalidations() {
      guard let owner = clients?[invalidation.client] else { continue }
      let keys = invalidation.keys.map { Reply.array($0.map { .bulk($0) }) } ?? .null
      let redirect = owner.tracking.redirect
      // Either of them may have logged in anew, and the names are only for the owner's user.
      guard let target = clients?[redirect ?? invalidation.client], !target.isOver,
        target.client.state.session.login.user == owner.client.state.session.login.user
      else {
        tellOfBrokenRedirect(owner)
        continue
      }
      if target.client.state.session.version == 3 {
        push([.bulk("invalidate"), keys], to: target)
      } else if redirect != nil, target.client.state.subscriptions.count > 0 {
        push([.bulk("message"), .bulk("__redis__:invalidate"), keys], to: target)
      }
    }
  }

  /// RESP2 has no message for this, so the client loses its connection instead of trusting its cache.
  private func tellOfBrokenRedirect(_ owner: RESPHandler) {
    guard owner.client.state.session.version == 3 else {
      return owner.replica.loop.async {
        owner.end(telling: [], .missedMessages)
      }
    }
    push([.bulk("tracking-redir-broken"), .integer(owner.tracking.redirectNumber)], to: owner)
  }

  private func push(_ parts: [Reply], to handler: RESPHandler) {
    handler.push(parts)
    if receivers.last !== handler { receivers.append(handler) }
  }

  /// Also closes the connections that get the invalidations, because a library may watch only those.
  func dismissClients(because reason: String) {
    for handler in clients?.all ?? [] where handler.tracking.isOn {
      if let redirect = handler.tracking.redirect { clients?[redirect]?.end(telling: [], .unavailable) }
      handler.dismiss(because: reason)
      // A client that awaits the outcome of a write must not use its cache meanwhile.
      if handler.client.state.session.version == 3 { push([.bulk("invalidate"), .null], to: handler) }
    }
    send()
  }
}
