// The arguments are the bug, the maximum number of states, and the world.
import Glibc
import RaftCore
import RaftExplorer

let numbers = CommandLine.arguments.compactMap { Int($0) }
let name = CommandLine.arguments[3]
plantedBug = numbers[0]
guard var plan = ExplorationPlan(named: name) else { fatalError("there is no world \(name)") }
plan.statesMax = numbers[1]
let report = try Explorer(plan).run()
print("at \(report.states) states of \(name)")
if let violation = report.violation {
  print("caught by explorer: \("\(violation.rule)".prefix { $0.isLetter || " -".contains($0) })")
  exit(1)
}
