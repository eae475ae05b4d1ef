import RaftCore
import RaftReplica
import RaftStore
import RaftTransport

// Membership. On each host, the shipped `ClusterMembership` makes the decisions, and the world carries them out.

extension SimulatedWorld {
  /// Passes an input to a host's `ClusterMembership`, after the current time and the state of the log. Then carries out
  /// the resulting actions.
  func tell(_ slot: Int, _ input: (inout ClusterMembership) -> Void = { _ in }) {
    let node = nodes[slot]
    guard let shell = node.shell else { return }
    let standing = node.process?.driver.standing
    let peers = node.process?.driver.withNode { $0.isLeader ? $0.status.peers : [] } ?? []
    shell.cluster.advance(to: node.ticks(at: now).rawValue * 10, standing, peers: peers)
    input(&shell.cluster)
    for action in shell.cluster.takeActions() where node.shell === shell { carryOut(action, at: slot) }
    guard let deadline = shell.cluster.nextDeadline, node.shell === shell else { return }
    let tick = max(now + 1, node.now(at: Ticks((deadline + 9) / 10)))
    guard tick < shell.wakeAt else { return }
    shell.wakeAt = tick
    wheel.schedule(.look(slot, life: node.life), at: tick)
  }

  private func carryOut(_ action: ClusterMembership.Action, at slot: Int) {
    let node = nodes[slot]
    switch action {
    case .connect(let addresses): connect(slot, to: addresses)
    case .send(let bytes, let peer):
      guard let target = nodes.firstIndex(where: { $0.id == peer }) else { return }
      send(bytes, .consensus, from: slot, to: target)
    case .identify: breakLinks(of: slot)
    case .write(let note):
      node.shell?.draft = .some(note)
      begin(.write(note), at: slot)
    case .enter(let beginning): begin(.enter(beginning), at: slot)
    case .settle(let identity):
      do throws(StoreError) { try node.store.setIdentity(identity) } catch { didFail(slot, error) }
    case .beginAgain: beginAgain(slot)
    case .propose(let proposal):
      let refusal = begin(proposal.changes, at: slot)
      tell(slot) { $0.proposed(proposal, refusal: refusal) }
    case .stop:
      // A node that could not leave in time is still a member, and others rely on it.
      node.isOff = node.shell?.cluster.isGone == true && !node.isWanted
      crash(slot)
    case .report(let event): note(membership: event, at: slot)
    }
  }

  /// Begins a task. It takes a few ticks, so a process can crash before, during or after it.
  private func begin(_ clusterTask: ClusterTask, at slot: Int) {
    let tick = now + UInt64.random(in: 1...3, using: &clusterRandom)
    wheel.schedule(.clusterTask(clusterTask, of: slot, life: nodes[slot].life), at: tick)
  }

  func end(_ clusterTask: ClusterTask, at slot: Int) {
    let node = nodes[slot]
    switch clusterTask {
    case .write(let note):
      node.file = ClusterMembership.MemberFileState(note: note, isDamaged: false)
      node.shell?.draft = nil
      tell(slot) { $0.didWrite(isFailure: false) }
    case .enter(let beginning):
      do throws(StoreError) { try beginning.store(in: &node.store) } catch { return didFail(slot, error) }
      node.cluster = beginning.identity.cluster
      if run(slot, from: beginning.state) { tell(slot) { $0.entered() } }
    }
  }

  private func note(membership event: ReplicaEvent, at slot: Int) {
    switch event {
    case .founded(let cluster, _):
      coverage.count(.memberFounded)
      didFound(cluster, at: slot)
    case .joined: coverage.count(.memberJoined)
    case .moved: coverage.count(.memberMoved)
    case .left: coverage.count(.memberLeft)
    // The operator follows the advice, as for a node that only its member file has led here.
    case .newcomerRefused(let address, let reason) where reason.hasSuffix("member add \(address)"):
      tell(slot) { $0.permitJoining(at: address) }
    default: break
    }
  }

  // MARK: - Connections

