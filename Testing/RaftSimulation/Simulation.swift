import RaftCore
import RaftReplica

/// The parameters of a run. Together with the seed, they determine everything that happens.
public struct SimulationPlan: Hashable, Sendable {
  /// The seed of all random choices.
  public var seed: UInt64
  /// The kinds of fault that occur, and their frequency.
  public var profile: SimulationProfile
  /// The number of hosts, from 1 to 9. Either all of them bootstrap the cluster, or the first few do and the
  /// others join it.
  public var nodes: Int
  /// The duration of the fault phase, in ticks of 10 milliseconds.
  public var ticks: UInt64
  /// The number of clients. Each runs one operation at a time, at a node of its choice.
  public var clients = 6
  /// The longest pause between two operations of a client, in ticks.
  public var thinkTicksMax: UInt64 = 40
  /// Whether the cluster is short of resources. The first host's disk is slow, a leader has little room for
  /// unapplied entries, and a new connection has no room for batches at first.
  public var isOverloaded = false
  /// The size in bytes above which the commands of sessions travel in parts of that size; nil if none do.
  package var partBytes: Int?
  /// The longest time for which applying entries sometimes takes, in ticks; 0 if it never takes any.
  package var applyTicksMax: UInt64 = 0
  /// Whether the replicas compare their states every two seconds, as `ReplicaOptions.checks` makes them. A
  /// difference is then a violation.
  public var checksStates = false
  /// The number of ticks within which the healed part of the cluster must elect a leader, answer clients, and
  /// agree.
  public var recoveryTicks: UInt64 = 3_000
  /// The faults to inject instead of those drawn from the seed. The shrinker sets it.
  public var schedule: [ScheduledFault]?

  /// All faults of the run: ``schedule`` if it's set, otherwise those drawn from the seed.
  public var faults: [ScheduledFault] {
    var random = RandomSource(seed: seed)
    return schedule ?? profile.schedule(ticks: ticks, seed: random.next())
  }

  /// Creates a plan for a run of `ticks` ticks with `nodes` hosts.
  public init(seed: UInt64, profile: SimulationProfile = .hostile, nodes: Int = 5, ticks: UInt64 = 20_000) {
    self.seed = seed
    self.profile = profile
    self.nodes = nodes
    self.ticks = ticks
  }
}

/// The results of a run.
public struct SimulationReport: Hashable, Sendable {
  /// The seed that reproduces the run.
  public var seed: UInt64
  /// Descriptions of the broken rules, in order of detection. Empty if the run passed.
  public var violations: [String] = []
  /// The checker that reported the first violation. Empty if the run passed.
  public var checker = ""
  /// The details of the first violation if it's a broken invariant, and nil otherwise.
  public var brokenInvariant: BrokenInvariant?
  /// A hash of everything that happened.
  public var traceHash: UInt64 = 0
  /// The number of ticks simulated.
  public var ticks: UInt64 = 0
  /// The number of committed entries.
  public var committed = 0
  /// The number of acknowledged client operations.
  public var acknowledged = 0
  /// The number of client operations whose outcome the client never learned.
  public var unknown = 0
  /// The number of times that an upgraded node refused a command, because the cluster's version was too low.
  public var heldBack = 0
  /// The number of acknowledged commands that the machine before an upgrade doesn't know.
  public var newCommands = 0
  /// The number of times that a check outvoted a node.
  public var outvoted = 0
  /// The number of states that were replaced because they differed.
  public var repaired = 0
  /// The number of histories for which the linearizability checker gave up.
  public var undecided = 0
  /// The number of times each kind of event occurred.
  public var coverage = Coverage()
}

/// An operation of a simulated client.
public enum SimulatedOperation<Machine: StateMachine>: Sendable {
  /// A command.
  case write(Machine.Command)
  /// A linearizable query.
  case read(Machine.Query)
}

/// Runs a replicated state machine under the shipped code, injects faults, and checks the answers its clients
/// get.
///
/// The clients open sessions and retry operations whose outcome is unknown, so every command must run exactly
/// once. The checker compares every answer with that of a reference machine that applies the committed
/// commands in order. No answer may predate an operation that had already been answered when the request
/// began.
///
///     let report = Simulation(of: Counter(), plan: SimulationPlan(seed: 7)) { client, random in
///       Bool.random(using: &random) ? .write(Add(amount: 1)) : .read(())
///     }.run()
///     #expect(report.violations == [])
public struct Simulation<Machine: StateMachine> where Machine.Answer: Equatable {
  var invariants: [Invariant<Machine>] = []
  /// Runs the simulation with the given invariants, and keeps the given number of events.
  let perform: ([Invariant<Machine>], Int) -> (SimulationReport, RunRecording)

  /// Creates a simulation.
  ///
  /// - Parameters:
  ///   - machine: The machine in its initial state.
  ///   - plan: The run.
  ///   - next: Draws the next operation of the client with the given number. It must depend only on its
  ///     arguments.
  public init(
    of machine: Machine, plan: SimulationPlan,
    operations next: @escaping (_ client: Int, _ random: inout RandomSource) -> SimulatedOperation<Machine>
  ) {
    perform = { invariants, events in
      guard !Machine.traits.hasOwnFiles else {
        return Self.refusal(of: plan, "a DurableMachine needs `in: folder`")
      }
      let program = SimulatedProgram(machine: machine, invariants: invariants, next: next)
      return SimulatedWorld(program, plan: plan, eventsKept: events).recordedRun()
    }
  }

  /// Creates a simulation in which the hosts start with `former`, and are upgraded to `machine` one by one.
  ///
  /// Besides the usual rules, it checks that a new command is held back until every member runs the new code.
  /// Until the cluster's version has risen, both machines must read each other's commands, outcomes and
  /// snapshots, and each command must have the same effect in both.
  ///
  /// - Parameters:
  ///   - machine: The new machine in its initial state.
  ///   - former: The old machine in its initial state.
  ///   - plan: The run. The upgrades take place whatever its profile is.
  ///   - next: Draws the next operation, old or new, of the client with the given number. It must depend only
  ///     on its arguments.
  public init<Former: StateMachine>(
    of machine: Machine, upgradingFrom former: Former, plan: SimulationPlan,
    operations next: @escaping (_ client: Int, _ random: inout RandomSource) -> SimulatedOperation<Machine>
  ) {
    let rules = UpgradeRules(old: former, new: machine)
    perform = { invariants, events in
      guard !Machine.traits.hasOwnFiles, !Former.traits.hasOwnFiles else {
        return Self.refusal(of: plan, "the upgrade of a DurableMachine can't be simulated")
      }
      let program = SimulatedProgram<UpgradedMachine<Former, Machine>>(
        machine: UpgradedMachine(old: nil, new: machine),
        former: (UpgradedMachine(old: former, new: machine), Former.version),
        invariants: rules.invariants(with: invariants),
        next: { client, random in
          switch next(client, &random) {
          case .write(let command): .write(command)
          case .read(let query): .read(query)
          }
        })
      let world = SimulatedWorld(program, plan: plan, eventsKept: events)
      if let broken = rules.checkInitialStates(seed: plan.seed) { world.report(broken) }
      return world.recordedRun()
    }
  }

  /// Runs the simulation.
  public func run() -> SimulationReport { recorded(keeping: 0).report }

  /// Runs the simulation and keeps its last events, for a trace or a diagram.
  ///
  /// - Parameter events: The maximum number of events to keep.
  public func recorded(keeping events: Int) -> (report: SimulationReport, recording: RunRecording) {
    perform(invariants, events)
  }
}
