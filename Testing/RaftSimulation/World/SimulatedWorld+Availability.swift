import RaftCore
import RaftServer

// An availability rule for quiet periods. Every write that a node accepts must end with a known outcome,
// whatever happened to leaders before.

extension SimulatedWorld {
  /// The number of quiet ticks after which the rule applies. That's enough time to elect a leader and restore
  /// every connection.
  private var quietTicks: UInt64 { UInt64(12 * options.raft.electionTimeoutTicksMax + 100) }

  /// Records that something is wrong at this moment.
  func disturb() { disturbedAt = now }

  /// Checks whether any fault keeps nodes from working or from communicating.
  func watchForTrouble() {
    let isTroubled =
      network.burstUntil > now || network.blocked.contains(true) || !network.links.indices.allSatisfy(isWell)
      || nodes.contains { node in
        node.isStopped || node.pausedUntil > now || node.slowUntil > now || node.stalledUntil > now
          || node.device.isFull || node.glance?.configuration.isJoint == true
          || node.glance?.configuration.member(node.id)?.address != node.address
      }
    if isTroubled { disturb() }
  }

  private func isWell(_ place: Int) -> Bool {
    let (from, to) = (place / network.count, place % network.count)
    return from == to || network.links[place].isUp && !network.links[place].hasHole
      || !nodes[from].dials.contains(nodes[to].address)
  }

  /// Checks the failure of a write that the client sent at `start`.
  func judge(_ error: ReplicaError, at slot: Int, since start: UInt64) {
    switch error.reason {
    case .noLeader, .deadline, .stopping: break
    default: return
    }
    guard start > disturbedAt + quietTicks, now >= start + 100 else { return }
    let text = "answered a write of tick \(start) with \"\(error)\""
    report("availability", "\(nodes[slot].address) \(text), and all was well since tick \(disturbedAt)")
  }
}
