import RaftCore

/// A member that learns of a fork from another node's handshake, and its decision.
struct ForkWitness {
  let cluster: ClusterID
  let standing: ForkStanding?
  let site: String
  /// Its last committed entry.
  let committed: EntryID
  /// Whether its site may fail over, and it has been without a leader for long enough.
  let mayLeave: Bool
  /// The fork of the split that its site may make, as far as its log knows.
  let split: Fork?

  /// Returns the standing with which it enters the child of an unfinished fork.
  func sealing(_ fork: Fork, after earlier: [Fork], as phase: ForkStanding.Phase = .sealed) -> ForkStanding {
    var fork = fork
    fork.base = committed
    return ForkStanding(phase, after: fork.isSplit ? [] : earlier, fork)
  }

  /// Returns its new standing; nil if that stays.
  func response(to notice: ForkStanding) -> ForkStanding? {
    guard standing?.phase != .fenced else { return nil }
    let unfinished = standing.flatMap { $0.isUnfinished ? $0.latest : nil }
    guard !notice.isUnfinished else {
      // The log has ordered a split, so it needs no operator.
      if let split, unfinished == nil, notice.latest.child == split.child { return sealing(split, after: []) }
      let isInvited =
        notice.phase == .inviting && notice.latest.parent == cluster && notice.latest.site == site
      return isInvited && mayLeave ? sealing(notice.latest, after: notice.forks.dropLast()) : nil
    }
    // This node has joined the child before that had its lasting ID.
    if standing == nil, isProvisional(in: notice), notice.phase == .committed { return notice }
    guard let fork = notice.forks.last(where: { $0.parent == cluster || $0.parent == unfinished?.parent })
    else {
      return nil
    }
    // A split replaces nobody, and another site's failover doesn't stop it.
    if fork.site != site, fork.isSplit || unfinished?.isSplit == true { return nil }
    var next = notice
    // What a node has applied can't be undone. The former voters may also hold writes that they acknowledged just before a crash.
    let fits =
      unfinished.map { fork.provisionalChild == cluster && fork.includes($0.base) }
      ?? (site != fork.formerSite && fork.includes(committed))
    next.phase = fits && fork == notice.latest ? .committed : .fenced
    return next
  }

  /// Returns whether another node's cluster is this node's own, under its lasting ID.
  func isProvisional(in notice: ForkStanding) -> Bool {
    standing?.isUnfinished != false && cluster == notice.latest.provisionalChild
      && cluster != notice.latest.child
  }

  /// Returns whether another cluster is one that a fork has left or made.
  func isRelated(to other: ClusterID, with fork: ForkStanding?) -> Bool {
    let (own, theirs) = (standing?.forks ?? [], fork?.forks ?? [])
    return standing?.phase == .fenced || fork?.phase == .fenced || own.contains { $0.parent == other }
      || theirs.contains { $0.parent == cluster }
      || (standing?.isUnfinished == true || fork?.isUnfinished == true || theirs.contains(where: \.isSplit))
        && own.contains { step in theirs.contains { $0.parent == step.parent } }
  }
}

extension Configuration {
  /// Returns the reason why a site may not fail over under this configuration; nil if it may.
  func obstacle(toFailoverOf site: String) -> String? {
    guard !sites.permitsFailover(to: site) else { return nil }
    guard site != activeSite else { return "the site '\(site)' is active already" }
    guard let other = sites.designatedSite, !sites.isRevoked else {
      return
        "no site may fail over, because raftnode site designate was interrupted; see raftnode recover --help"
    }
    return
      "only the site '\(other)' is designated to fail over. If that is lost too, see raftnode recover --help"
  }
}
