import RaftCore

/// The leader's decision on the next step of a split.
struct SplitProgress {
  /// The committed configuration, which is also the newest.
  let configuration: Configuration
  /// The members that have stored it, and an entry of the leader's term.
  let informed: [NodeID]
  /// Whether a node of the site has shown that the child has committed.
  let isChildCommitted: Bool

  /// The next entry; nil if the split must wait, or has ended.
  var step: SiteChange.Step? {
    guard let split = configuration.sites.split else { return nil }
    switch split.phase {
    case .frozen:
      // A standby that fails over without the freeze would serve the namespaces beside the child.
      let sites = configuration.members.map(\.site).filter { $0 != configuration.activeSite }
      return sites.allSatisfy { 2 * informedCount(in: $0) > configuration.members(of: $0).count }
        ? configuration.splitStep(to: .forking) : nil
    case .forking: return isChildCommitted ? configuration.splitStep(to: .moved) : nil
    case .orphaned:
      if isChildCommitted { return configuration.splitStep(to: .moved) }
      // A node that follows a failover never enters the split's child, so the others are no majority.
      let isTooLate = 2 * informedCount(in: split.site) >= split.members.count
      return isTooLate ? configuration.splitStep(to: .abandoned) : nil
    case .forced: return isChildCommitted ? configuration.splitStep(to: .contested) : nil
    case .abandoned, .moved, .contested, .taken: return nil
    }
  }

  private func informedCount(in site: String) -> Int {
    configuration.members(of: site).count(where: informed.contains)
  }
}

extension Configuration {
  /// Returns the entry with which the split enters a phase. Those after which the site may be gone remove its members.
  func splitStep(to phase: Split.Phase) -> SiteChange.Step {
    var policy = sites
    policy.split?.phase = phase
    let gone = phase == .moved || phase == .forced ? members(of: sites.split?.site) : []
    return SiteChange.Step(changes: gone.map { .remove($0) }, policy: policy)
  }
}
