import RaftCore
import RaftJSON

/// A site, as one node knows it.
public struct SiteStatus: Hashable, Sendable {
  /// The name in ``ReplicaOptions/site``.
  public var name = ""
  /// Whether its members vote. Otherwise, it is a standby.
  public var isActive = false
  /// The addresses of its members, sorted.
  public var addresses: [String] = []
  /// The number of members that the node hears from.
  public var reachableCount = 0
  /// The time since a majority of its members was last known to have all committed entries, in milliseconds; 0 for the active
  /// site. It also grows while a standby is cut off from an idle cluster.
  public var lagMilliseconds: UInt64 = 0

  /// Whether it is the standby that may fail over.
  public var mayFailOver = false
  /// The lag at which the cluster stops serving, in milliseconds; nil if there is no limit.
  public var lagMillisecondsMax: UInt64?

  /// Creates a site without members.
  public init() {}

  /// The lag from which a standby is a problem.
  private static var behindMilliseconds: UInt64 { 10_000 }

  var isLagExceeded: Bool { lagMilliseconds >= lagMillisecondsMax ?? .max }

  /// The problem of a standby that couldn't take over.
  func problem(in status: NodeStatus) -> Problem? {
    if let limit = lagMillisecondsMax, isLagExceeded {
      return Problem(
        .maxLagExceeded, at: nil,
        "The standby '\(name)' is \(TextFormatting.time(lagMilliseconds)) behind, and its max-lag is \(TextFormatting.time(limit)), so "
          + "the cluster serves no reads or writes.",
        advice:
          "Get the standby or its link back, or fail over to it. To go on without it, make sure that nobody fails over, or both "
          + "sites would take writes. Then lift the limit at the active site:",
        commands: [TextFormatting.command("raftnode", "site", "max-lag", name, "off")])
    }
    guard lagMilliseconds >= Self.behindMilliseconds else { return nil }
    guard status.leaderAddress != nil else {
      return Problem(
        .standbyBehind, at: nil,
        "The standby '\(name)' was last up to date \(TextFormatting.time(lagMilliseconds)) ago. A failover would lose the writes since then.",
        advice: "It catches up by itself once it hears from a leader again.")
    }
    let rejoining = status.adviceOnRejoining(name)
    return Problem(
      .standbyBehind, at: nil,
      "The standby '\(name)' is \(TextFormatting.time(lagMilliseconds)) behind, so a switch to it is refused. The active site is not affected.",
      advice: (rejoining.isEmpty ? "It" : rejoining + "After that, it")
        + " catches up by itself once a majority of its nodes run, and the link to them works. If the lag keeps growing "
        + "although they do, the link or their disks are too slow for the writes. If the site is gone for good, see raftnode site remove --help."
    )
  }
}

extension SiteStatus: JSONRecord {
  package mutating func pass(_ fields: inout JSONFields) {
    var role = isActive ? "active" : "standby"
    fields.pass("name", &name)
    fields.pass("role", &role)
    fields.pass("nodes", &addresses)
    fields.pass("reachable", &reachableCount)
    fields.pass("lag_ms", &lagMilliseconds)
    fields.pass("may_fail_over", &mayFailOver)
    fields.pass("max_lag_ms", ifAny: &lagMillisecondsMax)
    isActive = role == "active"
  }
}

extension NodeStatus {
  /// All sites: the active one, and then the standbys by name. It is empty until the cluster is bootstrapped.
  public var sites: [SiteStatus] {
    Set(members.map(\.site)).sorted { ($0 == activeSite ? 0 : 1, $0) < ($1 == activeSite ? 0 : 1, $1) }.map {
      name in
      let own = members.filter { $0.site == name }
      var site = SiteStatus()
      (site.name, site.isActive) = (name, name == activeSite)
      (site.addresses, site.reachableCount) = (own.map(\.address).sorted(), own.count(where: \.isReachable))
      site.lagMilliseconds = own.map { $0.lagMilliseconds ?? 0 }.sorted()[own.count / 2]
      if name == failoverSite { (site.mayFailOver, site.lagMillisecondsMax) = (true, lagMillisecondsMax) }
      return site
    }
  }

  /// Whether any member has another site than the default one. Only then do reports mention sites.
  package var hasSites: Bool { members.contains { $0.site != Member.defaultSite } }
  /// Whether a standby lags by more than its max-lag. Nodes ask every second, so it builds the sites only if there is a limit.
  var isLagExceeded: Bool { lagMillisecondsMax != nil && sites.contains(where: \.isLagExceeded) }
  /// The members outside the standbys.
  package var activeMembers: [MemberStatus] { members.filter { !isStandby($0) } }
  /// Whether this node belongs to a standby.
  package var isAtStandby: Bool { members.contains { $0.id == id && isStandby($0) } }

  package func isStandby(_ member: MemberStatus) -> Bool { !member.isVoter && member.site != activeSite }

  /// A sentence for an operator whose active site has no majority; empty if no standby could take over.
  package var adviceOnFailover: String {
    failoverSite.map {
      "If the site '\(activeSite)' is lost, let the standby take over: \(TextFormatting.command("raftnode", "site", "failover", $0)). "
    } ?? ""
  }

  /// A sentence for the operator of a site that is absent; empty unless a failover has replaced it.
  package func adviceOnRejoining(_ site: String) -> String {
    guard fork?.formerSite == site, fork?.splitFrom == nil, site != activeSite else { return "" }
    return
      "Unless the site '\(site)' has rejoined since the failover, start its nodes with their data, and run "
      + "\(TextFormatting.command("raftnode", "site", "rejoin", site)), which saves its lost writes. "
  }

  package func description(ofUnknownSite name: String) -> String {
    "no member belongs to the site '\(name)'; the sites are \(TextFormatting.list(sites.map(\.name)))"
  }

  /// Returns the problem of a standby's node whose disk has less room than the data needs.
  func problem(ofStandbyWithRoom bytes: Int) -> Problem? {
    guard dataBytes > bytes, isAtStandby else { return nil }
    let (room, data) = (TextFormatting.bytes(UInt64(bytes)), TextFormatting.bytes(UInt64(dataBytes)))
    return Problem(
      .standbyTooSmall, at: address,
      "The disk of the standby's node \(address) has room for \(room) of data, but there are \(data). "
        + "After a switch, its site would reject writes, or evict keys.",
      advice: "Give it a disk as large as those of the active site.")
  }
}

extension JSONFields {
  /// Reads or writes the name of a site. The default one is left out, so a cluster without sites mentions none.
  mutating func pass(_ name: String, site: inout String) {
    var stated = site == Member.defaultSite ? nil : site
    pass(name, ifAny: &stated)
    site = stated ?? Member.defaultSite
  }
}
