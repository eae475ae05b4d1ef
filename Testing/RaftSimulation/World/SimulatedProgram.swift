import RaftCore
import RaftReplica

/// The code that the hosts and clients of a simulated world run.
struct SimulatedProgram<Machine: StateMachine> {
  /// The machine in its initial state.
  var machine: Machine
  /// The machine that hosts run until they are upgraded, and its version; nil if they run `machine` throughout.
  var former: (machine: Machine, version: Int)?
  /// The feature levels that a host supports before and after its upgrade.
  var levels = (old: FeatureLevel.highest, new: FeatureLevel.highest)
  var invariants: [Invariant<Machine>] = []
  /// The directory for the files of a machine that has its own; nil for any other.
  var folder: String?
  /// The means to plant differences; nil if there are none.
  var flaw: HiddenDivergence<Machine>?
  /// Returns whether the client with the given number works without a session.
  var isSessionless: (Int) -> Bool = { _ in false }
  /// Draws the next operation of the client with the given number.
  var next: (Int, inout RandomSource) -> SimulatedOperation<Machine>

  /// The version of the machine that the hosts start with.
  var firstVersion: Int { former?.version ?? Machine.version }
}
