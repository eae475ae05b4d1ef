import ArgumentParser
import RaftNodeSimulation

/// The `raftsim sites` command, which checks standbys, switches, failovers and splits.
struct SitesSubcommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "sites",
    abstract:
      "Runs sites of whole nodes through troubles, switches, failovers, splits, and chains of them. Ends with status 1 if a rule was broken.",
    discussion: "See Docs/internals/simulation.md.")

  @OptionGroup var series: SequentialSeedRunner
  @Option(help: "Run only this part of each seed.") var only: Part?

  enum Part: String, CaseIterable, ExpressibleByArgument {
    case switches, failovers, splits, chains, restores
  }

  func run() throws {
    var incidents: [SitePlan.Incident] = []
    var (operations, snapshots) = (0, 0)
    var failovers: [(plan: FailoverPlan, outcome: FailoverReport.Outcome)] = []
    var splits: [(plan: SplitPlan, outcome: SplitReport.Outcome)] = []
    var steps: [ChainPlan.Step] = []
    var episodes: [RestorePlan.Episode] = []
    let result = series.run("sites") { seed, log in
      if only ?? .restores == .restores {
        let plan = RestorePlan(seed: seed)
        let violations = RestoreSimulation.run(plan, log: log)
        episodes += plan.episodes
        if only == .restores || !violations.isEmpty { return violations.first }
      }
      if only ?? .chains == .chains {
        let report = ChainSimulation.run(ChainPlan(seed: seed), log: log)
        steps += report.steps
        operations += report.operations
        if only == .chains || !report.violations.isEmpty { return report.violations.first }
      }
      if only ?? .splits == .splits {
        let plan = SplitPlan(seed: seed)
        let report = SplitSimulation.run(plan, log: log)
        splits.append((plan, report.outcome))
        operations += report.operations
        if only == .splits || !report.violations.isEmpty { return report.violations.first }
      }
      if only != .switches {
        let plan = FailoverPlan(seed: seed)
        let report = FailoverSimulation.run(plan, log: log)
        failovers.append((plan, report.outcome))
        if only == .failovers || !report.violations.isEmpty { return report.violations.first }
      }
      let plan = SitePlan(seed: seed)
      let report = SiteSimulation.run(plan, log: log)
      incidents += plan.incidents
      (operations, snapshots) = (operations + report.operations, snapshots + report.installedSnapshots)
      return report.violations.first
    }
    printCoverage(of: incidents)
    let struck = FailoverPlan.Fault.all.count { fault in failovers.contains { $0.plan.fault == fault } }
    print("failures of a party at a step of a failover: \(struck) of \(FailoverPlan.Fault.all.count)")
    for outcome in FailoverReport.Outcome.allCases {
      print("\(outcome.rawValue): \(failovers.count { $0.outcome == outcome })")
    }
    let hit = SplitPlan.Fault.all.count { fault in splits.contains { $0.plan.fault == fault } }
    print("failures of a party at a step of a split: \(hit) of \(SplitPlan.Fault.all.count)")
    for outcome in SplitReport.Outcome.allCases {
      print("\(outcome.rawValue): \(splits.count { $0.outcome == outcome })")
    }
    for step in ChainPlan.Step.allCases { print("\(step.rawValue) in chains: \(steps.count { $0 == step })") }
    for episode in RestorePlan.Episode.allCases {
      print("restores after \(episode.rawValue): \(episodes.count { $0 == episode })")
    }
    print("checked operations: \(operations), installed snapshots: \(snapshots)")
    print(result.summary)
    if result.hasFailed { throw ExitCode(1) }
  }

  private func printCoverage(of incidents: [SitePlan.Incident]) {
    for trouble in StandbyTrouble.allCases {
      print("\(trouble.rawValue): \(incidents.count { $0 == .trouble(trouble) })")
    }
    let covered = SwitchFault.all.count { incidents.contains(.switchover($0)) }
    print("failures of a party at a step of a switch: \(covered) of \(SwitchFault.all.count)")
  }
}
