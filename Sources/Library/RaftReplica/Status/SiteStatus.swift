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
  /// site. It is never less than the truth, so it is `UInt64.max` while it is unknown. It also grows while a standby is cut off from
  /// an idle cluster.
  public var lagMilliseconds: UInt64 = 0
  /// The same without the delay of the news. While the lag is unknown, it is the time for which there has been none.
  package var overdueMilliseconds: UInt64 = 0

  /// Whether it is the standby that may fail over, and the node knows of nothing that would make it refuse.
  public var mayFailOver = false
  /// Whether it would be, but hasn't been seen to know that.
  package var isFailoverUnconfirmed = false
  /// The lag at which the cluster stops serving, in milliseconds; nil if there is no limit.
  public var lagMillisecondsMax: UInt64?

  /// Creates a site without members.
  public init() {}

  /// The lag from which a standby is a problem.
  private static var behindMilliseconds: UInt64 { 10_000 }

  var isLagExceeded: Bool { overdueMilliseconds >= lagMillisecondsMax ?? .max }

  /// The lag in milliseconds; nil if it is unknown.
  package var knownLag: UInt64? { lagMilliseconds == .max ? nil : lagMilliseconds }

  /// The lag, rounded up.
  package var lagInWords: String {
    knownLag.map { ($0 + 99) / 100 }.map { "\($0 / 10).\($0 % 10) s" } ?? "unknown"
  }

  /// The lag as a predicate.
  package var behindInWords: String { knownLag == nil ? "behind by an unknown time" : "\(lagInWords) behind" }

  /// The problem of a standby that couldn't take over.
  func problem(in status: NodeStatus) -> Problem? {
    if let limit = lagMillisecondsMax, isLagExceeded {
      return Problem(
        .maxLagExceeded, at: nil,
        "The standby '\(name)' is \(behindInWords), and its max-lag is \(TextFormatting.time(limit)), so "
          + "the cluster serves no reads or writes.",
        advice:
          "Get the standby or its link back, or fail over to it. To go on without it, make sure that nobody fails over, or both "
          + "sites would take writes. Then lift the limit at the active site:",
        commands: [TextFormatting.command("raftnode", "site", "max-lag", name, "off")])
    }
    guard overdueMilliseconds >= Self.behindMilliseconds else { return nil }
    guard status.leaderAddress != nil else {
      return Problem(
        .standbyBehind, at: nil,
        "The standby '\(name)' is \(behindInWords). A failover would lose the writes of that time.",
        advice: "It catches up by itself once it hears from a leader again.")
    }
    let rejoining = status.adviceOnRejoining(name)
    return Problem(
      .standbyBehind, at: nil,
      "The standby '\(name)' is \(behindInWords), so a switch to it is refused. The active site is not affected.",
      advice: (rejoining.isEmpty ? "It" : rejoining + "After that, it")
        + " catches up by itself once a majority of its nodes run, and the link to them works. If the lag keeps growing "
        + "although they do, the link or their disks are too slow for the writes. If the site is gone for good, see raftnode site remove --help."
    )
  }
}

extension SiteStatus: JSONRecord {
  package mutating func pass(_ fields: inout JSONFields) {
    var (role, lag) = (isActive ? "active" : "standby", knownLag)
    fields.pass("name", &name)
    fields.pass("role", &role)
    fields.pass("nodes", &addresses)
    fields.pass("reachable", &reachableCount)
    fields.pass("lag_ms", &lag)
    fields.pass("may_fail_over", &mayFailOver)
    fields.pass("max_lag_ms", ifAny: &lagMillisecondsMax)
    (isActive, lagMilliseconds) = (role == "active", lag ?? .max)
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
      guard !site.isActive else { return site }
      site.lagMilliseconds = own.map { $0.lagMilliseconds ?? .max }.sorted()[own.count / 2]
      site.overdueMilliseconds =
        own.map { $0.overdueMilliseconds ?? $0.lagMilliseconds ?? 0 }.sorted()[own.count / 2]
      if name == designatedSite ?? failoverSite { site.lagMillisecondsMax = lagMillisecondsMax }
      if name == failoverSite, obstacle(toElectionIn: name) == nil {
        (site.mayFailOver, site.isFailoverUnconfirmed) = (
          isFailoverUnconfirmed != true, isFailoverUnconfirmed == true
        )
      }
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
