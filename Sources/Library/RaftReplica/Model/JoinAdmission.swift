/// The new nodes that a cluster lets in without an operator's permission. `JoinRule` has the exceptions.
package enum JoinAdmission: Hashable, Sendable {
  /// All of them.
  case open
  /// Those on a member's machine, while the cluster has no key. This is the default.
  case ask
  /// None. Whoever asks for permissions explicitly may share the members' machines with strangers.
  case askAlways
}

extension ReplicaOptions {
  /// Whether this node, as leader, lets new nodes join only after ``Replica/permitJoining(at:)``. Must be the same on all nodes.
  /// Default true.
  ///
  /// A node at a member's own address needs no permission. Unless you set this option or use TLS, neither does a node on a member's
  /// machine. See <doc:RunningForMonths#Admit-new-replicas>.
  public var joiningNeedsPermission: Bool {
    get { joinAdmission != .open }
    set { joinAdmission = newValue ? .askAlways : .open }
  }
}
