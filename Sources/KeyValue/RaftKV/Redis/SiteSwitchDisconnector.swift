import RaftServer
import RaftTransport

/// Closes the Redis connections of a site that has become a standby, so that its clients ask for the master again. Otherwise,
/// they would stay, and each request would cross the link between the sites.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class SiteSwitchDisconnector: @unchecked Sendable {
  /// The time in which a connection that may be a Cluster client's closes only at its next command, in milliseconds.
  private static var clusterClientMilliseconds: UInt64 { 5_000 }

  /// Whether the retired connections still run all but blocking commands. Counter-example to closing them at once: Celery's pop ends
  /// with the switch, and it can't record the job on its other connection. It then forgets the job.
  private(set) var isDraining = false
  /// Whether the last known leader was in this node's site.
  private var wasActive = false

  /// Call this after the clients were told of a new leader.
  func noteLeader(in status: NodeStatus, of clients: SharedRedisClientState, on replica: KeyValueReplica) {
    guard let leader = status.leaderAddress.flatMap(status.member(at:)),
      let own = status.members.first(where: { $0.id == status.id })
    else { return }
    let mode = clients.settings.cluster().redisMode
    defer { wasActive = leader.site == own.site }
    if !wasActive, leader.site == own.site { for handler in clients.all { handler.isRetired = false } }
    // In the mode `standalone`, no client could find the new site.
    guard wasActive, leader.site != own.site, mode != .standalone else { return }
    // A KeyValueStore follows a switch by itself, and would take a closed connection for a write in doubt.
    for handler in clients.all
    where !handler.client.state.session.isOfKeyValueStore && !handler.client.state.wantsFile {
      handler.isRetired = true
    }
    disconnect(clients, in: mode, on: replica.loop)
  }

  private func disconnect(_ clients: SharedRedisClientState, in mode: AdvertisedRedisMode, on loop: EventLoop)
  {
    isDraining = clients.all.contains { handler in
      let client = handler.client
      let hasPopped = !client.isWaiting && loop.milliseconds < client.answerTime + PopDrain.recordMilliseconds
      return handler.isRetired && !handler.isOver && client.group.work.mayWait
        && (client.isUnderway || hasPopped)
    }
    guard !isDraining else {
      loop.schedule(after: PopDrain.recordMilliseconds / 10) { [self, weak clients] in
        if let clients { disconnect(clients, in: mode, on: loop) }
      }
      return
    }
    for handler in clients.all where handler.isRetired && handler.awaitsChanges {
      handler.dismiss(because: "another site has become active")
    }
    // A Cluster client reopens an idle connection at the same address. It looks for the master only after a command has failed.
    guard mode != .cluster else { return }
    loop.schedule(after: mode.hasSlots ? Self.clusterClientMilliseconds : 0) { [weak clients] in
      for handler in clients?.all ?? [] where handler.isRetired && handler.isIdle {
        handler.end(telling: [], .siteSwitch)
      }
    }
  }
}
