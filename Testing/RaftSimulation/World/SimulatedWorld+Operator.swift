import RaftCore
import RaftReplica

// The operator of a simulated cluster. The operator decides which hosts should be members, and makes the
// changes through the leader.

extension SimulatedWorld {
  /// The host that believes it leads. If there are several, the one with the highest term.
  var leader: Int? {
    nodes.indices.filter {
      nodes[$0].glance?.isLeader == true && nodes[$0].pausedUntil <= now && isCurrent($0)
    }
    .max { (nodes[$0].glance?.term ?? .zero) < (nodes[$1].glance?.term ?? .zero) }
  }

  /// The leader's configuration, provided that no other one can be in force. This requires that the leader
  /// has committed its whole log, and that no node has seen a later term.
  var settledConfiguration: Configuration? {
    guard let leader, let glance = nodes[leader].glance, glance.commitIndex == glance.lastEntry.index,
      glance.lastEntry.term == glance.term, !glance.configuration.isJoint,
      nodes.allSatisfy({ $0.term <= glance.term })
    else { return nil }
    return glance.configuration
  }

  /// Carries out an operator's command. Returns whether it was applicable.
  func operate(_ kind: FaultKind, _ slot: Int, _ choice: inout RandomSource) -> Bool {
    switch kind {
    case .removeMember:
      guard nodes[slot].isWanted, hasOtherVoter(than: slot) else { return false }
      nodes[slot].isWanted = false
      if let pair = replacement, [pair.leaving, pair.coming].contains(slot) { replacement = nil }
      // Either the node leaves by itself, or the operator removes it.
      if Bool.random(using: &choice), canSpare(slot) {
        nodes[slot].shell?.isLeaving = true
        tell(slot) { $0.leave() }
      }
    case .move: return move(slot)
    case .addMember: return letBack(&choice)
    case .replaceMember: return replace(slot, &choice)
    case .demote:
      guard nodes[slot].isDemoted || hasOtherVoter(than: slot) else { return false }
      nodes[slot].isDemoted.toggle()
    case .exchange: return exchange(&choice)
    case .transfer, .stepDown, .leases, .priority: return command(kind, slot)
    default: return false
    }
    return true
  }

  /// Whether the operator wants at least one voter. Every command keeps this true.
  var wantsVoter: Bool { nodes.contains { $0.isWanted && !$0.isDemoted } }

  private func hasOtherVoter(than slot: Int) -> Bool {
    nodes.indices.contains { $0 != slot && nodes[$0].isWanted && !nodes[$0].isDemoted }
  }

  /// Lets a random removed host rejoin, either as it is or with an empty disk.
  private func letBack(_ choice: inout RandomSource) -> Bool {
    let idle = nodes.indices.filter { !nodes[$0].isWanted }
    guard let slot = idle.randomElement(using: &choice) else { return false }
    let isOut = settledConfiguration.map { $0.member(nodes[slot].id) == nil } ?? false
    if isOut, Bool.random(using: &choice) {
      crash(slot)
      replaceDisk(slot)
    }
    invite(slot)
    return true
  }

  func invite(_ slot: Int) {
    nodes[slot].isWanted = true
    nodes[slot].isDemoted = false
    if nodes[slot].kind == .durable, !clusters.isEmpty {
      // The other nodes may have moved while it was away, so it restarts with their current addresses.
      nodes[slot].peers = nodes.map(\.address)
      crash(slot)
    }
    guard nodes[slot].isOff else { return }
    nodes[slot].isOff = false
    wheel.schedule(.start(slot), at: now + 1)
  }

  /// Whether a majority of the voters stays alive without this host.
  private func canSpare(_ slot: Int) -> Bool {
    guard let configuration = settledConfiguration else { return false }
    return (try? configuration.applying([.remove(nodes[slot].id)])).map(hasLivingMajority) ?? false
  }

  /// Restarts a member at another address. The others must be able to find it, so all of them must still be
  /// at their known addresses.
  private func move(_ slot: Int) -> Bool {
    guard nodes[slot].kind == .durable, nodes[slot].isWanted, let configuration = settledConfiguration,
      nodes.allSatisfy({
        !$0.isWanted || !$0.isJoining && configuration.member($0.id)?.address == $0.address
      })
    else { return false }
    crash(slot)
    let port = nodes[slot].address.split(separator: ":").last.flatMap { Int($0) } ?? 5000
    nodes[slot].address = "10.0.0.\(slot + 1):\(port + 1)"
    // The node may have missed that others have moved, so it restarts with all current addresses.
    nodes[slot].peers = nodes.map(\.address)
    return true
  }

  private func replace(_ slot: Int, _ choice: inout RandomSource) -> Bool {
    let idle = nodes.indices.filter { !nodes[$0].isWanted && $0 != slot }
    guard replacement == nil, nodes[slot].isWanted, let coming = idle.randomElement(using: &choice) else {
      return false
    }
    invite(coming)
    replacement = (slot, coming)
    return true
  }

