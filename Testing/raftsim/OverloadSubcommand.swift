import ArgumentParser
import RaftNodeSimulation

/// The `raftsim overload` command, which checks who gets served when whole nodes have too much work.
struct OverloadSubcommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "overload",
    abstract:
      "Runs whole nodes with scarce memory, slow flushes and lagging majorities, and with tenants that compete. Ends with status 1 if a rule was broken.",
    discussion: "See Docs/internals/simulation.md.")

  @OptionGroup var series: SequentialSeedRunner
  @Option(help: "The shortage of all seeds; by default, they take turns.")
  var shortage: OverloadPlan.Shortage?

  func run() throws {
    let options = shortage.map { " --shortage '\($0.rawValue)'" } ?? ""
    let result = series.run("overload" + options) { seed, log in
      let plan = OverloadPlan(seed: seed, shortage: shortage)
      return OverloadSimulation.run(plan, log: log).first.map { "\($0)\n  \(plan)" }
    }
    print(result.summary)
    if result.hasFailed { throw ExitCode(1) }
  }
}

extension OverloadPlan.Shortage: ExpressibleByArgument {}
