import RaftCore
import RaftReplica

// Upgrades of hosts, to a higher feature level or to the next version of the machine.

extension SimulatedWorld {
  /// Returns a plan's faults. If the machine is upgraded, each host gets its turn in the middle of the run, so
  /// that there is time for old, mixed and new clusters.
  static func schedule(of plan: SimulationPlan, upgradesMachine: Bool) -> [ScheduledFault] {
    guard upgradesMachine else { return plan.faults }
    var random = RandomSource(seed: plan.seed &+ 1)
    let upgrades = (0..<plan.nodes).map { _ in
      let tick = UInt64.random(in: plan.ticks / 8...plan.ticks / 8 * 5, using: &random)
      return ScheduledFault(tick: tick, kind: .upgrade, choice: random.next())
    }
    return (plan.faults.filter { $0.kind != .upgrade } + upgrades).sorted { $0.tick < $1.tick }
  }

  /// Restarts a host with the new code.
  func upgrade(_ slot: Int) {
    nodes[slot].isUpgraded = true
    crash(slot)
  }

  /// If any host was upgraded, upgrades the rest. Otherwise, a removed host with the old version could not
  /// rejoin.
  func finishUpgrade() {
    guard program.former != nil || nodes.contains(where: \.isUpgraded) else { return }
    for slot in nodes.indices where !nodes[slot].isUpgraded { upgrade(slot) }
  }

  /// Returns the options of the code that is installed on a host.
  func options(isUpgraded: Bool) -> ReplicaOptions {
    var options = options
    options.isSimulated = true
    options.featureLevel = isUpgraded ? program.levels.new : program.levels.old
    options.machineVersion = UInt32(clamping: isUpgraded ? Machine.version : program.firstVersion)
    return options
  }

  /// Returns the applier with which a host starts. It reads everything, because the world checks from outside
  /// that no node gets an entry that is too new for it.
  func blank(of node: SimulatedNode<Machine>) -> Applier<Machine> {
    let machine = node.isUpgraded ? program.machine : program.former?.machine ?? program.machine
    return Applier(machine, options: options(isUpgraded: true))
  }

  /// Returns whether the code on a host can read the entries that a configuration allows.
  func supports(_ configuration: Configuration, _ node: SimulatedNode<Machine>) -> Bool {
    node.isUpgraded
      || configuration.level <= program.levels.old && configuration.machineVersion <= program.firstVersion
  }

  /// Returns whether only upgraded hosts know a command.
  func isNew(_ command: Machine.Command) -> Bool { Machine.version(of: command) > program.firstVersion }

  /// Checks that a command can ever run.
  func inspectVersion(of command: Machine.Command) {
    let needed = Machine.version(of: command)
    guard needed > Machine.version else { return }
    report(
      "versions",
      "the command \(excerpt(of: command)) can never run, because the machine's `version` is too low: "
        + "expected at least \(needed), actual \(Machine.version)")
  }

  /// Checks that a new command was held back until every member ran the new code.
  func didAcknowledge(new command: Machine.Command) {
    newCommands += 1
    for node in nodes where !node.isUpgraded && reference.configuration?.member(node.id) != nil {
      report("versions", "the command \(excerpt(of: command)) ran while \(node.address) had the old code")
    }
  }
}
