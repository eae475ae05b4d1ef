import RaftCore

// The examples in the articles of RaftCore.docc, apart from those in Examples/DurableDriver. The articles repeat the
// code between two marks word for word.

// example: cluster-of-one
func clusterOfOne() throws -> [String] {
  let member = Member(id: NodeID(1), address: "localhost:5000", store: .memory)
  let state = RecoveredState<String>.founding(try Configuration(voters: [member]))
  var node = try RaftNode(id: member.id, recovered: state, seed: 7)
  var outputs = Outputs()

  // The node needs no other votes, so it elects itself when its election timeout is over.
  while !node.isLeader {
    node.tick(into: &outputs)
    while let write = node.takeWrite() { node.didPersist(write.assumeDurable(), into: &outputs) }
  }
  try node.propose("hello", bytes: 5, into: &outputs)
  while let write = node.takeWrite() { node.didPersist(write.assumeDurable(), into: &outputs) }

  var applied: [String] = []
  while let range = node.takeCommitted(bytesMax: 1 << 20) {
    for entry in node.entries(after: range.after, through: range.through) ?? [] {
      if case .payload(let text) = entry.content { applied.append(text) }
    }
    node.didApply(through: range.through)
  }
  return applied
}
// end

// example: several-writes
func proposeTwo(_ node: inout RaftNode<String>, _ outputs: inout Outputs) throws {
  var inFlight: [WriteSlot] = []
  for word in ["a", "b"] {
    try node.propose(word, bytes: 1, into: &outputs)
    while let write = node.takeWrite() { inFlight.append(WriteSlot(write)) }
  }
  // One sync of the disk may cover both. Then return the proofs to the node, oldest first.
  for slot in inFlight {
    if let write = slot.take() { node.didPersist(write.assumeDurable(), into: &outputs) }
  }
}

/// Carries a write through queues and closures, which only accept copyable values.
final class WriteSlot {
  private var write: PendingWrite?
  init(_ write: consuming PendingWrite) { self.write = consume write }
  func take() -> PendingWrite? { write.take() }
  deinit { write.take()?.abandon() }
}
// end

// example: newcomer
func joiningState(knowing configuration: Configuration) -> RecoveredState<String> {
  RecoveredState(
    hardState: .initial, base: .zero,
    baseConfiguration: IndexedConfiguration(index: .zero, configuration: configuration), entries: [],
    commitIndex: .zero, appliedIndex: .zero)
}
// end

// example: invite
/// Returns the entry of the change, so that the caller can wait for it.
func invite(
  _ member: Member, at leader: inout RaftNode<String>, into outputs: inout Outputs
) throws -> EntryID {
  try leader.changeConfiguration([.addLearner(member)], into: &outputs)
}
// end

// example: replace
/// Returns whether the change has started. If not, it's too early, and the caller can retry later.
func replace(
  _ old: NodeID, by learner: NodeID, at leader: inout RaftNode<String>, into outputs: inout Outputs
) throws -> Bool {
  do {
    try leader.changeConfiguration([.promote(learner), .remove(old)], into: &outputs)
    return true
  } catch ConfigurationChangeError.notCaughtUp, ConfigurationChangeError.changeUnderWay,
    ConfigurationChangeError.termNotOpen
  {
    return false
  }
}
// end

// example: settled
/// Whether no change is in progress, as far as this node knows.
func isSettled(_ node: RaftNode<String>) -> Bool {
  guard let inForce = node.configuration(at: node.lastEntry.index) else { return false }
  return inForce.index <= node.commitIndex && !inForce.configuration.isJoint
}

/// Whether this node knows that it was removed, and can shut down.
func hasLeft(_ node: RaftNode<String>) -> Bool {
  isSettled(node) && node.configuration.member(node.id) == nil
}
// end

// example: leases
func useLeases(_ isOn: Bool, at leader: inout RaftNode<String>, into outputs: inout Outputs) throws {
  try leader.changeConfiguration([.useLeaseReads(isOn)], into: &outputs)
}
// end
