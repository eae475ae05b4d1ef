import RaftServer

// The place where the command runs: outside the network in which the members' names resolve, or beside an empty node.

extension ClusterReport {
  /// Returns the answer that selects the cluster. If the first node is in none, it is that of a member which it names.
  static func guide(for first: NodeStatus, among findings: [AddressResult]) -> AddressResult? {
    guard first.clusterID == nil else { return nil }
    let members = findings.filter { $0.view?.clusterID != nil }.sorted { $0.address < $1.address }
    return members.first { $0.view?.member(at: first.address) != nil } ?? members.first
  }

  /// Returns whether a member runs according to the cluster, although its name doesn't resolve here.
  func isVouchedFor(_ member: NodeStatus.MemberStatus) -> Bool {
    member.isReachable && member.silenceMilliseconds ?? 0 < Self.silenceMillisecondsMax
      && findings.contains { $0.address == member.address && $0.isUnresolved }
  }

  /// The address of the leader, even if only the other members can reach it.
  var leaderAddress: String? {
    leader?.address ?? newest.members.first { $0.address == newest.leaderAddress && isHidden($0) }?.address
  }

  /// Returns the role of a member that the cluster vouches for; nil if there is none at the address.
  func reportedRole(at address: String) -> String? {
    newest.members.first { $0.address == address && isVouchedFor($0) }.map {
      address == leaderAddress ? "leader" : $0.isVoter ? "follower" : "learner"
    }
  }

  /// The address to use in commands: the leader's, or else the one that was queried.
  var contact: String {
    guard let leader, leader.address != asked.address else { return askedAt }
    return findings.first { $0.address == leader.address }?.dialed ?? leader.address
  }

  var notesOfReach: [String] {
    guard leader == nil, let leaderAddress else { return [] }
    return [
      "Only the leader changes members, and this machine does not reach it as \(leaderAddress). Run raftnode member "
        + "on a node, or with all published addresses in --ip."
    ]
  }

  /// The problem of a queried node that is in no cluster, and isn't at a member's address either.
  var problemsOfOutsider: [Problem] {
    guard let outsider, newest.member(at: outsider.address) == nil else { return [] }
    return [.notAdmitted(outsider.address, reason: outsider.joinObstacle)]
  }
}
