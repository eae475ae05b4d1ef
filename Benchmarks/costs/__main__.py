"""Counts the instructions, allocations and system calls of one request. See Docs/internals/profiling.md."""

import argparse
import os
import sys
from fnmatch import fnmatchcase
from pathlib import Path

from harness.clients import Refused
from harness.cluster import NeverHappened

from . import library, records
from .lockstep import conduct
from .profiles import Profile, keep
from .rows import DATABASES, MEMORY, Clients

# The number of nodes, their store, the beginning of the name for each counted node, and the rows.
CLUSTERS = [(1, "memory", [""], MEMORY), (3, "database", ["leader-", "follower-"], DATABASES)]
NAMES = [role + row.name for *_, roles, rows in CLUSTERS for row in rows for role in roles]
NAMES += [row.name for row in library.ROWS]


def selection(patterns: str) -> set[str]:
    names = set()
    for pattern in patterns.split(","):
        if not (found := {name for name in NAMES if fnmatchcase(name, pattern)}):
            raise argparse.ArgumentTypeError(f"there is no row '{pattern}': choose from {', '.join(NAMES)}")
        names |= found
    return names


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make bench WHAT=costs", description=__doc__, allow_abbrev=False)
    add = parser.add_argument
    add("--raftnode", type=Path, default=records.ROOT / ".build/release/raftnode", help="the release build to count")
    add("--library", type=Path, default=records.ROOT / "Benchmarks/.build/release/bench-library", help="the same")
    add("--only", type=selection, default=set(NAMES), metavar="ROW,...", help="count these rows; * matches any text")
    add("--top", type=int, default=0, metavar="N", help="show the runtime's shares, and the N largest functions")
    add("--profiles", type=Path, metavar="FOLDER", help="keep the profiles, as ROW.REQUESTS")
    add("--runs", type=int, default=1, metavar="N", help="count N times, and show the spread")
    action = parser.add_mutually_exclusive_group().add_argument
    action("--check", action="store_true", help="end with status 2 if a count is over 3%% above the recorded one")
    action("--record", action="store_true", help="rewrite the recorded counts, and the page of benchmarks")
    options = parser.parse_args()
    for path in {options.library if name.startswith("library-") else options.raftnode for name in options.only}:
        if not path.is_file() or not os.access(path, os.X_OK):
            parser.error(f"{path} is not an executable")
    if options.runs < 1 or options.top < 0:
        parser.error("--runs must be at least 1, and --top at least 0")
    if (options.check or options.record) and options.only != set(NAMES):
        parser.error("--check and --record need all rows, because each finds the keys of those before it")
    return options


def count(executable: Path, program: Path, names: set[str], top: int = 0, kept: Path | None = None) -> records.Counts:
    print(f"{'for one request':24}{'instructions':>14}{'allocations':>14}{'system calls':>14}", flush=True)
    results = {}

    def show(name: str, profile: Profile) -> None:
        results[name] = profile.counts()
        print(f"{name:24}" + "".join(f"{cell:>14}" for cell in records.cells(results[name])), flush=True)
        if top:
            print(profile.details(top), flush=True)

    for size, store, roles, rows in CLUSTERS:
        if not (chosen := [row for row in rows if any(role + row.name in names for role in roles)]):
            continue
        with conduct(executable, size, store) as conductor:
            # Callgrind learns the callers of waiting threads only as these return, so it starts before the first row.
            conductor.begin_count()
            clients = Clients(conductor)
            for row in chosen:
                clients.prepare(row)
                conductor.begin_count()
                clients.perform(row)
                for role, (path, trace) in zip(roles, conductor.end_count(), strict=True):
                    show(name := role + row.name, Profile(path, trace, row.requests))
                    if kept:
                        keep(path, kept / f"{name}.{row.requests}")
                    path.unlink()
    for call in library.ROWS:
        if call.name in names:
            show(call.name, library.count(program, call))
    return results


def check(results: records.Counts) -> int:
    system, former = records.read()
    if system != records.system():
        print(f"The record is for {system}, not {records.system()}. Counting its commit here instead.", flush=True)
        former = count(records.build_recorded("raftnode"), records.build_recorded("bench-library"), set(NAMES))
    if lines := records.objections(results, former):
        print(*lines, "If that is intended, run 'make bench WHAT=costs RECORD=1'.", sep="\n", file=sys.stderr)
        return 2
    print(f"No count is more than {records.RISE_MAX:.0%} above the recorded one.")
    return 0


def main() -> int:
    options = parse_options()
    runs = [
        count(options.raftnode, options.library, options.only, options.top, options.profiles)
        for _ in range(options.runs)
    ]
    if len(runs) > 1:
        print(f"the spread of {len(runs)} runs", *records.spreads(runs), sep="\n")
    if options.record:
        records.write(runs[0])
    return check(runs[0]) if options.check else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (NeverHappened, Refused, OSError) as error:
        sys.exit(f"counting has failed: {error}")
