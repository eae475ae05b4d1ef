import RaftCore
import RaftReplica
import RaftStore
import RaftTransport

// Processes and their disks.

extension SimulatedWorld {
  /// Takes tasks from the driver, and performs those that are due.
  ///
  /// - Returns: Whether the driver received any results.
  func workDisk(_ slot: Int) -> Bool {
    let node = nodes[slot]
    while node.tasks.count < node.tasksMax, takeTask(slot) {}
    var hasProgress = false
    while let first = node.tasks.first, first.doneAt <= now, node.isRunning {
      node.tasks.removeFirst()
      guard let task = first.task.take() else { continue }
      do {
        let name = recorder.isOn ? task.name : ""
        let result = try task.perform(on: &node.store)
        note(result, at: slot)
        recorder.note(now, slot, .synced(text: name))
        node.process?.driver.didComplete(result)
        inspectInstalling(at: slot)
        hasProgress = true
      } catch {
        didFail(slot, error)
        return false
      }
    }
    return hasProgress
  }

  /// Adds the driver's next task to the disk's queue. Returns whether there was one.
  private func takeTask(_ slot: Int) -> Bool {
    let node = nodes[slot]
    guard node.process?.driver.hasDiskTask() == true,
      let task = node.process?.driver.takeDiskTask(isDetached: true)
    else { return false }
    let entries = task.entries
    if !entries.isEmpty, isCurrent(slot) {
      node.process?.driver.withNode { core in safety.inspectWrite(entries, of: core) }
    }
    inspectTask(named: task.name, at: slot)
    switch task.name {
    case "compact": coverage.count(.logCompacted)
    case "discard": coverage.count(.snapshotDiscarded)
    default: break
    }
    if recorder.isOn {
      let name = task.name
      recorder.note(now, slot, .wrote(text: name))
    }
    var tick = now + UInt64.random(in: 0...UInt64(plan.profile.diskTicksMax), using: &diskRandom)
    if isOverloaded, slot == 0 { tick += 20 }
    tick = max(tick, node.stalledUntil, node.tasks.last?.doneAt ?? 0)
    node.tasks.append(.init(task, doneAt: tick))
    if tick > now { wheel.schedule(.disk(slot, life: node.life), at: tick) }
    return true
  }

  private func note(_ result: borrowing DiskResult, at slot: Int) {
    switch result {
    case .saved(let snapshot):
      coverage.count(.snapshotTaken)
      if isCurrent(slot), differences.planted == 0 {
        safety.inspectSnapshot(
          at: snapshot.last.index, fingerprint: snapshot.fingerprint, by: nodes[slot].id,
          isFormer: program.former != nil && !nodes[slot].isUpgraded)
      }
      recorder.note(now, slot, .snapshot(text: "taken through \(snapshot.last.index)"))
    case .fetched(let entries) where !entries.isEmpty: coverage.count(.entriesFetched)
    case .flushed: coverage.count(.stateFlushed)
    case .persisted(_, let installed?) where installed.keepsState: coverage.count(.stateReplaced)
    case .received(_, let isSound):
      coverage.count(isSound ? .snapshotPieceStored : .snapshotPieceRefused)
    default: break
    }
  }

  /// Handles a store failure, which ends the process. It's a violation if the store fails although its disk
  /// is fine.
  func didFail(_ slot: Int, _ error: StoreError) {
    let node = nodes[slot]
    coverage.count(node.device.isFull ? .processStoppedByFullDisk : .processStoppedByItsDisk)
    if case .tooNew = error, !isMemberOfNewerCluster(node) {
      node.isUpgraded = true
    } else if !node.device.excusesFailures {
      report("store", "\(node.address): the store failed, and nothing is wrong with its disk: \(error)")
    }
    recorder.note(now, slot, .fault(text: "the disk fails: \(error)"))
    crash(slot)
  }

  /// Whether a host is a member of a cluster whose log it can't read. This must never happen, because the
  /// level rises only when all members support it. A host that was removed earlier discovers it from entries
  /// that it can't read, and then needs an upgrade.
  private func isMemberOfNewerCluster(_ node: SimulatedNode<Machine>) -> Bool {
    nodes.contains { other in
      let configuration = other.glance?.configuration ?? other.configuration
      return !supports(configuration, node) && configuration.member(node.id) != nil
    }
  }

