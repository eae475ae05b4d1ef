import RaftCore
import RaftServer
import RaftStore

extension Simulation {
  /// Creates a simulation of a `DurableStateMachine`, whose files are real.
  ///
  /// A crash puts a host's files back to a moment since their last sync, independently of its log. All hosts have synced
  /// logs on disks, whatever the profile says. Invariants aren't available, because they need copies of the machine.
  ///
  /// - Parameters:
  ///   - machine: The machine.
  ///   - folder: An existing folder, in which the run creates and removes the folders of its hosts.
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
      do throws(StoreError) {
        guard invariants.isEmpty else { throw .failed("a DurableMachine can't be copied for invariants") }
        // These files are the reference's. Each host opens its own in their place.
        let state = MachineState(MachineFolder(try ScratchFolder(in: folder)), generation: 1)
        program.machine.keep(in: state)
        if let failure = state.failure { throw failure }
      } catch {
        return Self.refusal(of: plan, "\(error)")
      }
      return SimulatedWorld(program, plan: plan, eventsKept: events).recordedRun()
    }
  }

  /// Returns the results of a run that can't begin.
  static func refusal(of plan: SimulationPlan, _ reason: String) -> (SimulationReport, RunRecording) {
    (
      SimulationReport(seed: plan.seed, violations: [reason], checker: "machine"),
      Recorder(keeping: 0, nodes: [], clients: []).recording(of: plan, violations: [reason])
    )
  }
}
