import RaftCore
import RaftReplica

/// The machine that a ``Simulation`` of a `CodableStateMachine` runs. It stores the same bytes as a real replica.
public struct SimulatedMachine<State: CodableStateMachine>: StateMachine, CustomStringConvertible {
  private(set) var machine: CodableMachine<State>

  init(_ state: State) { machine = CodableMachine(state) }

  var state: State { machine.state }

  public var description: String { "\(state)" }

  public static var version: Int { State.version }

  public static func version(of command: CodableMachine<State>.Command) -> Int {
    State.version(of: command.value)
  }

  public static func validate(_ command: CodableMachine<State>.Command) throws {
    try State.validate(command.value)
  }

  public mutating func apply(
    _ command: CodableMachine<State>.Command, at context: ApplyContext
  ) -> CodableMachine<State>.Outcome {
    machine.apply(command, at: context)
  }

  /// Returns the whole state, because a program's query may look at any part of it.
  public func read(_ query: Void) -> Bytes { machine.snapshotBytes() }

  public func snapshot(into writer: inout SnapshotWriter) { machine.snapshot(into: &writer) }

  public mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    try machine.restore(from: &reader)
  }
}

extension Simulation {
  /// Creates a simulation of a `CodableStateMachine`. Between their commands, the clients read the whole state.
  ///
  /// - Parameters:
  ///   - state: The machine in its initial state.
  ///   - plan: The run.
  ///   - next: Draws the next command of the client with the given number. It must depend only on its arguments.
  public init<State>(
    of state: State, plan: SimulationPlan,
    commands next: @escaping (_ client: Int, _ random: inout RandomSource) -> State.Command
  ) where Machine == SimulatedMachine<State> {
    let machine = SimulatedMachine(state)
    self.init(of: machine, plan: plan, operations: Self.operations(for: machine, from: next))
    invariants += machine.queueInvariants
  }

  /// Creates a simulation in which the hosts start with `former`, and are upgraded to `state` one by one. For its
  /// checks, see ``init(of:upgradingFrom:plan:operations:)``.
  public init<State>(
    of state: State, upgradingFrom former: some CodableStateMachine, plan: SimulationPlan,
    commands next: @escaping (_ client: Int, _ random: inout RandomSource) -> State.Command
  ) where Machine == SimulatedMachine<State> {
    let machine = SimulatedMachine(state)
    self.init(
      of: machine, upgradingFrom: SimulatedMachine(former), plan: plan,
      operations: Self.operations(for: machine, from: next))
    invariants += machine.queueInvariants
  }

  /// Mixes reads into the commands, and those with which a leader runs timers and empties outboxes. Clients send these at any
  /// moment and to any node, which covers all that a former leader could do.
  private static func operations<State>(
    for machine: Machine, from next: @escaping (Int, inout RandomSource) -> State.Command
  ) -> (Int, inout RandomSource) -> SimulatedOperation<Machine> where Machine == SimulatedMachine<State> {
    let leaderCommands = machine.machine.leaderCommands
    return { client, random in
      if let command = leaderCommands.randomElement(using: &random), random.next() % 5 < 2 {
        return .write(command)
      }
      return random.next() % 8 == 0 ? .read(()) : .write(.init(next(client, &random)))
    }
  }

  /// Returns this simulation with a rule that every committed command must keep.
  public func invariant<State>(
    _ name: String,
    _ holds: @escaping @Sendable (_ before: State, _ command: State.Command, _ after: State) -> Bool
  ) -> Simulation where Machine == SimulatedMachine<State> {
    addingOwn(name) { .expected(true, actual: holds($0.before, $0.command, $0.after)) }
  }

  /// Returns this simulation with a rule that names the expected and the actual value if it is broken.
  public func invariant<State>(
    _ name: String,
    _ check:
      @escaping @Sendable (_ before: State, _ command: State.Command, _ after: State) -> InvariantVerdict
  ) -> Simulation where Machine == SimulatedMachine<State> {
    addingOwn(name) { check($0.before, $0.command, $0.after) }
  }

  /// Returns this simulation with a rule that also sees the outcome and the context of each command.
  public func invariant<State>(
    _ name: String,
    _ check: @escaping @Sendable (SimulatedStep<State, State.Command, State.Outcome>) -> InvariantVerdict
  ) -> Simulation where Machine == SimulatedMachine<State> {
    addingOwn(name, check)
  }

  /// Adds a rule that sees the program's own commands, including those of timers.
  private func addingOwn<State>(
    _ name: String,
    _ check: @escaping @Sendable (SimulatedStep<State, State.Command, State.Outcome>) -> InvariantVerdict
  ) -> Simulation where Machine == SimulatedMachine<State> {
    adding(name) { step in
      guard let own = step.before.machine.ownPart(of: step.command, step.outcome) else { return .holds }
      return check(
        SimulatedStep(
          before: step.before.state, command: own.command, context: step.context, outcome: own.outcome,
          after: step.after.state))
    }
  }
}