  /// Ends a replacement. The new node takes over the role of the old one, unless no voter would be left.
  /// Counter-example to always taking it over: the old node was demoted while the new one was the only other
  /// voter. The operator then wants a cluster in which nobody votes, and the run waits for it in vain.
  func endReplacement(_ pair: (leaving: Int, coming: Int)) {
    nodes[pair.leaving].isWanted = false
    nodes[pair.coming].isDemoted = nodes[pair.leaving].isDemoted && hasOtherVoter(than: pair.coming)
    replacement = nil
  }

  /// Swaps the roles of several voters and learners at once.
  private func exchange(_ choice: inout RandomSource) -> Bool {
    let members = nodes.indices.filter { nodes[$0].isWanted }
    guard members.count > 2, let voter = members.randomElement(using: &choice) else { return false }
    for slot in members { nodes[slot].isDemoted = slot != voter && Bool.random(using: &choice) }
    return true
  }

  private func command(_ kind: FaultKind, _ slot: Int) -> Bool {
    guard let leader, let configuration = nodes[leader].glance?.configuration else { return false }
    switch kind {
    case .transfer:
      tellTime(leader)
      return (try? nodes[leader].process?.driver.transferLeadership(to: nodes[slot].id)) != nil
    case .stepDown:
      tellTime(leader)
      nodes[leader].process?.driver.stepDown()
      return true
    case .leases:
      guard allowsLeases else { return false }
      return change([.useLeaseReads(!configuration.usesLeaseReads)], at: leader)
    case .priority:
      guard configuration.member(nodes[slot].id) != nil else { return false }
      nodes[slot].priority = nodes[slot].priority == 0 ? 5 : 0
      return change([.update(nodes[slot].member)], at: leader)
    default: return false
    }
  }

  // MARK: - Reaching the wanted membership

  /// Takes the next step towards the wanted membership.
  func operate() {
    // A wish that no cluster can fulfil would end as a report about liveness, which blames the shipped code.
    if !wantsVoter { report("simulator", "the simulated operator wants a cluster in which nobody votes") }
    reviveLostCluster()
    guard !isFinale || reachable.count == nodes.count, let leader,
      let configuration = nodes[leader].glance?.configuration, !configuration.isJoint
    else { return }
    // Stop nodes that are no longer wanted but still ask to join.
    for slot in nodes.indices where !nodes[slot].isWanted && nodes[slot].isRunning && nodes[slot].isJoining {
      guard configuration.member(nodes[slot].id) == nil else { continue }
      nodes[slot].isOff = true
      crash(slot)
    }
    if plan.profile.stores == .mixed { tendStores(configuration) }
    if replaceMembers(configuration, at: leader) { return }
    for changes in steps(towardsWanted: configuration) where change(changes, at: leader) { return }
  }

  /// Replaces members with other nodes, as `raftnode member replace` does. If a member's disk is lost, the
  /// new node at its address takes its place. Returns whether a change has begun.
  private func replaceMembers(_ configuration: Configuration, at leader: Int) -> Bool {
    var places: [(old: NodeID, place: String)] = configuration.members.compactMap { member in
      let host = nodes.first { $0.address == member.address }
      guard member.store == .durable, let host, host.isWanted, host.isJoining,
        !nodes.contains(where: { $0.id == member.id })
      else { return nil }
      return (member.id, member.address)
    }
    if let pair = replacement {
      let (leaving, coming) = (nodes[pair.leaving], nodes[pair.coming])
      if configuration.member(leaving.id) == nil {
        endReplacement(pair)
      } else if coming.isJoining {
        places.append((leaving.id, coming.address))
      }
    }
    for (old, place) in places {
      var changes: [ConfigurationChange] = []
      tellTime(leader)
      tell(leader) { changes = (try? $0.replace(old, at: place)) ?? [] }
      if !changes.isEmpty, change(changes, at: leader) { return true }
    }
    return false
  }

  private func steps(towardsWanted configuration: Configuration) -> [[ConfigurationChange]] {
    var steps = [exchange(towardsWanted: configuration)].filter { $0.count > 1 }
    // Only a host that is still joining replaces the member at its address. Counter-example to waiting for any host
    // there: it has become a learner on purpose, and the lost voter stays for ever.
    let gone = configuration.members.filter { member in
      !nodes.contains { $0.id == member.id || $0.address == member.address && $0.isWanted && $0.isJoining }
    }.map(\.id)
    for node in nodes {
      let isVoter = configuration.voters.contains(node.id)
      let isLearner = configuration.learners.contains(node.id)
      // A node that doesn't support the cluster's level can't join.
      if node.isWanted, !isVoter, !isLearner, !node.isJoining, supports(configuration, node) {
        steps.append([.addLearner(node.member)])
      }
      if node.isWanted, isLearner, !node.isDemoted, !node.isJoining {
        steps.append(promotion(of: node, gone, configuration))
      }
      if node.isWanted, isVoter, node.isDemoted, configuration.voters.count > 1 {
        steps.append([.demote(node.id)])
      }
      if !node.isWanted, isVoter || isLearner, configuration.voters.count > 1 || isLearner {
        steps.append([.remove(node.id)])
      }
    }
    // A member that is gone for good is removed as soon as another voter exists. If it's a learner, it's
    // removed at once.
    for id in gone where configuration.voters != [id] { steps.append([.remove(id)]) }
    return steps
  }

