import RaftCore

// An operator begins a split, or gives it up. ``SplitProgress`` takes all other steps.

extension SiteChange {
  /// Returns the entry that freezes the namespaces; nil if that split has begun already.
  ///
  /// - Parameter time: The cluster's time, in milliseconds since 1970.
  func beginning(
    ofSplit namespaces: [String], in status: NodeStatus, _ configuration: Configuration,
    storedThrough probe: LogIndex,
    at time: UInt64
  ) throws(MembershipError) -> Step? {
    var policy = configuration.sites
    let members = configuration.members.filter { $0.site == site }
    if status.repeatsSplit(of: site, namespaces: namespaces) { return nil }
    if let obstacle = policy.split?.obstacleToChanges ?? obstacle(toSplitOf: members, in: status, probe) {
      throw .waiting(reason: obstacle)
    }
    guard let cluster = status.clusterID else { throw .failed(.notExecuted(.notReady)) }
    policy.split = Split(
      id: max(time, (policy.split?.id ?? 0) &+ 1, 1), of: cluster, by: site, from: status.activeSite,
      labels: namespaces, members: members)
    return Step(policy: policy)
  }

  private func obstacle(toSplitOf members: [Member], in status: NodeStatus, _ probe: LogIndex) -> String? {
    guard !members.isEmpty else { return status.description(ofUnknownSite: site) }
    if let obstacle = status.obstacle(toSplitOf: site) { return obstacle }
    for standby in status.sites where !standby.isActive {
      let nodes = status.members.filter { $0.site == standby.name }
      guard standby.name != site else {
        let late = nodes.compactMap { Self.obstacle(of: $0, storedThrough: probe) }.sorted()
        if late.isEmpty { continue }
        return "all nodes of the site '\(site)' must be up to date, but \(TextFormatting.list(late))"
      }
      if let reason = Self.obstacle(of: nodes, storedThrough: probe) {
        return "the standby '\(standby.name)' must learn of the split, but \(reason)"
      }
    }
    return nil
  }

  /// Returns the entry that ends an unfinished split; nil if there is none.
  func abandonment(isForced: Bool, in configuration: Configuration) throws(MembershipError) -> Step? {
    guard let split = configuration.sites.split, split.site == site else { return nil }
    guard !split.isCommitted else { throw .waiting(reason: "the site '\(site)' has split off already") }
    guard split.isOpen else { return nil }
    guard split.phase != .frozen else { return configuration.splitStep(to: .abandoned) }
    guard isForced else {
      throw .waiting(
        reason:
          "the site '\(site)' may have split off already. Once it can be reached, the split ends by itself. If it is lost: "
          + TextFormatting.command("raftnode", "site", "split", site, "--abandon", "--force"))
    }
    return configuration.splitStep(to: .forced)
  }
}

extension NodeStatus {
  /// Returns the reason why a site can't split off, even if it is up to date.
  package func obstacle(toSplitOf site: String) -> String? {
    guard site != activeSite else { return "the site '\(site)' is active, and only a standby can split off" }
    guard memoryNodes(of: site).isEmpty else {
      return "in-memory nodes cannot split off; start the site's nodes without --store memory"
    }
    let running = members.filter { $0.site == site && $0.isReachable }
    for member in running {
      guard let other = member.unreached.first(where: running.map(\.address).contains) else { continue }
      return
        "the nodes of the site '\(site)' must reach each other, but \(member.address) does not reach \(other)"
    }
    guard failoverSite == site else { return nil }
    if lagMillisecondsMax != nil {
      return "the site '\(site)' has a limit on its lag; lift that first: "
        + TextFormatting.command("raftnode", "site", "max-lag", site, "off")
    }
    // Otherwise, nobody could take over if the active site were lost during the split.
    return sites.first { !$0.isActive && $0.name != site && memoryNodes(of: $0.name).isEmpty }.map {
      "the site '\(site)' is the one that may fail over; pass that on first: "
        + TextFormatting.command("raftnode", "site", "designate", $0.name)
    }
  }
}
