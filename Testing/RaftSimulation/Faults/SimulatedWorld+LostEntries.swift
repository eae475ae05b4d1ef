import RaftCore
import RaftReplica

// Hosts whose log has lost its end. Most know it when they start. Some don't, like a node whose directory was
// restored from a copy, and learn it from the leader.

extension SimulatedWorld {
  /// Returns the end of the leader's log if a host may start without knowing that it has lost entries, and
  /// nil otherwise.
  ///
  /// Such a host votes as usual. That is only safe if it knows the current voters, and the others are a
  /// majority and have stored everything. Counter-example: it had made the majority for an entry, and elects
  /// a node that lacks it too. No protocol survives that.
  func endOfHarmlessLoss(at slot: Int, _ recovered: RecoveredState<Bytes>) -> LogIndex? {
    guard let configuration = settledConfiguration, configuration.voters.count > 2, let leader,
      let last = nodes[leader].glance?.lastEntry
    else { return nil }
    var known = recovered.baseConfiguration?.configuration
    for entry in recovered.entries {
      if case .configuration(let next) = entry.content { known = next }
    }
    let isStored = configuration.voters.allSatisfy { voter in
      voter == nodes[slot].id
        || nodes.contains { other in
          other.id == voter && !other.isSuspect && other.glance?.lastEntry == last
            && other.process?.driver.withNode { $0.durableIndex } == last.index
        }
    }
    return isStored && known == configuration ? last.index : nil
  }

  /// Trusts a host again that has caught up without ever noticing its loss.
  func inspectHiddenLoss(at slot: Int) {
    guard let end = nodes[slot].hiddenLossEnd,
      nodes[slot].process?.driver.withNode({ !$0.isRegaining && min($0.commitIndex, $0.durableIndex) >= end })
        == true
    else { return }
    didRegainEntries(at: slot)
  }

  /// Records that a host's log is whole again.
  func didRegainEntries(at slot: Int) {
    let node = nodes[slot]
    (node.mayLackEntries, node.hiddenLossEnd) = (false, nil)
    node.isSuspect = node.isUnsynced || node.device.hasRot
  }
}
