import ArgumentParser
import RaftNodeSimulation
import RaftServer
import RaftSimulation

/// The `raftsim nodes` command, which runs whole nodes with clients that send bytes.
struct NodesSubcommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "nodes",
    abstract: "Runs whole nodes with Redis and JSON clients. Ends with status 1 if a rule was broken.",
    discussion: "See Docs/internals/simulation.md.")

  @OptionGroup var series: SequentialSeedRunner

  func run() throws {
    var (reports, hash) = ([NodeSimulationReport](), TraceHash())
    let result = series.run("nodes") { seed, log in
      let report = NodeSimulation.run(NodeSimulationPlan(seed: seed), log: log)
      reports.append(report)
      hash.add(report.traceHash.value)
      return report.violations.first
    }
    for feature in NodeSimulationFeature.allCases {
      let counts = reports.compactMap { $0.counts[feature] }
      print("\(feature.rawValue): \(counts.reduce(0, +)) in \(TextFormatting.count(counts.count, "seed"))")
    }
    print("\(result.summary), trace hash \(hash.value)")
    if result.hasFailed { throw ExitCode(1) }
  }
}
