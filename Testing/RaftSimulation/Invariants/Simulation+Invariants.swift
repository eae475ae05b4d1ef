import RaftReplica

extension Simulation {
  /// Returns this simulation with a rule that every committed command must keep.
  ///
  /// If the rule is broken, the run ends, and ``SimulationReport/brokenInvariant`` has the shortest run.
  ///
  /// - Parameters:
  ///   - name: The rule in words, for the report.
  ///   - holds: Returns whether the rule holds. It must depend only on its arguments.
  @_disfavoredOverload
  public func invariant(
    _ name: String,
    _ holds: @escaping @Sendable (_ before: Machine, _ command: Machine.Command, _ after: Machine) -> Bool
  ) -> Simulation {
    adding(name) { .expected(true, actual: holds($0.before, $0.command, $0.after)) }
  }

  /// Returns this simulation with a rule that names the expected and the actual value if it is broken.
  @_disfavoredOverload
  public func invariant(
    _ name: String,
    _ check:
      @escaping @Sendable (_ before: Machine, _ command: Machine.Command, _ after: Machine) ->
      InvariantVerdict
  ) -> Simulation {
    adding(name) { check($0.before, $0.command, $0.after) }
  }

  /// Returns this simulation with a rule that also sees the outcome and the context of each command.
  @_disfavoredOverload
  public func invariant(
    _ name: String,
    _ check:
      @escaping @Sendable (SimulatedStep<Machine, Machine.Command, Machine.Outcome>) -> InvariantVerdict
  ) -> Simulation {
    adding(name, check)
  }

  func adding(_ name: String, _ check: @escaping @Sendable (MachineStep<Machine>) -> InvariantVerdict)
    -> Simulation
  {
    var simulation = self
    simulation.invariants.append(Invariant(name: name, check: check))
    return simulation
  }
}
