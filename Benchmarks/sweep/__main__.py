"""Measures the CPU time of every data command beside a synced Redis, and prints the worst ratios and growth."""

import argparse
import json
import re
import statistics
import sys
from collections.abc import Sequence
from pathlib import Path

from harness.clients import Refused

from .cases import Case, missing, read_cases
from .data import DATA_SETS
from .measuring import UnknownCommand, started

STORES = ("memory", "database")
# The report counts the rows beyond this multiple of Redis's time.
RATIO_MAX = 3
# The CPU seconds of each case, by its name, the server, and the size. A server may lack a command.
Times = dict[str, dict[str, dict[int, float]]]


def pair(text: str) -> tuple[int, int]:
    small, large = map(int, text.split(","))
    if not 100 <= small < large:
        raise ValueError
    return small, large


def parse(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make bench WHAT=sweep", description=__doc__)
    parser.add_argument("--raftnode", default=".build/release/raftnode", help="the executable")
    parser.add_argument("--redis", default="redis-server", help="the executable to compare with")
    parser.add_argument("--only", default="", metavar="PATTERN", help="a regular expression for the names of cases")
    parser.add_argument("--stores", nargs="+", choices=STORES, default=STORES)
    parser.add_argument("--members", type=pair, default=(1_000, 200_000), metavar="SMALL,LARGE")
    parser.add_argument("--bytes", type=pair, default=(1_000, 3_000_000), metavar="SMALL,LARGE")
    parser.add_argument("--seconds", type=float, default=0.2, help="the least time for a case on each server")
    parser.add_argument("--top", type=int, default=20, help="the number of rows in each table")
    parser.add_argument("--json", type=Path, help="a file for all times")
    return parser.parse_args(arguments)


def name_of(case: Case) -> str:
    return f"{case.data_set}: {case.title}"


def sweep(cases: Sequence[Case], options: argparse.Namespace) -> tuple[Times, list[str]]:
    """Returns the times, and the errors. Each data set and size has new servers, which run one after another."""
    times: Times = {name_of(case): {} for case in cases}
    errors = []
    for title, data_set in DATA_SETS.items():
        own = [case for case in cases if case.data_set == title]
        for size in (options.bytes if data_set.is_text else options.members) if own else ():
            for store in ("redis", *options.stores):
                print(f"{title}, {size:,}, {store}", file=sys.stderr)
                with started(store, options.redis if store == "redis" else options.raftnode, options.seconds) as server:
                    server.load(data_set, size)
                    for case in own:
                        try:
                            times[name_of(case)].setdefault(store, {})[size] = server.measure(case)
                        except (UnknownCommand, Refused) as error:
                            if store != "redis" or isinstance(error, Refused):
                                errors.append(f"{name_of(case)} ({size:,}, {store}): {error}")
    return times, errors


def report(times: Times, store: str, top: int) -> None:
    ratios, growths = [], []
    for name, servers in times.items():
        ours, theirs = servers.get(store, {}), servers.get("redis", {})
        ratios += [(ours[size] / theirs[size], name, size, ours[size]) for size in ours if size in theirs]
        if len(ours) == 2:
            # A command that Redis lacks is compared with one that doesn't grow.
            expected = theirs[max(theirs)] / theirs[min(theirs)] if len(theirs) == 2 else 1
            growths.append((ours[max(ours)] / ours[min(ours)] / expected, name, expected))
    if ratios:
        mean = statistics.geometric_mean(row[0] for row in ratios)
        print(f"\n{store}: {mean:.1f} times the CPU time of Redis, as the geometric mean of {len(ratios)} rows")
        print(f"{'mean':>8} {'rows':>11} {f'above {RATIO_MAX}':>10}")
    for title in DATA_SETS:
        if own := [row[0] for row in ratios if row[1].startswith(f"{title}: ")]:
            slow = sum(ratio > RATIO_MAX for ratio in own)
            print(f"{statistics.geometric_mean(own):8.1f} {len(own):11} {slow:10}  {title}")
    print(f"\n{'ratio':>8} {'µs':>11} {'size':>10}")
    for ratio, name, size, seconds in sorted(ratios, reverse=True)[:top]:
        print(f"{ratio:8.1f} {seconds * 1e6:11,.1f} {size:10,}  {name}")
    print(f"\n{store}: the growth from the small size to the large one\n{'ratio':>8} {'raftnode':>11} {'Redis':>10}")
    for ratio, name, expected in sorted(growths, reverse=True)[:top]:
        print(f"{ratio:8.1f} {ratio * expected:11,.1f} {expected:10,.1f}  {name}")


def main(arguments: Sequence[str]) -> None:
    options = parse(arguments)
    with started("memory", options.raftnode, 0) as server:
        if names := missing(server.client):
            sys.exit(f"add these commands to Benchmarks/sweep/cases.txt: {', '.join(sorted(names))}")
    cases = [case for case in read_cases() if re.search(options.only, name_of(case), re.IGNORECASE)]
    if not cases:
        sys.exit(f"no case in Benchmarks/sweep/cases.txt matches '{options.only}'")
    times, errors = sweep(cases, options)
    if options.json:
        options.json.write_text(json.dumps(times, indent=1))
    for store in options.stores:
        report(times, store, options.top)
    if errors:
        sys.exit("\nthese cases have failed:\n" + "\n".join(errors))


if __name__ == "__main__":
    main(sys.argv[1:])
