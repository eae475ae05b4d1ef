import RaftCore

/// The policy by which a leader removes members on its own.
struct DeadMemberRemovalPolicy: Hashable {
  /// The minimum number of voters that must remain.
  let votersMin: Int

  enum Verdict: Hashable {
    case remove
    case keep(reason: String)
  }

  /// Decides whether to remove `member`, which has gone silent. `present` contains the members heard from
  /// recently, including the leader.
  ///
  /// Counter-example to removing every silent member: a cluster of five is split in two. The leader removes
  /// the two members on the other side, and then the next two. It ends up alone, and each write that it
  /// acknowledges is on just one disk.
  ///
  /// A standby's members count as the voters of their site. Otherwise, a broken link would remove the whole site.
  func judge(_ member: Member, in configuration: Configuration, present: [NodeID]) -> Verdict {
    let isStandby = configuration.standbys.contains(member.id)
    guard configuration.isVoter(member.id) || isStandby else { return .remove }
    let site = configuration.members.filter { $0.site == member.site }.map(\.id)
    let rest = (isStandby ? site : configuration.voters).filter { $0 != member.id }
    let kind = isStandby ? "members of the site '\(member.site)'" : "voters"
    guard rest.count >= votersMin else {
      return .keep(reason: "only \(rest.count) \(kind) would be left, and there must be \(votersMin)")
    }
    let heard = rest.count { present.contains($0) }
    guard 2 * heard > rest.count else {
      return .keep(reason: "only \(heard) of the other \(rest.count) \(kind) are responding")
    }
    return .remove
  }
}
