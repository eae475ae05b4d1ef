import RaftCore

/// The parts of a node that the owners of one namespace have to themselves. The replicated parts are in the state machine.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class OwnedServer: @unchecked Sendable {
  let namespace: Bytes
  let channels = PubSubRegistry()
  /// The node's own statistics include all that is counted here.
  let counts: CommandCounts
  var slow = SlowLog()
  /// The number of logins to this server.
  var connections: UInt64 = 0
  private(set) var hits: UInt64 = 0
  private(set) var misses: UInt64 = 0
  /// The namespace's evictions and expiries at the last reset.
  private(set) var activityBefore = (evicted: UInt64(0), expired: UInt64(0))
  /// The largest size that `INFO` has seen.
  var peakBytes = 0
  private var rate = CommandRate()
  /// The latest generation of its owners, as last seen.
  fileprivate var generation: UInt64

  fileprivate init(_ namespace: Bytes, generation: UInt64, within statistics: ClientStatistics) {
    (self.namespace, self.generation) = (namespace, generation)
    counts = CommandCounts(within: statistics.byCommand)
  }

  func count(_ tally: CompletedRequestCounts) {
    (hits, misses) = (hits &+ UInt64(tally.hits), misses &+ UInt64(tally.misses))
  }

  /// Records the current number of commands, and returns the number in the last second.
  @discardableResult
  func commandsPerSecond(at milliseconds: UInt64) -> UInt64 {
    rate.note(counts.callCount, at: milliseconds)
    return rate.perSecond(at: milliseconds)
  }

  /// Handles `CONFIG RESETSTAT`.
  func resetStatistics(_ figures: KeyspaceFigures?) {
    counts.reset()
    (connections, hits, misses, peakBytes, rate) = (0, 0, 0, 0, CommandRate())
    if let activity = figures?.activity[namespace] { activityBefore = (activity.evicted, activity.expired) }
  }
}

/// The ``OwnedServer``s of a node. Each begins with the first login of an owner.
///
/// `@unchecked Sendable`: confined to the node's loop.
package final class OwnedServers: @unchecked Sendable {
  /// Is called with each new server.
  var didAdd: (OwnedServer) -> Void = { _ in }
  /// In the order of their creation.
  private(set) var all: [OwnedServer] = []
  private var byNamespace: [Bytes: OwnedServer] = [:]

  package init() {}

  subscript(namespace: Bytes) -> OwnedServer? { byNamespace[namespace] }

  /// Returns the server of a user, which is created if necessary; nil if the user isn't an owner.
  func server(of user: User, among users: UserTable, within statistics: ClientStatistics) -> OwnedServer? {
    guard let namespace = user.ownedNamespace else { return nil }
    if let known = byNamespace[namespace] { return known }
    let generation = users.all.filter { $0.ownedNamespace == namespace }.map(\.generation).max() ?? 0
    let server = OwnedServer(namespace, generation: generation, within: statistics)
    byNamespace[namespace] = server
    all.append(server)
    didAdd(server)
    return server
  }

  /// Forgets the servers of which no earlier owner is left.
  ///
  /// Counter-example to asking whether the namespace has any owner: a node applies the removal of a namespace together with a
  /// new team's user for the same name. That team then reads its predecessor's values in the slow log.
  func retire(by users: UserTable) {
    guard !all.isEmpty else { return }
    let owners = Dictionary(grouping: users.all, by: \.ownedNamespace)
    for server in all {
      let current = owners[server.namespace] ?? []
      if current.contains(where: { $0.firstValidGeneration <= server.generation }) {
        server.generation = current.map(\.generation).max() ?? 0
      } else {
        byNamespace[server.namespace] = nil
      }
    }
    all.removeAll { byNamespace[$0.namespace] !== $0 }
  }
}
