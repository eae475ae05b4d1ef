import RaftCore
import RaftReplica

// The end of a run. The simulator heals part of the cluster, which must recover, and then the rest. Finally
// it checks everything.

extension SimulatedWorld {
  /// Runs the whole simulation.
  func run() -> SimulationReport {
    runToTheEnd()
    return conclusion()
  }

  func runToTheEnd() {
    while now < plan.ticks, !isBroken { step() }
    recover()
    if plan.checksStates { demandPassedCheck() }
    removeCommonFlaw()
    judgeTheEnd()
  }

  /// Runs the whole simulation, and also returns its last events.
  func recordedRun() -> (SimulationReport, RunRecording) {
    runToTheEnd()
    return results()
  }

  /// Returns the report and the last events of a run that has ended.
  func results() -> (SimulationReport, RunRecording) {
    let report = conclusion()
    return (report, recorder.recording(of: plan, violations: report.violations))
  }

  /// Whether clients begin new operations.
  var isServing: Bool { servesUntil > now }

  private func recover() {
    guard !isBroken else { return }
    // Only the disk can tell what a stopped node will know after its restart.
    for slot in nodes.indices where nodes[slot].isStopped {
      (nodes[slot].device.isFull, nodes[slot].device.fuse) = (false, nil)
      start(slot)
    }
    isFinale = true
    // A minimal quorum may depend on the snapshot of an outvoted node, which sends none.
    reachable = differences.planted > 0 ? Array(nodes.indices) : quorum()
    // If all hosts must take part, all of them need the upgrade, because a host with the old version may be
    // unable to join.
    if reachable.count == nodes.count { finishUpgrade() }
    heal()
    demandProgress("a healed quorum")
    guard !isBroken else { return }
    demandAgreement("a healed quorum")
    guard !isBroken else { return }
    reachable = Array(nodes.indices)
    finishUpgrade()
    heal()
    demandAgreement("the healed cluster")
    guard program.former != nil, !isBroken else { return }
    // Under faults, the cluster may not have reached the new version before now.
    serveClients(until: now + 300)
    while isServing, !isBroken { step() }
    demandAgreement("the upgraded cluster")
  }

  private func serveClients(until tick: UInt64) {
    servesUntil = tick
    for client in clients.indices where clients[client].operation == nil {
      wheel.schedule(.client(client), at: now + 1)
    }
  }

  /// Returns a random minimal set of hosts that can elect a leader. All others stay down.
  private func quorum() -> [Int] {
    // A cluster that isn't bootstrapped yet needs all hosts. A cluster in memory may have lost more than a
    // quorum can spare.
    guard !hasMemoryNodes, nodes.contains(where: { $0.process != nil }) else { return Array(nodes.indices) }
    // A node that is leaving changes the voters by itself. Counter-example to a quorum of the present ones: two of three
    // stay up, one of them leaves just after the third has stopped, and the other can't be elected alone.
    guard !nodes.contains(where: { $0.shell?.isLeaving == true }) else { return Array(nodes.indices) }
    // A leader that has just appended its own removal is no longer in its own configuration. Other nodes may
    // receive that configuration at any moment.
    let members = leader.map { configurationNow(of: $0) }
    let needed = nodes.indices.filter {
      nodes[$0].process != nil && (members?.member(nodes[$0].id) != nil || members == nil || $0 == leader)
    }
    .flatMap { possibleConfigurations(of: $0) }
    var chosen = Array(nodes.indices)
    for slot in nodes.indices.shuffled(using: &finaleRandom) {
      let rest = chosen.filter { $0 != slot }
      let ids = rest.filter { !nodes[$0].isSuspect && nodes[$0].cluster != nil }.map { nodes[$0].id }
      let isEnough = needed.allSatisfy { configuration in
        [configuration.voters, configuration.outgoingVoters].allSatisfy { voters in
          voters.isEmpty || 2 * voters.count { ids.contains($0) } > voters.count
        }
      }
      if isEnough { chosen = rest }
    }
    return chosen
  }

  /// Returns the latest configuration in a host's log at this instant.
  private func configurationNow(of slot: Int) -> Configuration {
    nodes[slot].process?.driver.glance().configuration ?? nodes[slot].configuration
  }

  /// Returns a host's latest configuration, and those that it would return to if it lost its unwritten entries.
  /// Counter-example to using only the latest: a leader has just become the only voter, and all others are stopped.
  /// Its sync fails, and it restarts as one of two voters.
  private func possibleConfigurations(of slot: Int) -> [Configuration] {
    guard let core = nodes[slot].process?.driver.node else { return [] }
    var configurations = [core.configuration]
    var since = core.configuration(at: core.lastEntry.index)?.index ?? LogIndex.zero
    while since > core.durableIndex, let earlier = core.configuration(at: since.previous) {
      configurations.append(earlier.configuration)
      since = earlier.index
    }
    return configurations
  }

  /// Ends all faults of the hosts that should recover, and stops all other hosts.
  private func heal() {
    network.calmDown()
    for (slot, node) in nodes.enumerated() {
      node.slowUntil = 0
      node.stalledUntil = 0
      node.device.isFull = false
      if !reachable.contains(slot) {
        crash(slot)
      } else {
        (node.device.fuse, node.device.volume.moveFault) = (nil, nil)
        if node.pausedUntil > now {
          node.pausedUntil = now
          wheel.schedule(.wake(slot, life: node.life), at: now + 1)
        }
        if node.isStopped { wheel.schedule(.start(slot), at: now + 1) }
      }
      // Connections across a partition have lost the data sent through them. Real ones would have been reset
      // by now.
      breakLinks(of: slot)
    }
  }

