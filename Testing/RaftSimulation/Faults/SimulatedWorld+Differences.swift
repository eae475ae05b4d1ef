import RaftCore
import RaftReplica
import RaftStore

// Checks of the replicas' states. The world changes a state behind the back of the log, and plays the operator
// who repairs it.

/// The files of a host's checks.
///
/// It is `@unchecked Sendable` because a world runs on one thread.
private final class SimulatedConsistencyStorage: ConsistencyCheckResultStorage, @unchecked Sendable {
  var record: Bytes?

  func keep(_ record: Bytes) { self.record = record }
  func setAside(_ state: FrozenStateMachineView) -> String { "aside" }
}

/// The world's record of planted differences.
struct PlantedDivergences {
  fileprivate var random: RandomSource
  fileprivate var shelves: [(node: NodeID, cluster: ClusterID?, shelf: SimulatedConsistencyStorage)] = []
  fileprivate(set) var planted = 0
  /// The number of times that a node was outvoted.
  fileprivate(set) var outvoted = 0
  /// The number of states in doubt that were replaced.
  fileprivate(set) var repaired = 0

  init(seed: UInt64) { random = RandomSource(seed: seed &+ 2) }
}

/// The means to make a machine differ in a way that no client notices.
struct HiddenDivergence<Machine: StateMachine> {
  /// Reads the flaw, which is 0 in a sound machine.
  let value: (Machine) -> UInt64
  let set: (inout Machine, UInt64) -> Void
}

extension SimulatedWorld {
  /// Gives a new driver the record of its host's checks.
  func resumeChecks(at slot: Int) {
    guard plan.checksStates else { return }
    let node = nodes[slot]
    let known = differences.shelves.first { $0.node == node.id && $0.cluster == node.cluster }?.shelf
    let shelf = known ?? SimulatedConsistencyStorage()
    if known == nil { differences.shelves.append((node.id, node.cluster, shelf)) }
    node.process?.driver.resumeChecks(from: shelf.record, on: shelf)
  }

  /// Follows the checks, and now and then plants a difference or starts a repair.
  func tendDifferences() {
    for slot in nodes.indices {
      guard let process = nodes[slot].process else { continue }
      for notice in process.driver.effects.takeNotices() { note(notice, at: slot) }
      if process.driver.isWithdrawn { disturb() }
    }
    guard now % 64 == 0, let flaw = program.flaw else { return }
    let awake = nodes.indices.filter { nodes[$0].process != nil && nodes[$0].pausedUntil <= now }
    guard let slot = awake.shuffled(using: &differences.random).first else { return }
    let knowsDifference = awake.contains { nodes[$0].process?.driver.checkStatus?.difference != nil }
    if knowsDifference {
      repair(slot, among: awake, flaw)
    } else if !isFinale, Int.random(in: 0..<8, using: &differences.random) == 0 {
      differences.planted += 1
      nodes[slot].process?.driver.tamper(with: Machine.self) { flaw.set(&$0, now) }
      recorder.note(now, slot, .fault(text: "the state changes behind the back of the log"))
    }
  }

  private func note(_ notice: CheckNotice, at slot: Int) {
    if notice.kind == .outvoted { differences.outvoted += 1 }
    if notice.kind == .replaced { differences.repaired += 1 }
    if notice.kind == .difference, differences.planted == 0 {
      report("equal states", "\(nodes[slot].address): \(notice)")
    }
  }

  /// Repairs a host from the member with the smallest flaw, whatever the majority holds.
  private func repair(_ slot: Int, among awake: [Int], _ flaw: HiddenDivergence<Machine>) {
    let configuration = nodes[slot].configuration
    let members = awake.filter { configuration.member(nodes[$0].id) != nil }.compactMap { member in
      nodes[member].process.map {
        (slot: member, flaw: flaw.value($0.driver.freeApplier.typed(as: Machine.self).machine))
      }
    }
    guard let own = members.first(where: { $0.slot == slot }),
      let source = members.min(by: { $0.flaw < $1.flaw }), source.flaw < own.flaw
    else { return }
    tellTime(slot)
    // The operator tries again if the repair can't start.
    try? nodes[slot].process?.driver.beginRepair(from: nodes[source.slot].id)
  }

  /// Requires that a check passes that begins from now on, and that all members then serve clients.
  func demandPassedCheck() {
    let (start, deadline) = (safety.committed.count, now + 4 * plan.recoveryTicks)
    let cluster = clusters.last
    while now < deadline, !isBroken {
      step()
      if now % 8 == 0, hasPassedCheck(after: clusters.last == cluster ? start : 0) { return }
    }
    if !isBroken {
      report("liveness", "no check passes within \(4 * plan.recoveryTicks) ticks: \(situation)")
    }
  }

  private func hasPassedCheck(after index: Int) -> Bool {
    guard let leader, let configuration = nodes[leader].glance?.configuration else { return false }
    return nodes.filter { configuration.member($0.id) != nil }.allSatisfy { node in
      guard let checks = node.process?.driver.checkStatus, node.process?.driver.isWithdrawn == false else {
        return false
      }
      return checks.difference == nil && checks.complete?.index.rawValue ?? 0 > UInt64(index)
    }
  }

  /// Removes the flaw that all members share, because a snapshot spread it before a check could find it. It's a
  /// violation if a member has another one.
  func removeCommonFlaw() {
    guard plan.checksStates, let flaw = program.flaw, let leader,
      let common = nodes[leader].process.map({
        flaw.value($0.driver.freeApplier.typed(as: Machine.self).machine)
      })
    else { return }
    for node in nodes {
      let isMember = nodes[leader].configuration.member(node.id) != nil
      node.process?.driver.tamper(with: Machine.self) {
        if !isMember || flaw.value($0) == common { flaw.set(&$0, 0) }
      }
    }
  }
}
