import RaftCore
import RaftTransport

extension Replica {
  /// Makes a standby the active site, and the active site a standby, without losing a write. Call this on the leader.
  ///
  /// When the method returns, the switch is committed, and a replica of that site is about to lead. After any error, you can
  /// repeat the call on the current leader. It succeeds if the site is active already.
  ///
  /// - Throws: ``MembershipError``; ``MembershipError/waiting(reason:)`` unless a majority of the site is up to date, and its
  ///   replicas reach each other.
  public func switchSite(to site: String) async throws(MembershipError) { try await change(.activate(site)) }

  /// Removes all members of a standby. Call this on the leader. It succeeds if the site has no members.
  ///
  /// - Throws: ``MembershipError``; ``MembershipError/waiting(reason:)`` if the site is active.
  public func removeSite(_ site: String) async throws(MembershipError) { try await change(.remove(site)) }

  /// Makes a standby the only one that may fail over. Call this on the leader. Without it, that is the first standby, and after a
  /// switch, the former active site.
  ///
  /// - Throws: ``MembershipError``; ``MembershipError/waiting(reason:)`` unless a majority of this site, and of the one that is
  ///   designated so far, is up to date, or if this site has in-memory replicas.
  public func designateSite(_ site: String) async throws(MembershipError) {
    try await change(.designate(site))
  }

  /// Limits the lag of the designated standby. Call this on the leader.
  ///
  /// A failover then loses no more than that time, and the two sites never serve at once. The price is that the cluster serves
  /// nothing while that standby lags by more, or is lost, until you lift the limit.
  ///
  /// - Parameters:
  ///   - site: The designated standby.
  ///   - limit: From one second to ten minutes; nil lifts the limit.
  /// - Throws: ``MembershipError``.
  public func limitLag(ofSite site: String, to limit: Duration?) async throws(MembershipError) {
    try await change(.limitLag(site, milliseconds: limit?.wholeMilliseconds))
  }

  /// Makes this replica's site take over, because the active site is lost. Writes that haven't reached this site are lost too.
  ///
  /// Call this on any replica of the designated standby, while a majority of that site runs. Its replicas keep running, and form a
  /// cluster with a new ID. Those of the former site are fenced as soon as they reach one of them. After any error, you can repeat
  /// the call. It succeeds if the site is active already. Cancelling the task doesn't end a failover that has begun.
  ///
  /// - Throws: ``MembershipError``; ``MembershipError/waiting(reason:)`` if the site hears a leader, has no majority, isn't
  ///   designated, or keeps its data in memory.
  public func failOver() async throws(MembershipError) {
    try await call { [self] done in
      failOver(to: host.options.site, then: done)
      return nil
    }
  }

  /// Stops a replica that is fenced, or stuck in a failover. When you start it again with the same directory, it moves its data into
  /// a subdirectory, and joins the surviving cluster in place of its former member.
  ///
  /// - Throws: ``MembershipError/waiting(reason:)`` if it is neither, or has no directory.
  public func rejoinSite() async throws(MembershipError) {
    try await call { [host] done in
      host.fenced.prepareRejoin(of: host.options.site, then: done)
      return nil
    }
    await stop()
  }

  private func change(_ change: SiteChange) async throws(MembershipError) {
    try await call { [host] done in
      host.sites.change(change, then: done)
      return nil
    }
  }

  // MARK: - For code on the replica's loop

  package func change(_ change: SiteChange, then handler: @escaping (Result<Void, MembershipError>) -> Void) {
    host.sites.change(change, then: handler)
  }

  package func failOver(to site: String, then handler: @escaping (Result<Void, MembershipError>) -> Void) {
    host.sites.failOver(to: site, then: handler)
  }

  package func rejoin(site: String, then handler: @escaping (Result<Void, MembershipError>) -> Void) {
    host.fenced.prepareRejoin(of: site) { [host] result in
      handler(result)
      // The answer is written in this turn, and sent before the sockets close.
      if case .success = result { host.loop.async { host.stopGracefully {} } }
    }
  }

  package func readLostEntries(
    after index: LogIndex, includesShared: Bool,
    then handler: @escaping (Result<LostEntries, MembershipError>) -> Void
  ) {
    host.fenced.readLostEntries(after: index, includesShared: includesShared, then: handler)
  }

  package var committedSplit: Split? { host.cluster.standing?.committed?.configuration.sites.split }

  package var forkStanding: ForkStanding? { host.identity.fork }

  /// The cluster whose changes this replica has, and its latest failover; nil unless there are or were sites.
  package var history: (cluster: ClusterID, fork: ForkStatus?)? {
    guard let cluster = host.identity.cluster, let running = host.running,
      running.driver.configuration.sites != SitePolicy()
    else { return nil }
    return (cluster, host.identity.fork.map(ForkStatus.init))
  }
}
