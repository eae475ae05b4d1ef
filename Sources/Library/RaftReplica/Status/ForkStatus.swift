import RaftCore
import RaftJSON

/// The latest failover that a node knows of, or the split of its site.
package struct ForkStatus: Hashable, Sendable {
  package enum State: String, JSONConvertible, Sendable {
    case unfinished, committed, fenced
  }

  package var state = State.unfinished
  /// The site that takes over, and the one that was active.
  package var site = ""
  package var formerSite = ""
  /// The clusters that failovers have replaced, oldest first.
  package var formerClusters: [ClusterID] = []
  /// The cluster that the site has split off from; nil after a failover.
  package var splitFrom: ClusterID?
  /// The cluster's time at the failover, in milliseconds since 1970.
  package var time: UInt64 = 0

  package init() {}

  init(_ standing: ForkStanding) {
    state = standing.isUnfinished ? .unfinished : standing.phase == .fenced ? .fenced : .committed
    (site, formerSite, time) = (standing.latest.site, standing.latest.formerSite, standing.latest.time)
    formerClusters = standing.forks.filter { !$0.isSplit }.map(\.parent)
    splitFrom = standing.latest.isSplit ? standing.latest.parent : nil
  }

  /// Returns whether a position among changes may be from a former cluster, and so may not say what its client has missed.
  ///
  /// - Parameter latest: The revision of this cluster's last change.
  package func mayHaveReplaced(_ position: UInt64, latest: UInt64) -> Bool {
    Revision(position).time < time && Revision(latest).time >= time
  }
}

extension ForkStatus: JSONRecord {
  package mutating func pass(_ fields: inout JSONFields) {
    fields.pass("state", &state)
    fields.pass("site", &site)
    fields.pass("former_site", &formerSite)
    fields.pass("former_clusters", &formerClusters)
    fields.pass("split_from", ifAny: &splitFrom)
    fields.pass("time", &time)
  }
}

extension NodeStatus {
  /// Whether another site has taken over the node's cluster. The node then serves nothing until ``Replica/rejoinSite()``.
  public var isFenced: Bool { fork?.state == .fenced }

  /// Whether the node is left behind by a failover, or is stuck in one. That explains all its other problems.
  package var isStranded: Bool { fork.map { $0.state != .committed } ?? false }

  /// Whether another site serves instead of this node's, or may do so. Clients must then ask elsewhere for the master.
  package var mayBeReplaced: Bool { isFenced || isLagExceeded }

  /// The site of the voters other than a site's own, such as those that hand over to it in an unfinished switch.
  package func votingSite(besides site: String) -> String? {
    members.first { $0.isVoter && $0.site != site }?.site
  }

  package var ownSite: String { members.first { $0.id == id }?.site ?? Member.defaultSite }

  /// Returns whether the node's cluster is another one, or has taken over or split off from it.
  package func continues(_ cluster: String) -> Bool {
    let former = fork?.formerClusters ?? []
    // A client may have connected while the failover was unfinished.
    let provisional = fork.flatMap { fork in
      former.last.map { Fork(of: $0, by: fork.site, from: fork.formerSite).provisionalChild }
    }
    return ([clusterID, fork?.splitFrom, provisional] + former).contains { $0?.description == cluster }
  }
}

extension Problem {
  /// Returns the problem of a node that is fenced, or has left its cluster for a failover that hasn't committed.
  static func stranded(_ address: String, of site: String, by fork: ForkStanding) -> Problem? {
    let rejoin = TextFormatting.command("raftnode", "site", "rejoin", site, "--ip", address)
    guard fork.phase != .committed else { return nil }
    if fork.latest.isSplit, fork.latest.site == site {
      return stranded(address, inSplitOf: site, fork, rejoin: rejoin)
    }
    guard fork.isUnfinished else {
      return Problem(
        .fenced, at: address,
        "\(address) is fenced, and serves nothing: the site '\(fork.latest.site)' has taken over in a failover, and may lack this "
          + "node's last writes.",
        advice:
          "Use the nodes of '\(fork.latest.site)'. To save a list of those writes, and to join the new cluster as a standby, run:",
        commands: [rejoin])
    }
    var problem = Problem(
      .forkUnfinished, at: address,
      "\(address) has left its cluster for a failover to the site '\(site)', which has not finished.",
      advice: "If the active site is lost, finish the failover. If that site works, give the failover up:",
      commands: [TextFormatting.command("raftnode", "site", "failover", site, "--ip", address), rejoin])
    problem.isChoice = true
    return problem
  }

  private static func stranded(
    _ address: String, inSplitOf site: String, _ fork: ForkStanding, rejoin: String
  ) -> Problem {
    guard fork.isUnfinished else {
      return Problem(
        .fenced, at: address,
        "\(address) is fenced, and serves nothing: its site '\(site)' has split off with an earlier state than this node has.",
        advice: "No write is lost. To copy the data from the site's other nodes, run:", commands: [rejoin])
    }
    return Problem(
      .forkUnfinished, at: address,
      "\(address) has left its cluster for the split of the site '\(site)', which has no leader yet.",
      advice: "The split finishes by itself once a majority of that site's nodes run, and reach each other.")
  }

  /// Returns the problem of a node whose cluster has been replaced, and which doesn't know that.
  package static func unfenced(_ address: String, besides site: String) -> Problem {
    Problem(
      .secondCluster, at: address,
      "\(address) does not know that the site '\(site)' has taken over in a failover. The writes of its clients will be lost.",
      advice: "Stop it, or repair its link to '\(site)'. It is fenced as soon as it reaches a node there.")
  }
}
