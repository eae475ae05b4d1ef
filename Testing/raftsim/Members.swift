import ArgumentParser
import RaftNodeSimulation

/// The `raftsim members` command, which checks the membership changes that need no operator.
struct Members: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract:
      "Runs whole nodes that replace lost volumes, stop safely and scale by themselves. Ends with status 1 if a rule was broken.",
    discussion: "See Docs/internals/simulation.md.")

  @OptionGroup var series: SeedSeries

  func run() throws {
    var incidents: [MemberIncident] = []
    var writes = 0
    var volumes = 0
    let result = series.run("members") { seed, log in
      let plan = MemberPlan(seed: seed)
      let report = MemberSimulation.run(plan, log: log)
      incidents += plan.incidents
      writes += report.acknowledgedWrites
      volumes += report.lostVolumes
      return report.violations.first
    }
    for incident in MemberIncident.allCases {
      print("\(incident.rawValue): \(incidents.count { $0 == incident })")
    }
    print("acknowledged writes: \(writes), lost volumes: \(volumes)")
    print(result.summary)
    if result.hasFailed { throw ExitCode(1) }
  }
}
