import RaftCore
import RaftTransport

// The steps by which a member is replaced.

extension ClusterMembership {
  /// Returns the member to remove, demote, or replace, given its ID or address.
  ///
  /// If a node has lost its disk and a new one was started at its address, both are members for a while. The
  /// address then refers to the former one, even if it has just been replaced. Counter-example to choosing
  /// either: an operator repeats the replace command because the response was late. The command then names
  /// the new node, and the operator stops it.
  mutating func departingMember(named name: String) -> NodeID? {
    guard let configuration = standing?.configuration else { return nil }
    if let member = configuration.members.first(where: { $0.id.description == name }) { return member.id }
    let members = configuration.members.filter { $0.address == name }
    if members.count == 1, let former = around.replacedInPlace(at: name, now: now) { return former }
    let gone = members.filter { $0.id != identity.node && !around.isProven($0) }
    // A new node gets its vote when the former one is removed.
    return (gone.first { configuration.isVoter($0.id) } ?? gone.first ?? members.first)?.id
  }

  /// Replaces a member with the node at `place`. If that node is a member that may vote, the change happens
  /// immediately. Otherwise, it happens when the node gets its vote, provided that the request is recent. See
  /// ``JoinDecision``.
  ///
  /// - Returns: The changes that the leader must make; empty if the replacement is complete.
  package mutating func replace(
    _ old: NodeID, at place: String
  ) throws(MembershipError) -> [ConfigurationChange] {
    guard let configuration = standing?.configuration else { throw .unknownMember }
    guard let member = configuration.member(old) else {
      let isDone =
        around.replaced(at: place, now: now).contains(old)
        && configuration.members.contains {
          $0.address == place && (configuration.isVoter($0.id) || configuration.standbys.contains($0.id))
        }
      guard isDone else { throw .unknownMember }
      return []
    }
    around.replace(member, at: place, now: now)
    let present = configuration.members.filter { $0.address == place && $0.id != old }
    guard let new = present.first(where: { $0.id == identity.node || around.isProven($0) }) else {
      throw .waiting(reason: reasonToWait(for: place, insteadOf: old))
    }
    let stale = present.filter { $0.id != new.id }.map(\.id)
    guard new.site == member.site else {
      throw .waiting(
        reason:
          "the node at \(place) belongs to the site '\(new.site)', and \(member.address) to '\(member.site)'")
    }
    let hasItsRole = configuration.voters.contains(new.id) || configuration.standbys.contains(new.id)
    let promotion = hasItsRole ? [] : [ConfigurationChange.promote(new.id)]
    return promotion + ([old] + stale).map { .remove($0) }
  }

  /// Returns the members that a joining node replaces, on an operator's request or automatically.
  ///
  /// No committed write is lost either way: the node gets its vote after it has caught up, in a change that a majority of the
  /// former voters must commit without it.
  mutating func replaced(by newcomer: Member, in configuration: Configuration) -> [NodeID] {
    let requested = around.replaced(at: newcomer.address, now: now)
    // The default store needs no option for that, so that a container without a volume heals itself.
    let isAutomatic = options.automation.replacesMembers || around.hasLogStore(newcomer.id)
    guard isAutomatic, newcomer.store == .durable else { return requested }
    let former = configuration.members.filter { $0.address == newcomer.address && $0.id != newcomer.id }
    // A member that answers at another address has moved, and still has its data.
    return requested
      + former.map(\.id).filter { id in id != identity.node && !around.linked.contains { $0.node == id } }
  }

  /// A learner that this leader may remove, because another member answers at its address, and it answers nowhere.
  ///
  /// Two members share an address only during a replacement. If the former one returns with its data instead, nothing else
  /// would end that, and checks and upgrades would wait for the learner forever.
  var displacedLearner: Member? {
    guard let standing, standing.isLeader, departure == nil, standing.isCommitted,
      case let configuration = standing.configuration, !configuration.isJoint,
      configuration.sites.split?.isOpen != true
    else { return nil }
    return configuration.learners.lazy.compactMap { configuration.member($0) }.first { learner in
      configuration.members.contains {
        $0.id != learner.id && $0.address == learner.address && provenAddress(of: $0) == learner.address
      } && !(around.linked + around.callers).contains { $0.node == learner.id }
        && !around.rivals.contains(learner.id)
    }
  }

  private func reasonToWait(for place: String, insteadOf old: NodeID) -> String {
    let linked = around.linked.first { $0.address == place }
    if linked?.node == old || (place == address && old == identity.node) {
      return
        "the old member is still running at \(place): stop it, and start the new node there, with an empty directory"
    }
    if let newcomer = around.joiningNodes.all.first(where: { $0.member.address == place }) {
      let site = standing?.configuration.member(old)?.site
      guard let site, site != newcomer.member.site else { return "the new node at \(place) is being added" }
      return
        "the new node at \(place) belongs to the site '\(newcomer.member.site)': start it with --site \(site)"
    }
    return linked == nil
      ? "no node is at \(place): start the new one there, with an empty directory and with --peers"
      : "the node at \(place) has not asked to join: was it started with --peers of this cluster?"
  }
}

extension MembershipError {
  /// The same error, converted to ``waiting(reason:)`` if the obstacle is temporary.
  var untilLater: MembershipError {
    guard case .refused(let refusal) = self else { return self }
    switch refusal {
    case .notCaughtUp: return .waiting(reason: "the new node is a learner, and is catching up")
    case .changeUnderWay: return .waiting(reason: "another membership change is in progress")
    case .transferring, .termNotOpen, .wouldLoseQuorum:
      return .waiting(reason: refusal.description)
    case .notLeader, .alreadyMember, .notAMember, .notALearner, .notAVoter, .changesNothing, .invalid:
      return self
    }
  }
}
