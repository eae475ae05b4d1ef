import RaftReplica

/// A rule that every command must keep.
struct Invariant<Machine: StateMachine>: Sendable {
  /// A command that has run.
  typealias Input = (command: Machine.Command, context: ApplyContext)
  /// Runs the next command in one machine.
  typealias Stepper = (Input) throws -> MachineStep<Machine>

  let name: String
  let check: @Sendable (MachineStep<Machine>) -> InvariantVerdict

  /// Explains a run whose last step broke the rule.
  ///
  /// The rule depends only on the commands, so the search leaves out the cluster and its faults. Any part of
  /// the commands could have been a run too, because each of the others might have been lost.
  ///
  /// The search applies about `stepsMax` commands at most. For each try, `begin` starts from the initial state.
  func explain(
    _ run: [Input], endingIn last: MachineStep<Machine>, _ verdict: InvariantVerdict, seed: UInt64,
    stepsMax: Int = 200_000, starting begin: () throws -> Stepper
  ) -> BrokenInvariant {
    // The whole run stays if it doesn't fail again, which means that the machine isn't deterministic.
    var shortest = Failure(run: run, last: last, verdict: verdict)
    var stepsLeft = stepsMax
    var size = max(1, run.count / 2)
    while stepsLeft > 0 {
      let count = shortest.run.count
      var start = 0
      while start < shortest.run.count, stepsLeft > 0 {
        var rest = shortest.run
        rest.removeSubrange(start..<min(rest.count, start + size))
        stepsLeft -= rest.count
        if let failure = try? failure(of: rest, begin()) { shortest = failure } else { start += size }
      }
      if size == 1, shortest.run.count == count { break }
      size = max(1, size / 2)
    }
    let advance = try? begin()
    func describe(_ machine: Machine) -> String { Machine.traits.hasOwnFiles ? "" : excerpt(of: machine) }
    return BrokenInvariant(
      name: name, seed: seed, expected: shortest.verdict.mismatch?.expected ?? "",
      actual: shortest.verdict.mismatch?.actual ?? "",
      shortestRun: shortest.run.map { input in
        let outcome = (try? advance?(input)).map { excerpt(of: $0.outcome) }
        return "\(excerpt(of: input.command)) -> \(outcome ?? "an error")"
      }, commandsInWholeRun: run.count, before: describe(shortest.last.before),
      after: describe(shortest.last.after))
  }

  /// A run that ends with the first step that breaks the rule.
  private struct Failure {
    let run: [Input]
    let last: MachineStep<Machine>
    let verdict: InvariantVerdict
  }

  private func failure(of run: [Input], _ advance: Stepper) throws -> Failure? {
    for (position, input) in run.enumerated() {
      let step = try advance(input)
      let verdict = check(step)
      if verdict.mismatch != nil {
        return Failure(run: Array(run[...position]), last: step, verdict: verdict)
      }
    }
    return nil
  }
}
