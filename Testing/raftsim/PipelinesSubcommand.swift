import ArgumentParser
import RaftNodeSimulation
import RaftServer

/// The `raftsim pipelines` command, which counts the round trips of pipelines.
struct PipelinesSubcommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "pipelines",
    abstract: "Times pipelines at whole nodes that are far apart. Ends with status 1 if a rule was broken.",
    discussion: "See Docs/internals/simulation.md.")

  @Option(help: "The seed for the nodes and the requests.")
  var seed: UInt64 = 1
  @Flag(help: "Print every request, reply and event of a node.")
  var trace = false

  func run() throws {
    let reports = PipelineSimulation.run(PipelineKind.allCases, seed: seed, log: trace ? { print($0) } : nil)
    for report in reports {
      let (place, roundTrips) = (
        report.isAtLeader ? "leader" : "follower", TextFormatting.count(report.roundTrips, "round trip")
      )
      print(
        "\(report.kind.rawValue), at the \(place): \(roundTrips), \(TextFormatting.count(report.entries, "entry", "entries"))"
      )
      for violation in report.violations.prefix(3) { print("  broken: \(violation)") }
    }
    if reports.contains(where: { !$0.violations.isEmpty }) { throw ExitCode(1) }
  }
}
