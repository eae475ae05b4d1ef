"""Switches on bugs in the production code, one at a time, and lets simulated clusters find them.

The bugs are those in mutants.txt and replica.txt. If no run reveals a bug in RaftCore, the explorer of small worlds
searches for it. Prints a table of the results, and succeeds if every bug was caught, except for those marked as
not simulated. Arguments are numbers of bugs in that table, or ranges such as 77-100. By default, it tries all.

With --requests, only the explorer of requests searches, and by default for the bugs in REQUEST_BUGS."""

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
# The bugs in the handling of reads and batches.
REQUEST_BUGS = ["32-33", "80-87", "101-104"]

# The arguments are the bug, the first seed, and the last one.
SIMULATE = r"""import Glibc
import RaftCore
import RaftSimulation

let worlds: [(SimulationProfile, Int)] = [
  (.hostile, 5), (.ambush, 3), (.membership, 5), (.ambush, 5), (.disk, 3), (.ambush, 7), (.rough, 3), (.ambush, 3),
  (.membership, 3), (.ambush, 5), (.hostile, 1), (.ambush, 4), (.memory, 3), (.memory, 4), (.mixed, 5), (.disk, 5),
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
  var plan = SimulationPlan(seed: UInt64(run), profile: profile, nodes: nodes, ticks: round == 0 ? 4_000 : 20_000)
  if round % 2 == 1 || isOverloaded { plan.thinkTicksMax = 6 }
  if isOverloaded { (plan.isOverloaded, plan.clients, plan.ticks) = (true, 16, 4_000) }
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

# The arguments are the bug and, optionally, a single plan.
REQUESTS = r"""import Glibc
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


def confirm(program, *arguments):
    """Repeats a failed run without the bug. If it still fails, the bug wasn't the cause."""
    if alarm := run(program, 0, *arguments):
        sys.exit(f"the unchanged code breaks a rule: {alarm[0]}, at {alarm[1]}")


def try_bug(bug):
    """Returns the rule that caught a bug and the place where it did, or None."""
    if bug.excuse:
        return f"not simulated: {bug.excuse}", "-"
    simulator = build_program("simulate", SIMULATE)
    if caught := run(simulator, bug.number, 1, SEEDS):
        seed = re.search(r"\d+", caught[1])[0]
        confirm(simulator, seed, seed)
        return caught
    for world in WORLDS if bug.path.startswith("RaftCore/") else []:
        explorer = build_program("explore", EXPLORE)
        if caught := run(explorer, bug.number, STATES, world):
            confirm(explorer, STATES, world)
            return caught
    return None


def try_with_requests(bug):
    """Like `try_bug`, but with the explorer of requests."""
    explorer = build_program("requests", REQUESTS)
    if caught := run(explorer, bug.number):
        confirm(explorer, caught[1])
    return caught


def main():
    arguments, search = sys.argv[1:], try_bug
    if arguments[:1] == ["--requests"]:
        arguments, search = arguments[1:] or REQUEST_BUGS, try_with_requests
    bugs = {bug.number: bug for bug in read_bugs()}
    ranges = [argument.split("-") for argument in arguments]
    wanted = [number for bounds in ranges for number in range(int(bounds[0]), int(bounds[-1]) + 1)]
    if not set(wanted) <= set(bugs):
        sys.exit(f"the bugs are numbered from 1 to {len(bugs)}")
    survivors = 0
    print("| bug | caught by | at |\n|---|---|---|", flush=True)
    for number in wanted or bugs:
        caught = search(bugs[number])
        survivors += caught is None
        print(f"| {number} {bugs[number].title} | {' | '.join(caught or ['NOT CAUGHT', '-'])} |", flush=True)
    print(f"\n{survivors} not caught")
    sys.exit(1 if survivors else 0)


if __name__ == "__main__":
    main()