  private func connect(_ slot: Int, to addresses: [String]) {
    let node = nodes[slot]
    guard addresses != node.dials else { return }
    node.dials = addresses
    for other in nodes.indices where other != slot {
      if !addresses.contains(nodes[other].address) {
        breakLink(slot, other)
      } else if !network.links[network.place(slot, other)].isUp {
        scheduleDial(slot, other, at: now + 1)
      }
    }
  }

  /// The identity that a host presents to others; nil while no process runs on it.
  func peer(at slot: Int) -> RemotePeer? {
    nodes[slot].shell.map {
      RemotePeer(
        address: $0.cluster.identity.address, identity: $0.cluster.identity, version: WireVersion.highest,
        features: WireVersion.features)
    }
  }

  // MARK: - Lost clusters

  /// Checks that a new cluster may be bootstrapped. While a majority of a cluster is alive, its hosts must
  /// not bootstrap another one. If the cluster was lost, the new one starts empty, and all checkers start
  /// again.
  func didFound(_ cluster: ClusterID, at slot: Int) {
    guard !clusters.contains(cluster) else { return }
    if let former = clusters.last, isAlive(former) {
      report("one cluster", "\(nodes[slot].address) founds \(cluster), and a majority of \(former) lives")
    }
    clusters.append(cluster)
    (newest, deathOfCluster, revivals) = (nodes[slot].configuration, nil, 0)
    founders = nodes[slot].configuration.members.map(\.address)
    hasOtherMembers = false
    guard clusters.count > 1, !isBroken else { return }
    disturb()
    for node in nodes { node.term = .zero }
    safety = SafetyChecker()
    reference = ReferenceChecker(program, options: options, seed: plan.seed)
    for client in clients.indices {
      let usesSession = clients[client].usesSession
      let wasBusy = clients[client].operation != nil
      clients[client] = SimulatedClient(usesSession: usesSession)
      if wasBusy { wheel.schedule(.client(client), at: now + 1) }
    }
    operations = []
  }

  /// Whether a cluster could still elect a leader if all faults ended.
  private func isAlive(_ cluster: ClusterID) -> Bool {
    let living = nodes.filter { $0.cluster == cluster && $0.glance != nil }
    // Each node judges by its own configuration. Counter-example to using the newest one: that configuration
    // died with its leader, and the others still need votes from a member that is gone.
    return living.contains { candidate in
      guard let own = candidate.glance else { return false }
      return [own.configuration.voters, own.configuration.outgoingVoters].allSatisfy { voters in
        let votes = living.count { voter in
          voters.contains(voter.id) && (voter.glance?.lastEntry ?? own.lastEntry) <= own.lastEntry
        }
        return voters.isEmpty || 2 * votes > voters.count
      }
    }
  }

  /// Whether a host belongs to the newest cluster. Remnants of earlier clusters don't count.
  func isCurrent(_ slot: Int) -> Bool { nodes[slot].cluster == clusters.last }

  /// If the cluster is lost, the operator restarts all nodes after a while. Normally, they must form a new
  /// cluster by themselves. The operator removes the member files only if one is damaged, or if the files may
  /// differ because members have joined or left.
  func reviveLostCluster() {
    guard hasMemoryNodes, !(clusters.last.map(isAlive) ?? false) else {
      deathOfCluster = nil
      return
    }
    guard let death = deathOfCluster else {
      deathOfCluster = now
      return
    }
    // Only its disk can tell whether a stopped host would bring the cluster back.
    guard now > death + 400, !nodes.contains(where: { $0.kind == .durable && $0.isStopped && !$0.isOff })
    else { return }
    deathOfCluster = now
    guard plan.profile.stores == .memory else { return wipeAllHosts() }
    revivals += 1
    let needsHelp = hasOtherMembers && revivals > 1 || nodes.contains { $0.file?.isDamaged == true }
    for slot in nodes.indices {
      // This includes nodes that had left, because the others may have been started with their addresses.
      invite(slot)
      crash(slot)
      if needsHelp { nodes[slot].file = ClusterMembership.MemberFileState(note: nil, isDamaged: false) }
    }
  }
}
