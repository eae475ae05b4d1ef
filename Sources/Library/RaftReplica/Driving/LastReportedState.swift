import RaftCore

/// The facts that a driver has last reported. Each method records a fact, and returns whether it is news.
struct LastReportedState: Sendable {
  private var role = ReplicaRole.learner
  private var leader: NodeID?
  private var term = Term.zero
  private var leftBehind: [NodeID] = []
  private var storeHangs = false
  private var lacksEntries = false

  mutating func update(role new: ReplicaRole) -> Bool { exchange(&role, with: new) != new }
  mutating func update(storeHangs new: Bool) -> Bool { exchange(&storeHangs, with: new) != new }
  mutating func update(lacksEntries new: Bool) -> Bool { exchange(&lacksEntries, with: new) != new }

  mutating func update(leader new: NodeID?, in newTerm: Term) -> Bool {
    defer { (leader, term) = (new, newTerm) }
    return new != leader || new != nil && newTerm != term
  }

  /// Returns the members that weren't left behind before.
  mutating func update(leftBehind members: [NodeID]) -> [NodeID] {
    let known = exchange(&leftBehind, with: members)
    return members.filter { !known.contains($0) }
  }
}