  /// Ends a process immediately. Its disk may have completed part of the current work.
  func crash(_ slot: Int) {
    let node = nodes[slot]
    guard node.isRunning else { return }
    // A file that was being written is either complete or unchanged.
    if let draft = node.shell?.draft, Bool.random(using: &clusterRandom) {
      node.file = ClusterMembership.MemberFileState(note: draft, isDamaged: false)
    }
    node.shell = nil
    node.process = nil
    node.glance = nil
    node.dials = []
    recorder.note(now, slot, .crashed)
    for (position, pending) in node.tasks.enumerated() {
      guard let task = pending.task.take() else { continue }
      if position == 0, !node.device.isDead, Bool.random(using: &diskRandom) {
        node.device.fuse = Int.random(in: 0...4, using: &diskRandom)
        if let result = try? task.perform(on: &node.store) { result.abandon() }
      } else {
        task.abandon()
      }
    }
    node.tasks = []
    node.held = []
    node.pausedUntil = 0
    node.device.crash(&diskRandom)
    if node.isUnsynced { (node.isUnsynced, node.mayLackEntries) = (false, true) }
    breakLinks(of: slot)
    abandonClients(of: slot)
    if node.kind == .memory { replaceDisk(slot) }
    if !isFinale || reachable.contains(slot) {
      wheel.schedule(.start(slot), at: now + UInt64.random(in: 1...200, using: &diskRandom))
    }
  }

  /// Starts a process from the data on its disk. If the disk is empty, the process is a new incarnation that
  /// must join the cluster.
  func start(_ slot: Int) {
    let node = nodes[slot]
    guard node.isStopped, !node.isOff, !isFinale || reachable.contains(slot) else { return }
    lastLife += 1
    node.life = lastLife
    node.wakeAt = .max
    node.toldAt = .max
    do {
      let (identity, found, applier) = try open(slot)
      inspectRecovery(found, at: slot)
      node.device.volume.isDamaged = false
      node.isSuspect = node.isUnsynced || node.mayLackEntries
      if node.isUnsynced {
        let tick = now + UInt64.random(in: 50...600, using: &diskRandom)
        wheel.schedule(.end(slot, life: node.life), at: tick)
      }
      let cluster = ClusterMembership(
        identity, boot: nodeRandom.next(), store: node.kind, isMember: found != nil, peers: peers(of: node),
        file: node.file, options: options(isUpgraded: node.isUpgraded), seed: nodeRandom.next())
      node.shell = .init(cluster, applier, boot: cluster.identity.boot)
      node.cluster = cluster.identity.cluster
      recorder.note(now, slot, .started(life: node.life))
      if var recovered = found {
        node.hiddenLossEnd = node.mayLackEntries ? endOfHarmlessLoss(at: slot, recovered) : nil
        recovered.mayLackEntries = node.mayLackEntries && node.hiddenLossEnd == nil
        coverage.count(
          recovered.appliedIndex == .zero
            ? .startFromLog : recovered.snapshot == nil ? .startFromState : .startFromSnapshot)
        guard run(slot, from: recovered) else { return }
        // An initial member may have crashed after its log was written, and before it reported the cluster.
        if let cluster = identity.cluster { didFound(cluster, at: slot) }
        tell(slot) { $0.start() }
        tell(slot) { $0.resumed(from: recovered) }
      } else {
        coverage.count(.startAsNewIncarnation)
        // A node that was in no cluster had no entries to lose, and will never report that it has regained them.
        if node.mayLackEntries, identity.cluster == nil { didRegainEntries(at: slot) }
        tell(slot) { $0.start() }
      }
      for other in nodes.indices where other != slot { scheduleDial(other, slot, at: now + 1) }
    } catch {
      didFailToStart(slot, error)
    }
  }

  /// Reads a host's store. If the store is new, sets its identity first.
  private func open(
    _ slot: Int
  ) throws(StoreError) -> (NodeIdentity, RecoveredState<Bytes>?, Applier<Machine>) {
    let node = nodes[slot]
    chooseFormat(for: node)
    node.store = try node.device.openStore(isSynced: !node.isUnsynced, segmentsLevel: node.segmentsLevel)
    var found = try node.store.recover(isSparing: Machine.traits.isStored)
    var identity =
      try node.store.identity() ?? NodeIdentity(node: node.id, cluster: nil, address: node.address)
    if found != nil, identity.cluster == nil {
      throw .corrupt("the data directory has a Raft log, but no cluster id")
    }
    identity.address = node.address
    if try node.store.identity() != identity { try node.store.setIdentity(identity) }
    let applier = try Applier.starting(from: blank(of: node), &found, in: &node.store)
    return (identity, found, applier)
  }

