import RaftExplorer

// Searches for a broken rule under the plan named by the argument, and prints the result.
if let name = CommandLine.arguments.dropFirst().first, var plan = ExplorationPlan(named: name) {
  plan.statesMax = 3_000_000
  print(try Explorer(plan).run())
} else {
  print("plans: \(ExplorationPlan.names.joined(separator: ", "))")
}
