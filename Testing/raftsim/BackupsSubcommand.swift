import ArgumentParser
import RaftNodeSimulation

/// The `raftsim backups` command, which judges the backups and the stored log of whole nodes.
struct BackupsSubcommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "backups",
    abstract:
      "Runs whole nodes that make backups to a faulty destination, and restores them. Ends with status 1 if a rule was broken.",
    discussion: "See Docs/internals/simulation.md.")

  @OptionGroup var series: SequentialSeedRunner
  @Option(help: ArgumentHelp("Plant a bug in retention or storing.", valueName: "bug"))
  var plant: PlantedBackupBug?

  func run() throws {
    var (events, counts) = ([BackupEvent](), [BackupCoverageCounter: Int]())
    let result = series.run("backups" + (plant.map { " --plant \($0.rawValue)" } ?? "")) { seed, log in
      var plan = BackupScenario(seed: seed)
      plan.bug = plant
      let verdict = BackupSimulation.run(plan, log: log)
      events += plan.events
      counts.merge(verdict.counts, uniquingKeysWith: +)
      return verdict.violations.first.map { "\($0)\n  \(plan)" }
    }
    for event in BackupEvent.allCases { print("\(event.rawValue): \(events.count { $0 == event })") }
    for kind in BackupCoverageCounter.allCases { print("\(kind.rawValue): \(counts[kind] ?? 0)") }
    print(result.summary)
    if result.hasFailed { throw ExitCode(1) }
  }
}

extension PlantedBackupBug: ExpressibleByArgument {}