  /// Returns the changes that give all members their wanted roles, in one joint change.
  private func exchange(towardsWanted configuration: Configuration) -> [ConfigurationChange] {
    let members = nodes.filter { $0.isWanted && configuration.member($0.id) != nil }
    guard members.contains(where: { !$0.isDemoted }) else { return [] }
    return members.compactMap { node in
      switch (configuration.voters.contains(node.id), node.isDemoted) {
      case (true, true): .demote(node.id)
      case (false, false): .promote(node.id)
      default: nil
      }
    }
  }

  /// Returns the joint change that promotes a new node and removes a lost member, or the member that the new
  /// node replaces.
  private func promotion(
    of node: SimulatedNode<Machine>, _ gone: [NodeID], _ configuration: Configuration
  ) -> [ConfigurationChange] {
    var changes = [ConfigurationChange.promote(node.id)]
    if let lost = gone.first(where: { configuration.voters.contains($0) }) { changes.append(.remove(lost)) }
    if let pair = replacement, nodes[pair.coming] === node {
      let leaving = nodes[pair.leaving]
      if configuration.voters.contains(leaving.id) { changes.append(.remove(leaving.id)) }
    }
    return changes
  }

  private func change(_ changes: [ConfigurationChange], at leader: Int) -> Bool {
    begin(changes, at: leader) == nil
  }

  private func hasLivingMajority(_ configuration: Configuration) -> Bool {
    let alive = configuration.voters.count { voter in nodes.contains { $0.id == voter && !$0.isSuspect } }
    return 2 * alive > configuration.voters.count
  }

  /// Proposes a change to the leader, unless too few live voters would remain. Returns the reason if the
  /// change hasn't begun.
  func begin(_ changes: [ConfigurationChange], at leader: Int) -> ConfigurationChangeError? {
    if let target = try? nodes[leader].glance?.configuration.applying(changes), !hasLivingMajority(target) {
      return .wouldLoseQuorum(silent: [])
    }
    tellTime(leader)
    let deadline = nodes[leader].ticks(at: now + 500)
    do throws(ConfigurationChangeError) {
      if let ticket = try nodes[leader].process?.driver.changeConfiguration(changes, deadline: deadline) {
        changeTickets = changeTickets.suffix(20) + [(leader, nodes[leader].life, ticket)]
        inspectPromotions(among: changes, by: leader)
      }
      if let pair = replacement, changes.contains(.promote(nodes[pair.coming].id)) {
        endReplacement(pair)
      }
      return nil
    } catch {
      switch error {
      case .termNotOpen: coverage.count(.changeRefusedTermNotOpen)
      case .changeUnderWay: coverage.count(.changeRefusedUnderWay)
      case .notCaughtUp: coverage.count(.changeRefusedNotCaughtUp)
      default: break
      }
      return error
    }
  }

  /// Records how a node's configuration has changed.
  func note(_ new: Configuration, after old: Configuration, at slot: Int, isLeader: Bool) {
    recorder.note(
      now, slot,
      .configuration(
        text: "voters \(new.voters.count)\(new.isJoint ? ", joint" : ""), learners \(new.learners.count)"))
    guard isLeader else { return }
    if new.isJoint, !old.isJoint { coverage.count(.membershipJointBegun) }
    if !new.isJoint, old.isJoint { coverage.count(.membershipJointEnded) }
    if new.level > old.level { coverage.count(.membershipLevelRaised) }
    if new.usesLeaseReads != old.usesLeaseReads {
      coverage.count(new.usesLeaseReads ? .membershipLeasesOn : .membershipLeasesOff)
    }
    if new.learners.contains(where: { old.member($0) == nil }) { coverage.count(.memberLearnerAdded) }
    if new.voters.contains(where: { old.learners.contains($0) }) { coverage.count(.memberPromoted) }
    if new.learners.contains(where: { old.voters.contains($0) }) { coverage.count(.memberDemoted) }
    if old.members.contains(where: { new.member($0.id) == nil }) { coverage.count(.memberRemoved) }
    if !new.voters.contains(nodes[slot].id), old.voters.contains(nodes[slot].id) {
      coverage.count(.memberLeaderRemovedItself)
    }
    if new.members.contains(where: { member in old.member(member.id).map { $0 != member } ?? false }) {
      coverage.count(.memberUpdated)
    }
  }
}