  /// Returns the addresses that the operator starts a process with. A node whose member file is damaged gets those of
  /// all hosts. Counter-example to its usual ones: it bootstrapped the cluster alone, and so has nobody to ask.
  private func peers(of node: SimulatedNode<Machine>) -> [String] {
    node.file?.isDamaged == true ? nodes.map(\.address) : node.peers
  }

  /// Begins to convert a host's log at every other start, so that faults meet both formats. The log then moves into segments at
  /// once, or when the upgraded cluster reaches its new level.
  private func chooseFormat(for node: SimulatedNode<Machine>) {
    guard node.kind == .durable, node.segmentsLevel == nil, Bool.random(using: &diskRandom) else { return }
    let waitsForUpgrade = plan.profile[.upgrade] > 0 && Bool.random(using: &diskRandom)
    node.segmentsLevel = waitsForUpgrade ? program.levels.new : program.levels.old
  }

  /// Turns a memory node into a new, empty one, while its process keeps running.
  func beginAgain(_ slot: Int) {
    let node = nodes[slot]
    (node.process, node.glance) = (nil, nil)
    for pending in node.tasks { pending.task.take()?.abandon() }
    node.tasks = []
    breakLinks(of: slot)
    abandonClients(of: slot)
    safety.forget(life: node.life)
    eraseDisk(slot)
    do throws(StoreError) {
      let (_, _, applier) = try open(slot)
      node.shell?.applier = applier
    } catch {
      return didFail(slot, error)
    }
    tell(slot) { $0.beginAgain(as: node.id) }
  }

  /// Starts the driver of a process that is a member. Returns whether it runs.
  func run(_ slot: Int, from recovered: RecoveredState<Bytes>) -> Bool {
    let node = nodes[slot]
    guard let shell = node.shell else { return false }
    do {
      let driver = try Driver(
        id: node.id, boot: shell.boot, address: node.address, blank: blank(of: node), applier: shell.applier,
        recovered: recovered, keepsLogBehindSnapshot: true, options: options(isUpgraded: node.isUpgraded),
        seed: nodeRandom.next(), now: node.moment(at: now), isTracing: true)
      let process = SimulatedNode<Machine>.Process(driver)
      node.process = process
      resumeChecks(at: slot)
      node.glance = process.driver.glance()
      node.configuration = process.driver.glance().configuration
      node.toldAt = .max
      node.isDirty = true
      return true
    } catch {
      report("store", "\(node.address) cannot start from its own disk: \(error)")
      return false
    }
  }

  private func didFailToStart(_ slot: Int, _ error: StoreError) {
    let node = nodes[slot]
    recorder.note(now, slot, .fault(text: "does not start: \(error)"))
    if node.device.hasRot, case .corrupt = error {
      // The operator replaces the disk, and the node fetches the damaged data from the others.
      coverage.count(.startRefusedDamage)
      replaceDisk(slot)
    } else if node.device.isDead {
      coverage.count(.startInterrupted)
    } else if !node.device.isFull {
      report("store", "\(node.address) cannot start from its own disk: \(error)")
    }
    node.device.crash(&diskRandom)
    wheel.schedule(.start(slot), at: now + 50)
  }

  /// Replaces a host's disk with an empty one. If the process has to join a cluster, it starts with the
  /// members' addresses.
  func replaceDisk(_ slot: Int) {
    eraseDisk(slot)
    if plan.profile.stores == .mixed { reconsiderStore(of: slot) }
  }

  private func eraseDisk(_ slot: Int) {
    let node = nodes[slot]
    node.device.erase()
    deadIncarnations.append(node.id)
    lastReplacement = now
    node.id = NodeID(nodeRandom.next() | 1)
    node.cluster = nil
    if node.kind == .durable { node.peers = nodes.map(\.address) }
    (node.isSuspect, node.isUnsynced, node.mayLackEntries) = (false, false, false)
    (node.hiddenLossEnd, node.segmentsLevel, node.vote) = (nil, nil, nil)
  }
}
