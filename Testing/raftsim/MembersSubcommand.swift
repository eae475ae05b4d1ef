import ArgumentParser
import RaftNodeSimulation

/// The `raftsim members` command, which checks the membership changes that need no operator.
struct MembersSubcommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "members",
    abstract:
      "Runs whole nodes that replace lost volumes, stop safely, scale by themselves, and keep strangers out. Ends with status 1 if a rule was broken.",
    discussion: "See Docs/internals/simulation.md.")

  @OptionGroup var series: SequentialSeedRunner

  func run() throws {
    var incidents: [MembershipIncident] = []
    var encounters: [StrangerIncident] = []
    var writes = 0
    var volumes = 0
    let result = series.run("members") { seed, log in
      let plan = MembershipIncidentPlan(seed: seed)
      let report = MembershipSimulation.run(plan, log: log)
      incidents += plan.incidents
      writes += report.acknowledgedWrites
      volumes += report.lostVolumes
      let encounter = StrangerIncident(seed: seed)
      encounters.append(encounter)
      return report.violations.first ?? StrangerSimulation.run(encounter, seed: seed, log: log).first
    }
    for incident in MembershipIncident.allCases {
      print("\(incident.rawValue): \(incidents.count { $0 == incident })")
    }
    for incident in StrangerIncident.allCases {
      print("\(incident.rawValue): \(encounters.count { $0 == incident })")
    }
    print("acknowledged writes: \(writes), lost volumes: \(volumes)")
    print(result.summary)
    if result.hasFailed { throw ExitCode(1) }
  }
}
