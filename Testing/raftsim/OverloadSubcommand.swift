import ArgumentParser
import RaftNodeSimulation

/// The `raftsim overload` command, which checks who gets served when whole nodes have too much work.
struct OverloadSubcommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "overload",
    abstract:
      "Runs whole nodes with scarce memory, slow flushes and lagging majorities. Ends with status 1 if a rule was broken.",
    discussion: "See Docs/internals/simulation.md.")

  @OptionGroup var series: SequentialSeedRunner
  @Option(help: "The feature level that the nodes hold.")
  var holdLevel: UInt8?

  func run() throws {
    let result = series.run("overload" + (holdLevel.map { " --hold-level \($0)" } ?? "")) { seed, log in
      var plan = OverloadPlan(seed: seed)
      plan.heldLevel = holdLevel
      return OverloadSimulation.run(plan, log: log).first.map { "\($0)\n  \(plan)" }
    }
    print(result.summary)
    if result.hasFailed { throw ExitCode(1) }
  }
}
