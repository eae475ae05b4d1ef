// The arguments are the bug, the first seed, and the last one.
import Glibc
import RaftCore
import RaftSimulation

let worlds: [(SimulationProfile, Int)] = [
  (.hostile, 5), (.ambush, 3), (.membership, 5), (.ambush, 5), (.disk, 3), (.ambush, 7), (.rough, 3),
  (.ambush, 3),
  (.membership, 3), (.ambush, 5), (.hostile, 1), (.ambush, 4), (.memory, 3), (.memory, 4), (.mixed, 5),
  (.disk, 5),
]
let numbers = CommandLine.arguments.compactMap { Int($0) }
plantedBug = numbers[0]
for run in numbers[1]...numbers[2] {
  // In every other round the clients are in a hurry, and in every third they overload the cluster.
  let round = (run - 1) / worlds.count
  let isOverloaded = round % 3 == 1
  let (profile, nodes) = isOverloaded && run % 2 == 0 ? (.rough, 5) : worlds[(run - 1) % worlds.count]
  print("at seed \(run), \(profile.name), \(nodes) nodes\(isOverloaded ? ", overloaded" : "")")
  fflush(nil)
  var plan = SimulationPlan(
    seed: UInt64(run), profile: profile, nodes: nodes, ticks: round == 0 ? 4_000 : 20_000)
  if round % 2 == 1 || isOverloaded { plan.thinkTicksMax = 6 }
  if isOverloaded { (plan.isOverloaded, plan.clients, plan.ticks) = (true, 16, 4_000) }
  let report = RegisterSimulation(plan).run()
  if let violation = report.violations.first {
    print("caught by \(report.checker)\n\(violation)")
    exit(1)
  }
}
