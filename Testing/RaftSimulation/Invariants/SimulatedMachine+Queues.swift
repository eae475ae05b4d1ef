import RaftCore
import RaftReplica

extension SimulatedMachine {
  /// The promises of the machine's timers and outboxes. The checks of every simulation add that all replicas agree on each step.
  var queueInvariants: [Invariant<Self>] {
    guard machine.hasQueues else { return [] }
    return [
      Invariant(name: "a timer runs once, never early, and not beside a full outbox", check: Self.checkTimer),
      Invariant(
        name: "a full outbox doesn't grow, and a delivery removes only its own events",
        check: Self.checkOutboxes),
    ]
  }

  private static func checkTimer(_ step: MachineStep<Self>) -> InvariantVerdict {
    let (before, after) = (step.before.machine, step.after.machine)
    guard case .timer(let field, let id, _, _) = before.effect(of: step.command, step.outcome) else {
      return .holds
    }
    guard step.context.time >= id.time else { return .broken(expected: id.time, actual: step.context.time) }
    let isFull = before.backlog.outboxes.contains { $0.count >= $0.limit }
    return .expected(
      true, actual: !isFull && before.hasTimer(id, in: field) && !after.hasTimer(id, in: field))
  }

  private static func checkOutboxes(_ step: MachineStep<Self>) -> InvariantVerdict {
    let effect = step.before.machine.effect(of: step.command, step.outcome)
    for (before, after) in zip(step.before.machine.backlog.outboxes, step.after.machine.backlog.outboxes) {
      if case .delivered(before.name, let ids) = effect {
        return .expected(before.count - ids.count, actual: after.count)
      }
      if before.count >= max(before.limit, after.limit), after.count > before.count {
        return .broken(expected: before.count, actual: after.count)
      }
    }
    return .holds
  }
}
