import RaftCore
import RaftReplica

// Checks on nodes that believe they lead.

extension SimulatedWorld {
  /// The number of ticks after which a leader knows that a node is silent. It allows for the slowest clock, and for
  /// the time until the next heartbeat.
  private var patience: UInt64 {
    UInt64(options.raft.electionTimeoutTicksMin + options.raft.heartbeatTicks) * 1000 / 850 + 4
  }

  /// Checks that a leader without contact to a majority notices and steps down. Its followers may still hear
  /// it, and would then never elect another leader (thesis §6.2).
  func inspectLeading() {
    // A node that has just lost its disk was heard until then under another id.
    guard lastReplacement + patience < now else { return }
    for node in nodes where node.pausedUntil + patience < now && node.cluster == clusters.last {
      guard let glance = node.glance, glance.isLeader, node.leadsSince + patience < now else { continue }
      let isHeard = [glance.configuration.voters, glance.configuration.outgoingVoters].allSatisfy { voters in
        let heard = voters.count { voter in
          voter == node.id
            || nodes.indices.contains { nodes[$0].id == voter && node.heardAt[$0] + patience >= now }
        }
        return voters.isEmpty || 2 * heard > voters.count
      }
      if !isHeard {
        report("check quorum", "\(node.address) leads term \(glance.term), and hears no majority any more")
      }
    }
  }

  /// Checks that a leader gives no vote to a learner that it doesn't hear (thesis §4.2.1).
  func inspectPromotions(among changes: [ConfigurationChange], by leader: Int) {
    for (slot, node) in nodes.enumerated()
    where slot != leader && changes.contains(.promote(node.id))
      && nodes[leader].heardAt[slot] + patience < now
    {
      report("promotion", "\(nodes[leader].address) promotes \(node.address), which it doesn't hear")
    }
  }

  /// Checks that a leader whose disk hangs resigns only if the others can go on without it.
  func inspectResignation(of slot: Int) {
    let known = [nodes[slot].glance?.configuration, nodes[slot].process?.driver.glance().configuration]
    guard known.allSatisfy({ $0?.voters.count ?? 0 <= 2 && $0?.voters.contains(nodes[slot].id) == true })
    else {
      return
    }
    report("availability", "\(nodes[slot].address) resigns for its disk, and no majority exists without it")
  }

  /// Checks that no other node can be elected while a leader answers reads under its lease. The read and the
  /// campaigns are tried on copies of the nodes.
  ///
  /// The configuration comes from the same copy as the read. The node's `glance` is older, and a change is in force as
  /// soon as it is appended: a leader that has just become the only voter needs nobody else.
  func inspectLeases() {
    for node in nodes where node.cluster == clusters.last && node.glance?.isLeader == true {
      guard node.glance?.configuration.usesLeaseReads == true, let leader = probe(of: node),
        leader.answersReadAtOnce
      else { continue }
      let free = nodes.filter { $0 !== node }.compactMap(probe).filter(\.followsCampaign)
      if !leader.keepsMajority(without: free) {
        report(
          "lease", "\(node.address) reads under a lease, while \(free.map(\.id)) would vote for another node")
      }
      // A candidate counts by its own configuration, which may be older or newer than the leader's.
      if let rival = free.first(where: { $0.wouldWin(among: free) }) {
        report("lease", "\(node.address) reads under a lease, while \(rival.id) could be elected")
      }
    }
  }

  /// Sends a read to every leader that lacks committed entries, as a client might at this moment. The leader
  /// hears from no other node, so it must not answer. The read goes to a copy of the node, so the run itself
  /// isn't affected.
  func askDeposedLeaders() {
    for node in nodes where node.pausedUntil <= now && node.cluster == clusters.last {
      guard let glance = node.glance, glance.isLeader,
        Int(glance.commitIndex.rawValue) < safety.committed.count, var core = node.process?.driver.node
      else { continue }
      let read = ReadID(boot: 0, number: .max)
      var outputs = Outputs()
      core.advance(to: node.ticks(at: now), into: &outputs)
      core.readIndex(read, into: &outputs)
      var clock = node.ticks(at: now)
      // Each heartbeat may start a new round.
      for _ in 0..<4 where core.isLeader && outputs.reads.isEmpty {
        clock = clock + Int(clamping: core.ticksUntilNextDeadline)
        core.advance(to: clock, into: &outputs)
      }
      guard let index = outputs.reads.first(where: { $0.id == read })?.readIndex else { continue }
      if Int(index.rawValue) < safety.committed.count {
        report(
          "current reads",
          "\(node.address), leading term \(glance.term), answers as of \(index), and \(safety.committed.count) entries are committed"
        )
      }
    }
  }
}
