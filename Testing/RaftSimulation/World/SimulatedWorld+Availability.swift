import RaftCore
import RaftReplica

// The availability rules. A node that is in contact with a working leader must answer its writes, whatever
// happened before and whatever happens to a minority. In a quiet period, there must also be such a leader.

extension SimulatedWorld {
  // MARK: - Nodes in contact with a leader

  /// The number of ticks of contact within which a node must answer a write. This is the longest default
  /// election timeout, plus eight round trips with a disk write each, because messages still get lost.
  private var answerTicks: UInt64 {
    UInt64(60 + 8 * (2 * (plan.profile.delayTicksMax + 1) + plan.profile.diskTicksMax))
  }

  /// Records a write that a node has received from a client.
  func didAccept(_ ticket: UInt64, _ stamp: SessionStamp, at slot: Int) {
    nodes[slot].process?.watch.writes.append((ticket, stamp, now))
    reference.allow(1, copiesOf: stamp) { _ in }
  }

  /// Records that a node can't be expected to answer at this moment.
  func hinder(_ slot: Int) { nodes[slot].process?.watch.hinderedAt = now }

  /// Checks that no write waits too long. This doesn't wait for the deadline, which could have been now.
  func inspectWaitingWrites() {
    for (slot, node) in nodes.enumerated() {
      guard let process = node.process, let start = process.watch.writes.first?.start else { continue }
      if !hasWorkingLeader(slot) { hinder(slot) }
      let since = max(start, process.watch.hinderedAt)
      guard now > since + answerTicks else { continue }
      let text = "hasn't answered a write of tick \(start), and has had a working leader since tick \(since)"
      report("availability", "\(node.address) \(text)")
    }
  }

  /// Returns whether a node and a majority are in contact with a leader that isn't transferring leadership.
  private func hasWorkingLeader(_ slot: Int) -> Bool {
    let term = nodes[slot].term
    guard network.burstUntil <= now,
      let leader = nodes.firstIndex(where: { $0.term == term && $0.glance?.isLeader == true }),
      let glance = nodes[leader].glance,
      nodes[leader].process?.driver.withNode({ $0.isTransferring }) == false
    else { return false }
    let receivers = snapshotReceivers(of: leader)
    let working = nodes.indices.filter {
      !receivers.contains(nodes[$0].id) && keepsUp($0, with: glance) && flows($0, leader) && flows(leader, $0)
    }
    return working.contains(slot) && working.contains(leader)
      && [glance.configuration.voters, glance.configuration.outgoingVoters].allSatisfy { voters in
        voters.isEmpty || 2 * working.count { voters.contains(nodes[$0].id) } > voters.count
      }
  }

  /// Returns the nodes to which a leader is sending a snapshot. Such a node may have installed it already. If
  /// its reply was lost, it gets no entries until the leader's next retry.
  private func snapshotReceivers(of leader: Int) -> [NodeID] {
    let peers = nodes[leader].process?.driver.withNode { $0.snapshotsInUse.isEmpty ? [] : $0.status.peers }
    return (peers ?? []).filter { $0.replication != .probe && $0.replication != .pipeline }.map(\.id)
  }

  /// Returns whether a node is a member that works at full speed and lacks at most a few entries.
  private func keepsUp(_ slot: Int, with leader: DriverSummary) -> Bool {
    let node = nodes[slot]
    guard isCurrent(slot), node.term == leader.term, let last = node.glance?.appliedIndex else {
      return false
    }
    let isStalled = node.tasks.last?.doneAt ?? 0 > now + UInt64(plan.profile.diskTicksMax)
    return max(node.pausedUntil, node.slowUntil) <= now && !isStalled
      && leader.configuration.member(node.id)?.address == node.address
      && last >= leader.baseIndex && last.advanced(by: 8) >= leader.lastEntry.index
  }

  /// Returns whether a connection carries frames, and hasn't broken since the last check.
  private func flows(_ from: Int, _ to: Int) -> Bool {
    let place = network.place(from, to)
    let link = network.links[place]
    return from == to || link.isUp && link.upSince + 4 < now && !link.hasHole && !network.blocked[place]
  }

  /// Checks the result of a write, even if its client no longer waits for it.
  func judge(_ ticket: UInt64, _ result: Result<WriteResult<Machine.Outcome>, ReplicaError>, at slot: Int) {
    guard let process = nodes[slot].process,
      let position = process.watch.writes.firstIndex(where: { $0.ticket == ticket })
    else { return }
    let write = process.watch.writes.remove(at: position)
    guard case .failure(let error) = result, isCurrent(slot) else { return }
    if case .notExecuted = error {
      var faults: [String] = []
      reference.allow(-1, copiesOf: write.stamp) { faults.append($0) }
      for fault in faults { report("exactly once", fault) }
    }
    switch error.reason {
    case .noLeader, .deadline, .stopping: judge(error, at: slot, since: write.start)
    case .unreadable, .leaderChanged:
      // Simulated clients send only readable commands, and a change of leader is no reason to fail.
      report("availability", "\(nodes[slot].address) answered a write with \"\(error)\"")
    default: break
    }
  }

  // MARK: - Quiet periods

  /// The number of quiet ticks after which the rule applies. That's enough time to elect a leader and restore
  /// every connection.
  private var quietTicks: UInt64 { UInt64(12 * options.raft.electionTimeoutTicksMax + 100) }

  /// Records that something is wrong at this moment.
  func disturb() { disturbedAt = now }

  /// Checks whether any fault keeps nodes from working or from communicating.
  func watchForProblem() {
    let hasProblem =
      network.burstUntil > now || network.blocked.contains(true) || !network.links.indices.allSatisfy(isWell)
      || nodes.contains { node in
        node.isStopped || node.pausedUntil > now || node.slowUntil > now || node.stalledUntil > now
          || node.device.isFull || node.glance?.configuration.isJoint == true
          || node.glance?.configuration.member(node.id)?.address != node.address
      }
    if hasProblem || isOverloaded { disturb() }
  }

  private func isWell(_ place: Int) -> Bool {
    let (from, to) = (place / network.count, place % network.count)
    return from == to || network.links[place].isUp && !network.links[place].hasHole
      || !nodes[from].dials.contains(nodes[to].address)
  }

  /// Checks the failure of a write that the client sent at `start`.
  private func judge(_ error: ReplicaError, at slot: Int, since start: UInt64) {
    guard start > disturbedAt + quietTicks, now >= start + 100 else { return }
    let text = "answered a write of tick \(start) with \"\(error)\""
    report("availability", "\(nodes[slot].address) \(text), and all was well since tick \(disturbedAt)")
  }
}
