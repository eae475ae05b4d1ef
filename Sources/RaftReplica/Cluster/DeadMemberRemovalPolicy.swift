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
  func judge(_ member: Member, in configuration: Configuration, present: [NodeID]) -> Verdict {
    guard configuration.isVoter(member.id) else { return .remove }
    let rest = configuration.voters.filter { $0 != member.id }
    guard rest.count >= votersMin else {
      return .keep(reason: "only \(rest.count) voters would be left, and there must be \(votersMin)")
    }
    let heard = rest.count { present.contains($0) }
    guard 2 * heard > rest.count else {
      return .keep(reason: "only \(heard) of the other \(rest.count) voters are responding")
    }
    return .remove
  }
}
