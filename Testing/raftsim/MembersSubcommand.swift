import ArgumentParser
import RaftNodeSimulation

/// The `raftsim members` command, which checks the membership changes that need no operator.
struct MembersSubcommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "members",
    abstract:
      "Runs whole nodes that replace lost volumes, stop safely and scale by themselves. Ends with status 1 if a rule was broken.",
    discussion: "See Docs/internals/simulation.md.")

  @OptionGroup var series: SequentialSeedRunner

  func run() throws {
    var incidents: [MembershipIncident] = []
    var writes = 0
    var volumes = 0
    let result = series.run("members") { seed, log in
      let plan = MembershipIncidentPlan(seed: seed)
      let report = MembershipSimulation.run(plan, log: log)
      incidents += plan.incidents
      writes += report.acknowledgedWrites
      volumes += report.lostVolumes
      return report.violations.first
    }
    for incident in MembershipIncident.allCases {
      print("\(incident.rawValue): \(incidents.count { $0 == incident })")
    }
    print("acknowledged writes: \(writes), lost volumes: \(volumes)")
    print(result.summary)
    if result.hasFailed { throw ExitCode(1) }
  }
}
