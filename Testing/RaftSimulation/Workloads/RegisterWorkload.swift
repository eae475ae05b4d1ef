import RaftCore
import RaftReplica

/// The simulation that tests this project. Clients write unique values to a few registers, compare and set
/// them, add to counters, and read.
package struct RegisterSimulation {
  private let plan: SimulationPlan

  /// Creates a simulation.
  package init(_ plan: SimulationPlan) { self.plan = plan }

  /// Runs the simulation.
  package func run() -> SimulationReport { recorded(keeping: 0).report }

  /// Runs the simulation and keeps its last events, for a trace or a diagram.
  ///
  /// - Parameter events: The maximum number of events to keep.
  package func recorded(keeping events: Int) -> (report: SimulationReport, recording: RunRecording) {
    // In this module, the compiler specializes the world for this machine. For machines of other modules it
    // stays generic, and slower.
    let world = SimulatedWorld<RegisterBank>(Self.program, plan: plan, eventsKept: events)
    var report = world.run()
    if report.violations.isEmpty { Self.judge(world.operations, into: &report) }
    return (report, world.recorder.recording(of: plan, violations: report.violations))
  }

  /// The program, in which upgrades raise the feature level and every third client has no session.
  static var program: SimulatedProgram<RegisterBank> {
    SimulatedProgram(
      machine: RegisterBank(), levels: (FeatureLevel.lowestServed, FeatureLevel.lowestServed + 1),
      flaw: HiddenDivergence(value: \.unused) { $0.unused = $1 },
      isSessionless: { $0 % 3 == 2 }, next: next)
  }

  /// Checks the history a second time, without any knowledge of the log. For clients without a session, this
  /// is the only check.
  private static func judge(
    _ operations: [RecordedOperation<RegisterBank>], into report: inout SimulationReport
  ) {
    switch explain(operations) {
    case .linearizable: break
    case .undecided: report.undecided += 1
    case .violation(let explanation):
      report.checker = "linearizability"
      report.violations.append("linearizability: \(explanation)")
    }
  }

  /// Draws an operation. There are few registers, so that clients conflict.
  static func next(_ client: Int, _ random: inout RandomSource) -> SimulatedOperation<RegisterBank> {
    let key = UInt8.random(in: 0..<4, using: &random)
    let value = random.next() >> 1 | 1
    switch Int.random(in: 0..<10, using: &random) {
    case 0..<4: return .read(RegisterBank.Query(key: key))
    case 4..<7: return .write(.write(key: key, value: value))
    case 7: return .write(.compareAndSet(key: key, expected: 0, value: value))
    default: return .write(.add(key: key + 8, amount: UInt64(client) + 1))
    }
  }
}
