"""Switches on bugs in the production code, one at a time, and lets simulated clusters find them.

The bugs are those in mutants.txt and replica.txt. If no run reveals a bug in RaftCore, the explorer of small worlds
searches for it. Prints a table as in Docs/mutants.md, and succeeds if every bug was caught, except for those marked as
not simulated. Arguments are numbers of bugs in that table, or ranges such as 77-100. By default, it tries all."""

import functools
import os
import re
import subprocess
import sys

sys.dont_write_bytecode = True
from planting import build_program, read_bugs

SEEDS = 200
RUN_SECONDS = 900
# Small worlds that the explorer searches, in this order, with the maximum number of states in each.
WORLDS = [
    "double-vote", "stale-read", "early-acknowledgement", "lost-campaign", "earlier-term", "reads", "quick", "membership",
    "late-vote",
]
STATES = 10_000_000

# The arguments are the bug and the number of runs. The first runs are short.
SIMULATE = r"""import Glibc
import RaftCore
import RaftSimulation

let worlds: [(SimulationProfile, Int)] = [
  (.hostile, 5), (.ambush, 3), (.membership, 5), (.ambush, 5), (.disk, 3), (.ambush, 7), (.rough, 3), (.ambush, 3),
  (.membership, 3), (.ambush, 5), (.hostile, 1), (.ambush, 4), (.memory, 3), (.memory, 4),
]
let numbers = CommandLine.arguments.compactMap { Int($0) }
plantedBug = numbers[0]
for run in 1...numbers[1] {
  let (profile, nodes) = worlds[(run - 1) % worlds.count]
  print("at seed \(run), \(profile.name), \(nodes) nodes")
  fflush(nil)
  var plan = SimulationPlan(seed: UInt64(run), profile: profile, nodes: nodes, ticks: run <= 24 ? 4_000 : 20_000)
  // In every other round the clients are in a hurry, and in every third they overload the cluster.
  let round = (run - 1) / worlds.count
  if round % 2 == 1 { plan.thinkTicksMax = 6 }
  if round % 3 == 1 { (plan.isOverloaded, plan.clients) = (true, 16) }
  let report = RegisterSimulation(plan).run()
  if let violation = report.violations.first {
    print("caught by \(report.checker)\n\(violation)")
    exit(1)
  }
}
"""

# The arguments are the bug, the maximum number of states, and the world.
EXPLORE = r"""import Glibc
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
"""


@functools.cache
def run(program, *arguments):
    """Runs a program. Returns the broken rule and the place where it broke, or None."""
    environment = dict(os.environ, SWIFT_BACKTRACE="enable=no")
    try:
        done = subprocess.run([program, *map(str, arguments)], capture_output=True, timeout=RUN_SECONDS, env=environment)
        if done.returncode == 0:
            return None
        output, ending = done.stdout.decode(), "a trap"
    except subprocess.TimeoutExpired as expired:
        output, ending = (expired.stdout or b"").decode(), "a run that does not end"
    rules = re.findall(r"^caught by (.*)$", output, re.MULTILINE)
    places = re.findall(r"^at (.*)$", output, re.MULTILINE)
    return rules[0] if rules else ending, places[-1] if places else "-"


def search(bug, program, *arguments):
    """Runs a program with a bug. A finding counts only if the same search finds nothing without the bug."""
    caught = run(program, bug.number, *arguments)
    if caught and (alarm := run(program, 0, *arguments)):
        sys.exit(f"the unchanged code breaks a rule: {alarm[0]}, at {alarm[1]}")
    return caught


def try_bug(bug):
    """Returns the rule that caught a bug and the place where it did, or None."""
    if bug.excuse:
        return f"not simulated: {bug.excuse}", "-"
    caught = search(bug, build_program("simulate", SIMULATE), SEEDS)
    for world in WORLDS if bug.path.startswith("RaftCore/") else []:
        caught = caught or search(bug, build_program("explore", EXPLORE), STATES, world)
    return caught


def main():
    bugs = {bug.number: bug for bug in read_bugs()}
    ranges = [argument.split("-") for argument in sys.argv[1:]]
    wanted = [number for bounds in ranges for number in range(int(bounds[0]), int(bounds[-1]) + 1)]
    if not set(wanted) <= set(bugs):
        sys.exit(f"the bugs are numbered from 1 to {len(bugs)}")
    build_program("simulate", SIMULATE)
    survivors = 0
    print("| bug | caught by | at |\n|---|---|---|", flush=True)
    for number in wanted or bugs:
        caught = try_bug(bugs[number])
        survivors += caught is None
        print(f"| {number} {bugs[number].title} | {' | '.join(caught or ['NOT CAUGHT', '-'])} |", flush=True)
    print(f"\n{survivors} not caught")
    sys.exit(1 if survivors else 0)


if __name__ == "__main__":
    main()
