"""Measures the CPU time of the Lua interpreter and of every library beside Redis, and prints the worst ratios."""

import argparse
import re
import statistics
import time
from collections.abc import Iterator
from pathlib import Path

from .measuring import Server, started

SMALL, LARGE = 8, 1_000
ROUNDS = 3
# The repetitions in one call. A large input has fewer, which keeps the script within the default limit of memory.
REPETITIONS = {SMALL: 2_000, LARGE: 40}
INPUTS = """
local n, x = tonumber(ARGV[1])
local numbers, words, names, records = {}, {}, {}, {}
for i = 1, n do
  numbers[i] = i * 7919 % 10007
  words[i] = 'word' .. numbers[i]
  names[words[i]] = i
  records[i] = {name = words[i], size = i, isOpen = true}
end
local text, json, packed = table.concat(words, ' '), cjson.encode(records), cmsgpack.pack(records)
local heir = setmetatable({}, {__index = records[1]})
local function add(a, b) return a + b end
local function pass(...) return ... end
"""


def read_cases() -> Iterator[tuple[str, str, int]]:
    """Yields the title, the statement and the size of each row."""
    for line in Path(__file__).with_name("scripts.txt").read_text().splitlines():
        if line and not line.startswith("#"):
            title, statement = line.removeprefix("* ").split(" | ")
            yield from ((title, statement, size) for size in (SMALL, LARGE)[: 1 + line.startswith("* ")])


def measure(server: Server, statement: str, size: int, seconds: float) -> float:
    """Returns the CPU time of a statement, as the difference between scripts that do and don't repeat it."""
    script = f"{INPUTS} for i = 1, ARGV[2] + 0 do {statement} end"
    server.run([["SET", "string", "1"], ["EVAL", script, "0", size, 0]])
    spent, calls, deadline = 0.0, 0, time.monotonic() + seconds
    while not calls or time.monotonic() < deadline:
        for sign, repetitions in ((1, REPETITIONS[size]), (-1, 0)):
            before = server.cpu_seconds(awaits_rest=False)
            server.run([["EVAL", script, "0", size, repetitions]] * 3)
            spent += sign * (server.cpu_seconds(awaits_rest=False) - before)
        calls += 3
    return max(spent / calls / REPETITIONS[size], 1e-9)


def main() -> None:
    parser = argparse.ArgumentParser(prog="make bench WHAT=scripts", description=__doc__)
    parser.add_argument("--raftnode", default=".build/release/raftnode", help="the executable")
    parser.add_argument("--redis", default="redis-server", help="the executable to compare with")
    parser.add_argument("--only", default="", metavar="PATTERN", help="a regular expression for the titles of cases")
    parser.add_argument("--seconds", type=float, default=0.05, help="the least time for a round on each server")
    options = parser.parse_args()
    rows = []
    with started("memory", options.raftnode, 0) as node, started("redis", options.redis, 0) as redis:
        for title, statement, size in read_cases():
            if re.search(options.only, title, re.IGNORECASE):
                rounds = [[measure(s, statement, size, options.seconds) for s in (node, redis)] for _ in range(ROUNDS)]
                ours, theirs = (statistics.median(times) for times in zip(*rounds, strict=True))
                rows.append((ours / theirs, ours, theirs, size, title))
    if not rows:
        parser.error(f"no case in Benchmarks/sweep/scripts.txt matches '{options.only}'")
    print(f"{'ratio':>8} {'ns':>11} {'Redis':>11} {'size':>6}")
    for ratio, ours, theirs, size, title in sorted(rows, reverse=True):
        print(f"{ratio:8.1f} {ours * 1e9:11,.0f} {theirs * 1e9:11,.0f} {size:6,}  {title}")
    mean = statistics.geometric_mean(row[0] for row in rows)
    print(f"{mean:.2f} times the CPU time of Redis, as the geometric mean of {len(rows)} rows")


if __name__ == "__main__":
    main()
