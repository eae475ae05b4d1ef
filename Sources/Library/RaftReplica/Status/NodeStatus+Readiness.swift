import RaftCore

// The rules for whether a standby could take over. Reports and the leader's decisions both go by them.

extension NodeStatus {
  /// The addresses of a site's in-memory nodes. These refuse to leave their cluster, in a failover or a split.
  package func memoryNodes(of site: String) -> [String] {
    members.filter { $0.site == site && $0.store == .memory }.map(\.address).sorted()
  }

  /// Returns the reason why a standby's node couldn't be elected in its site; nil if none is known.
  func obstacle(toElectionOf member: MemberStatus) -> String? {
    guard 2 * member.unreached.count >= members.count(where: { $0.site == member.site }) else { return nil }
    return "\(member.address) does not reach \(TextFormatting.list(member.unreached))"
  }

  /// Returns the reason why none of the nodes that this one hears from could lead their site; nil if none is known.
  func obstacle(toElectionIn site: String) -> String? {
    let obstacles = members.filter { $0.site == site && $0.isReachable }.map(obstacle(toElectionOf:))
    return obstacles.contains(nil) ? nil : obstacles.compactMap { $0 }.min()
  }

  /// The problem of a cluster whose designated standby would refuse a failover, although it runs.
  package var problemOfFailover: Problem? {
    guard let site = designatedSite, let standby = sites.first(where: { $0.name == site && !$0.isActive })
    else { return nil }
    func designate(_ name: String) -> String { TextFormatting.command("raftnode", "site", "designate", name) }
    if case let memory = memoryNodes(of: site), !memory.isEmpty {
      let other = sites.first { !$0.isActive && memoryNodes(of: $0.name).isEmpty }
      return Problem(
        .noFailover, at: nil,
        "The standby '\(site)' cannot fail over, because it has in-memory nodes: \(TextFormatting.list(memory)).",
        advice: "Restart them without --store memory, one at a time"
          + (other == nil ? "." : ", or choose another standby:"),
        commands: other.map { [designate($0.name)] } ?? [])
    }
    guard failoverSite != nil else {
      return Problem(
        .noFailover, at: nil, "No standby may fail over, because a switch or a designation has not finished.",
        advice: "If that command has ended, run it again, or give the right back to '\(site)':",
        commands: [designate(site)])
    }
    guard 2 * standby.reachableCount > standby.addresses.count else { return nil }
    return obstacle(toElectionIn: site).map {
      Problem(
        .noFailover, at: nil,
        "The standby '\(site)' cannot take over, because its nodes could elect no leader: \($0).",
        advice: "Check the network and the firewalls between them.")
    }
  }

  /// Returns whether a request for a split only repeats the latest one.
  ///
  /// Counter-example to comparing only the names: the site has become a standby again since, here or in the cluster that it has made.
  package func repeatsSplit(of site: String, namespaces: [String]) -> Bool {
    guard let split, split.site == site, split.namespaces == namespaces else { return false }
    let isStandbyAgain = members.contains { $0.site == site && isStandby($0) }
    return split.isOpen || ![.abandoned, .forced].contains(split.state) && !isStandbyAgain
  }
}
