import RaftCore

/// A change of a whole site, and the leader's decision on it. Each can be repeated, because it changes nothing once it is made.
package enum SiteChange: Hashable, Sendable {
  /// Gives the votes to all members of a site, and makes the active site a standby.
  case activate(String)
  /// Removes all members of a standby.
  case remove(String)
  /// Makes a standby the one that may fail over.
  case designate(String)
  /// Sets the time by which that standby may lag before the leader stops serving; nil for no limit.
  case limitLag(String, milliseconds: UInt64?)
  /// Lets a standby leave with some namespaces, whose names are sorted.
  case split(String, namespaces: [String])
  /// Serves the namespaces of an unfinished split again.
  case abandonSplit(String, isForced: Bool)

  /// One entry of a change.
  struct Step: Hashable {
    var changes: [ConfigurationChange] = []
    var policy: SitePolicy?
    var isLast = true
  }

  package static let lagMillisecondsAllowed: ClosedRange<UInt64> = 1_000...600_000

  /// Whether the change depends on what a standby can store right now.
  var needsProbe: Bool {
    switch self {
    case .activate, .designate, .limitLag(_, _?), .split: true
    case .remove, .limitLag(_, nil), .abandonSplit: false
    }
  }

  var site: String {
    switch self {
    case .activate(let site), .remove(let site), .designate(let site), .limitLag(let site, _),
      .split(let site, _), .abandonSplit(let site, _):
      site
    }
  }

  /// Returns the next step; nil if there is nothing left to do.
  ///
  /// - Parameters:
  ///   - status: The leader's status.
  ///   - probe: An entry that the standby's members must have.
  ///   - time: The cluster's time, in milliseconds since 1970.
  func step(
    in status: NodeStatus, _ configuration: Configuration, tickMilliseconds: Int,
    storedThrough probe: LogIndex,
    at time: UInt64
  ) throws(MembershipError) -> Step? {
    // An uncommitted configuration may still be overwritten, so it proves no success.
    if let index = status.changeIndex { throw .refused(.changeUnderWay(at: index)) }
    switch self {
    case .split(_, let namespaces):
      return try beginning(ofSplit: namespaces, in: status, configuration, storedThrough: probe, at: time)
    case .abandonSplit(_, let isForced): return try abandonment(isForced: isForced, in: configuration)
    case .activate, .designate, .limitLag(_, _?):
      if let obstacle = configuration.sites.split?.obstacleToChanges { throw .waiting(reason: obstacle) }
    case .remove, .limitLag(_, nil): break
    }
    return try step(in: status, configuration.sites, tickMilliseconds: tickMilliseconds, storedThrough: probe)
  }

  private func step(
    in status: NodeStatus, _ policy: SitePolicy, tickMilliseconds: Int, storedThrough probe: LogIndex
  )
    throws(MembershipError) -> Step?
  {
    let members = status.members.filter { $0.site == site }
    guard site != status.activeSite else {
      guard case .activate = self else {
        throw .waiting(reason: "the site '\(site)' is active, and this needs a standby")
      }
      return nil
    }
    if case .remove = self { return members.isEmpty ? nil : Step(changes: members.map { .remove($0.id) }) }
    guard !members.isEmpty else { throw .waiting(reason: status.description(ofUnknownSite: site)) }
    if case .designate = self, !status.memoryNodes(of: site).isEmpty {
      throw .waiting(
        reason: "in-memory nodes cannot fail over; start the site's nodes without --store memory")
    }
    if needsProbe,
      let reason = Self.obstacle(of: members, storedThrough: probe)
        ?? Self.obstacle(ofMajority: members, by: status.obstacle(toElectionOf:))
    {
      throw .waiting(reason: "the site '\(site)' has no majority that can take over: \(reason)")
    }
    if case .limitLag(_, let milliseconds) = self {
      return try limit(milliseconds, in: policy, status, tickMilliseconds: tickMilliseconds)
    }
    guard policy.permitsFailover(to: site) else {
      return try designation(in: status, policy, storedThrough: probe)
    }
    guard case .activate = self else { return nil }
    // Only a promotion removes a voter's predecessor, which would otherwise get its vote back at the next switch.
    let addresses = status.members.map(\.address)
    if let twice = addresses.first(where: { address in addresses.count { $0 == address } > 1 }) {
      throw .waiting(
        reason:
          "the member at \(twice) is being replaced: wait until the new node votes, or remove one of the two")
    }
    return Step(
      changes: members.map { .promote($0.id) } + status.members.filter(\.isVoter).map { .demote($0.id) })
  }

  private func limit(
    _ milliseconds: UInt64?, in policy: SitePolicy, _ status: NodeStatus,
    tickMilliseconds: Int
  ) throws(MembershipError) -> Step? {
    guard policy.permitsFailover(to: site) else {
      throw .waiting(
        reason: "only the site that may fail over has a limit: "
          + TextFormatting.command("raftnode", "site", "designate", site))
    }
    if let milliseconds {
      guard Self.lagMillisecondsAllowed.contains(milliseconds) else {
        throw .waiting(reason: "the limit must be between 1 second and 10 minutes")
      }
      guard status.memoryNodes(of: site).isEmpty else {
        throw .waiting(reason: "in-memory nodes cannot fail over, so a limit would protect nothing")
      }
    }
    var next = policy
    next.lagTicksMax = UInt32(clamping: (milliseconds ?? 0) / UInt64(tickMilliseconds))
    return next == policy ? nil : Step(policy: next)
  }

  /// Passes the right to fail over in two steps. Counter-example to one: the former site is cut off, and both fail over.
  private func designation(in status: NodeStatus, _ policy: SitePolicy, storedThrough probe: LogIndex)
    throws(MembershipError) -> Step
  {
    var next = policy
    (next.designatedSite, next.isRevoked) = (site, false)
    guard let former = policy.designatedSite, former != site else { return Step(policy: next, isLast: false) }
    guard policy.lagTicksMax == 0 else {
      throw .waiting(
        reason: "the site '\(former)' has a limit on its lag; lift that first: "
          + TextFormatting.command("raftnode", "site", "max-lag", former, "off"))
    }
    if let reason = Self.obstacle(of: status.members.filter { $0.site == former }, storedThrough: probe) {
      throw .waiting(
        reason:
          "the site '\(former)' must first give up its right to fail over, but \(reason). If it is lost, remove it"
      )
    }
    if !policy.isRevoked { (next.designatedSite, next.isRevoked) = (former, true) }
    return Step(policy: next, isLast: false)
  }

  /// Returns the entry that gives a site its right to fail over back, once this change is refused; nil if it hasn't lost it. That is
  /// safe, because no other site has got the right yet.
  func undoing(in policy: SitePolicy) -> Step? {
    guard self == .activate(site) || self == .designate(site), policy.isRevoked, policy.split?.isOpen != true
    else { return nil }
    var restored = policy
    restored.isRevoked = false
    return Step(policy: restored)
  }

  /// Returns the reasons why a site has no majority that is up to date; nil if it has one.
  static func obstacle(of members: [NodeStatus.MemberStatus], storedThrough probe: LogIndex)
    -> String?
  {
    obstacle(ofMajority: members) { obstacle(of: $0, storedThrough: probe) }
  }

  private static func obstacle(
    ofMajority members: [NodeStatus.MemberStatus], by rule: (NodeStatus.MemberStatus) -> String?
  ) -> String? {
    let obstacles = members.compactMap(rule).sorted()
    return 2 * obstacles.count < members.count ? nil : TextFormatting.list(obstacles)
  }

  /// Returns the reason why a member couldn't serve as a voter right now.
  static func obstacle(of member: NodeStatus.MemberStatus, storedThrough probe: LogIndex) -> String? {
    let address = member.address
    if !member.isReachable { return "\(address) is not reachable" }
    if member.snapshot != nil { return "\(address) is receiving a snapshot" }
    if member.isWithdrawn == true { return "\(address) serves no clients" }
    if member.problems?.contains(where: { $0.kind == .standbyTooSmall }) == true {
      return "the disk of \(address) is too small"
    }
    guard member.isCaughtUp != true || member.matchIndex ?? .zero < probe else { return nil }
    return "\(address) is not keeping up"
      + (member.lagMilliseconds.map { " (\(TextFormatting.time($0)) behind)" } ?? "")
  }
}

extension Configuration {
  /// Returns the reason why some changes would leave voters in two sites, so that writes cross the link between them.
  func obstacleOfSites(to changes: [ConfigurationChange]) -> String? {
    guard let next = try? applying(changes) else { return nil }
    if disturbsSplit(by: next) { return sites.split?.obstacleToChanges }
    if next.activeSite != activeSite, members.count > 1, next.voters.allSatisfy(learners.contains),
      !sites.permitsFailover(to: next.activeSite)
    {
      return "only the site that may fail over can become active: "
        + TextFormatting.command("raftnode", "site", "designate", next.activeSite)
    }
    if let site = sites.designatedSite, sites.lagTicksMax != next.sites.lagTicksMax {
      return "the site '\(site)' has a limit on its lag; lift that first: "
        + TextFormatting.command("raftnode", "site", "max-lag", site, "off")
    }
    let voters = next.members.filter { next.voters.contains($0.id) }
    guard voters.contains(where: { $0.site != next.activeSite }),
      let stranger = voters.first(where: { $0.site != activeSite })
    else { return nil }
    return
      "\(stranger.address) belongs to the standby '\(stranger.site)', and votes only when that site is active: "
      + TextFormatting.command("raftnode", "site", "switch", stranger.site)
  }
}
