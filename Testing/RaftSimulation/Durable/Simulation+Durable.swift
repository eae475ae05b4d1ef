import RaftCore
import RaftReplica
import RaftStore

extension Simulation {
  /// Creates a simulation of a `DurableStateMachine`, whose files are real.
  ///
  /// A crash puts a host's files back to a moment since their last sync, independently of its log. All hosts have synced
  /// logs on disks, whatever the profile says.
  ///
  /// In the end, the committed commands run again, to check `freeze()`, `restore(from:)` and the invariants. An
  /// invariant may call `read(_:)` on the machines before and after a command.
  ///
  /// - Parameters:
  ///   - machine: The machine.
  ///   - folder: An existing directory, in which the run creates and removes the directories of its hosts.
  ///   - plan: The run.
  ///   - next: Draws the next operation of the client with the given number. It must depend only on its arguments.
  public init<Durable>(
    of machine: DurableMachine<Durable>, in folder: String, plan: SimulationPlan,
    operations next: @escaping (_ client: Int, _ random: inout RandomSource) -> SimulatedOperation<Machine>
  ) where Machine == DurableMachine<Durable> {
    var plan = plan
    plan.profile.stores = .durable
    plan.schedule = plan.faults.filter { $0.kind != .unsyncedPowerFailure }
    perform = { [plan] invariants, events in
      var program = SimulatedProgram(machine: machine, next: next)
      program.folder = folder
      let replay = DurableReplay(machine: machine, parent: folder)
      do throws(StoreError) {
        // These files are the reference's. Each host opens its own in their place.
        program.machine = try replay.opened()
      } catch {
        return Self.refusal(of: plan, "\(error)")
      }
      let world = SimulatedWorld(program, plan: plan, eventsKept: events)
      world.runToTheEnd()
      if let journal = world.reference.journal {
        do {
          if !world.isBroken, let broken = try replay.check(invariants, in: journal, seed: plan.seed) {
            world.report(broken)
          }
          try replay.checkSnapshots(in: journal)
        } catch {
          world.report("machine", "\(error)")
        }
      }
      return world.results()
    }
  }

  /// Returns the results of a run that can't begin.
  static func refusal(of plan: SimulationPlan, _ reason: String) -> (SimulationReport, RunRecording) {
    (
      SimulationReport(seed: plan.seed, violations: [reason], checker: "machine"),
      EventRecorder(keeping: 0, nodes: [], clients: []).recording(of: plan, violations: [reason])
    )
  }
}
