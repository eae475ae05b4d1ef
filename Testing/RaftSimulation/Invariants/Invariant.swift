import RaftServer

/// A rule that every command must keep.
struct Invariant<Machine: StateMachine>: Sendable {
  /// A command that has run.
  typealias Input = (command: Machine.Command, context: ApplyContext)

  let name: String
  let check: @Sendable (MachineStep<Machine>) -> InvariantVerdict

  /// The number of commands that the search for a shorter run may apply.
  private static var searchStepsMax: Int { 200_000 }

  /// Explains a run whose last step broke the rule.
  ///
  /// The rule depends only on the commands, so the search leaves out the cluster and its faults. Any part of
  /// the commands could have been a run too, because each of the others might have been lost.
  func explain(
    _ run: [Input], from initial: Machine, endingIn last: MachineStep<Machine>, _ verdict: InvariantVerdict,
    seed: UInt64
  ) -> BrokenInvariant {
    // The whole run stays if it doesn't fail again, which means that the machine isn't deterministic.
    var shortest = Failure(run: run, last: last, verdict: verdict)
    var stepsLeft = Self.searchStepsMax
    var size = max(1, run.count / 2)
    while stepsLeft > 0 {
      let count = shortest.run.count
      var start = 0
      while start < shortest.run.count, stepsLeft > 0 {
        var rest = shortest.run
        rest.removeSubrange(start..<min(rest.count, start + size))
        stepsLeft -= rest.count
        if let failure = failure(of: rest, from: initial) { shortest = failure } else { start += size }
      }
      if size == 1, shortest.run.count == count { break }
      size = max(1, size / 2)
    }
    var machine = initial
    return BrokenInvariant(
      name: name, seed: seed, expected: shortest.verdict.mismatch?.expected ?? "",
      actual: shortest.verdict.mismatch?.actual ?? "",
      shortestRun: shortest.run.map {
        "\(excerpt(of: $0.command)) -> \(excerpt(of: machine.apply($0.command, at: $0.context)))"
      }, commandsInWholeRun: run.count, before: excerpt(of: shortest.last.before),
      after: excerpt(of: shortest.last.after))
  }

  /// A run that ends with the first step that breaks the rule.
  private struct Failure {
    let run: [Input]
    let last: MachineStep<Machine>
    let verdict: InvariantVerdict
  }

  private func failure(of run: [Input], from initial: Machine) -> Failure? {
    var machine = initial
    for (position, input) in run.enumerated() {
      let step = machine.step(input.command, at: input.context)
      let verdict = check(step)
      if verdict.mismatch != nil {
        return Failure(run: Array(run[...position]), last: step, verdict: verdict)
      }
    }
    return nil
  }
}
