// The arguments are the bug and, optionally, a single plan.
import Glibc
import RaftCore
import RaftExplorer

plantedBug = Int(CommandLine.arguments[1]) ?? 0
for plan in RequestPlan.all where CommandLine.arguments.dropFirst(2).allSatisfy({ $0 == plan.name }) {
  print("at \(plan.name)")
  fflush(nil)
  let report = try RequestExplorer(plan).run()
  print(report)
  if let violation = report.violation {
    print("caught by \(violation.rule.prefix { $0 != ":" })")
    exit(1)
  }
}