  /// Requires that clients get answers again.
  private func demandProgress(_ who: String) {
    var before = operations.count
    let deadline = now + plan.recoveryTicks
    serveClients(until: deadline)
    while now < deadline, !isBroken {
      step()
      // A new cluster starts from scratch.
      before = min(before, operations.count)
      let isAnswered = operations[before...].contains { record in
        if case .written = record.ending { true } else { false }
      }
      if isAnswered, leader != nil { break }
    }
    servesUntil = 0
    if now >= deadline, !hasOnlyOtherWork(operations[before...]) {
      report("liveness", "\(who) answers no writes within \(plan.recoveryTicks) ticks: \(situation)")
    }
  }

  /// Returns whether the clients get on, and have asked for no write that has to run. They may only read, or
  /// only send commands that are held back.
  private func hasOnlyOtherWork(_ records: ArraySlice<RecordedOperation<Machine>>) -> Bool {
    leader != nil && records.count > clients.count
      && records.allSatisfy { if case .write(let command) = $0.operation { isNew(command) } else { true } }
  }

  /// Requires that all running members agree on everything.
  private func demandAgreement(_ who: String) {
    let deadline = now + 2 * plan.recoveryTicks
    while now < deadline, !isBroken {
      step()
      if now % 8 == 0, isAgreed { return }
    }
    if !isBroken {
      report("liveness", "\(who) does not agree within \(2 * plan.recoveryTicks) ticks: \(situation)")
    }
  }

  private var isAgreed: Bool {
    guard let leader, let node = nodes[leader].glance, node.commitIndex == node.lastEntry.index,
      clients.allSatisfy({ $0.operation == nil }), !node.configuration.isJoint
    else { return false }
    let isWhole = reachable.count == nodes.count
    if isWhole, node.configuration.machineVersion < Machine.version { return false }
    for (slot, other) in nodes.enumerated() where reachable.contains(slot) {
      let isMember = node.configuration.member(other.id) != nil
      if isMember, other.process?.driver.glance().appliedIndex != node.lastEntry.index { return false }
      if other.process?.driver.isMachineBusy == true { return false }
      if isWhole, other.isWanted != isMember { return false }
      if isWhole, other.isWanted, node.configuration.voters.contains(other.id) == other.isDemoted {
        return false
      }
    }
    return true
  }

  /// A description of all nodes that helps explain why the cluster makes no progress.
  var situation: String {
    nodes.enumerated().map { slot, host in
      guard let node = host.glance else {
        return
          "\(host.address) \(host.id) is \(host.isRunning ? "in no cluster" : "down"), suspect \(host.isSuspect) off \(host.isOff) wanted \(host.isWanted), started with \(host.peers): \(host.shell?.cluster.joinObstacle ?? "")"
      }
      return
        "\(host.address) \(host.id) \(reachable.contains(slot) ? "" : "(away) ")\(node.isLeader ? "leads" : "follows") term \(node.term) log \(node.lastEntry) commit \(node.commitIndex) applied \(node.appliedIndex), voters \(node.configuration.voters) joint \(node.configuration.isJoint) wanted \(host.isWanted) demoted \(host.isDemoted)"
    }.joined(separator: "; ")
      + "; clients busy: \(clients.count { $0.operation != nil }); gone for good: \(deadIncarnations)"
  }

  private func judgeTheEnd() {
    guard !isBroken else { return }
    var states: [(LogIndex, Bytes, Machine)] = []
    for node in nodes where node.cluster == clusters.last {
      guard let applier = node.process?.driver.freeApplier.typed(as: Machine.self),
        deadIncarnations.contains(node.id) == false
      else {
        continue
      }
      let state = applier.snapshot()
      if let other = states.first(where: { $0.0 == applier.last.index }), other.1 != state {
        let remark = CodableStateDiff.remark(expected: other.2, actual: applier.machine)
        report("equal states", "\(node.address) holds another state at entry \(applier.last.index)\(remark)")
      }
      if applier.last.index == reference.applier.last.index, reference.applier.snapshot() != state {
        let remark = CodableStateDiff.remark(expected: reference.applier.machine, actual: applier.machine)
        report("equal states", "\(node.address) does not hold what the committed entries lead to\(remark)")
      }
      states.append((applier.last.index, state, applier.machine))
    }
    for record in operations {
      guard case .notExecuted = record.ending, let command = record.command else { continue }
      if reference.didRun(.init(session: command.session, sequence: command.sequence)) {
        report(
          "answers", "command \(command.sequence) of session \(command.session) was said not to run, and did")
      }
    }
  }

  private func conclusion() -> SimulationReport {
    var report = SimulationReport(seed: plan.seed)
    report.violations = safety.violations.map { "\($0.checker): \($0.text)" }
    report.checker = safety.violations.first?.checker ?? ""
    report.brokenInvariant = brokenInvariant
    (report.heldBack, report.newCommands) = (heldBack, newCommands)
    (report.outvoted, report.repaired) = (differences.outvoted, differences.repaired)
    report.traceHash = hash.value
    report.ticks = now
    report.committed = safety.committed.count
    for record in operations {
      switch record.ending {
      case .written, .read: report.acknowledged += 1
      case .unknown: report.unknown += 1
      case .notExecuted: break
      }
    }
    report.coverage = coverage
    for node in nodes { report.coverage.add(node.device.coverage) }
    for node in nodes { for pending in node.tasks { pending.task.take()?.abandon() } }
    return report
  }
}
