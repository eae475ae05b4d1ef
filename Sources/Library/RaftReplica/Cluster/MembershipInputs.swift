import RaftCore

/// The parts of the log and the leadership that membership depends on. ``ClusterMembership`` knows nothing else about
/// the protocol.
package struct MembershipInputs: Hashable, Sendable {
  /// The last configuration in the log, which is the one in force.
  var newest: IndexedConfiguration
  /// The configuration as of the last committed entry; nil if the log doesn't contain it.
  var committed: IndexedConfiguration?
  /// Whether anything was committed after the entry that all initial members start with.
  var hasServed: Bool
  /// Whether all members hold the last configuration, as far as this node knows.
  var isHeldByAll: Bool
  /// Whether the log holds nothing but that entry.
  var isNew: Bool
  var leader: NodeID?
  var isLeader: Bool
  /// Whether this leader has committed an entry of its term. Before that, it can't change the members.
  var isOpen: Bool

  package init(_ node: borrowing RaftNode<Bytes>) {
    let last = node.lastEntry.index
    newest =
      node.configuration(at: last) ?? IndexedConfiguration(index: .zero, configuration: node.configuration)
    committed = node.configuration(at: node.commitIndex)
    hasServed = node.commitIndex > LogIndex(1)
    isHeldByAll = node.compactableIndex >= newest.index
    isNew = last == LogIndex(1)
    leader = node.leader
    isLeader = node.isLeader
    isOpen = node.isLeader && node.term(at: node.commitIndex) == node.term
  }

  var configuration: Configuration { newest.configuration }
  /// Whether ``configuration`` is committed.
  var isCommitted: Bool { committed?.configuration == newest.configuration }
  /// The address of the leader, if it is known and a member.
  var leaderAddress: String? { leader.flatMap { configuration.member($0)?.address } }
}

extension MembershipInputs {
  /// The numbers without whose change a settled standing stays the same. They are cheap enough to compare in every turn.
  struct ChangeMarker: Equatable {
    let term: Term
    let leader: NodeID?
    let configuredAt: LogIndex
  }

  /// Whether ordinary entries, and their commits, no longer change the standing.
  var isSettled: Bool { committed?.index == newest.index && hasServed && isHeldByAll && isOpen == isLeader }
}

extension Driver {
  var standingMark: MembershipInputs.ChangeMarker {
    mutating get {
      MembershipInputs.ChangeMarker(
        term: core.node.term, leader: core.node.leader, configuredAt: core.node.configurationIndex)
    }
  }

  /// The driver's state that membership depends on. The getter changes nothing, but is `mutating` so that
  /// Swift accesses the driver in place.
  package var standing: MembershipInputs { mutating get { MembershipInputs(core.node) } }
}
