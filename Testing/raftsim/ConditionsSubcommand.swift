import ArgumentParser
import RaftNodeSimulation

/// The `raftsim conditions` command, which judges whole nodes and `raftnode status` under lasting conditions.
struct ConditionsSubcommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "conditions",
    abstract:
      "Runs whole nodes with slow disks and links, wrong clocks, and an operator's mistakes. Ends with status 1 if a rule was broken.",
    discussion: "See Docs/internals/simulation.md.")

  @OptionGroup var series: SequentialSeedRunner
  @Option(help: ArgumentHelp("Plant a blind spot: take this problem out of every report.", valueName: "code"))
  var blindTo: [String] = []

  func run() throws {
    var (operationalFaults, followed) = ([OperationalFault](), [String]())
    let command = "conditions" + blindTo.map { " --blind-to \($0)" }.joined()
    let result = series.run(command) { seed, log in
      var plan = OperationalFaultPlan(seed: seed)
      plan.blindSpots = blindTo
      let report = OperationalFaultSimulation.run(plan, log: log)
      operationalFaults += plan.operationalFaults
      followed += report.followed
      return report.violations.first.map { "\($0)\n  \(plan)" }
    }
    for operationalFault in OperationalFault.allCases {
      print("\(operationalFault.rawValue): \(operationalFaults.count { $0 == operationalFault })")
    }
    for code in Set(followed).sorted() { print("advice for \(code): \(followed.count { $0 == code })") }
    print(result.summary)
    if result.hasFailed { throw ExitCode(1) }
  }
}
