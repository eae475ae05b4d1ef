import RaftCore
import RaftReplica

/// The machine that a ``Simulation`` of a `CodableStateMachine` runs. It stores the same bytes as a real replica.
public struct SimulatedMachine<State: CodableStateMachine>: StateMachine, CustomStringConvertible {
  private var machine: CodableMachine<State>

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
    self.init(of: SimulatedMachine(state), plan: plan, operations: Self.mixingReads(into: next))
  }

  /// Creates a simulation in which the hosts start with `former`, and are upgraded to `state` one by one. For its
  /// checks, see ``init(of:upgradingFrom:plan:operations:)``.
  public init<State>(
    of state: State, upgradingFrom former: some CodableStateMachine, plan: SimulationPlan,
    commands next: @escaping (_ client: Int, _ random: inout RandomSource) -> State.Command
  ) where Machine == SimulatedMachine<State> {
    self.init(
      of: SimulatedMachine(state), upgradingFrom: SimulatedMachine(former), plan: plan,
      operations: Self.mixingReads(into: next))
  }

  private static func mixingReads<State>(
    into next: @escaping (Int, inout RandomSource) -> State.Command
  ) -> (Int, inout RandomSource) -> SimulatedOperation<Machine> where Machine == SimulatedMachine<State> {
    { client, random in random.next() % 8 == 0 ? .read(()) : .write(.init(next(client, &random))) }
  }

  /// Returns this simulation with a rule that every committed command must keep.
  public func invariant<State>(
    _ name: String,
    _ holds: @escaping @Sendable (_ before: State, _ command: State.Command, _ after: State) -> Bool
  ) -> Simulation where Machine == SimulatedMachine<State> {
    adding(name) { .expected(true, actual: holds($0.before.state, $0.command.value, $0.after.state)) }
  }

  /// Returns this simulation with a rule that names the expected and the actual value if it is broken.
  public func invariant<State>(
    _ name: String,
    _ check:
      @escaping @Sendable (_ before: State, _ command: State.Command, _ after: State) -> InvariantVerdict
  ) -> Simulation where Machine == SimulatedMachine<State> {
    adding(name) { check($0.before.state, $0.command.value, $0.after.state) }
  }

  /// Returns this simulation with a rule that also sees the outcome and the context of each command.
  public func invariant<State>(
    _ name: String,
    _ check: @escaping @Sendable (SimulatedStep<State, State.Command, State.Outcome>) -> InvariantVerdict
  ) -> Simulation where Machine == SimulatedMachine<State> {
    adding(name) {
      check(
        SimulatedStep(
          before: $0.before.state, command: $0.command.value, context: $0.context, outcome: $0.outcome.value,
          after: $0.after.state))
    }
  }
}
