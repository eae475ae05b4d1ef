"""Measures nodes whose data outgrows the cache. Exits with status 1 if they miss a target, or a request fails."""

import argparse
import random
import signal
import sys
from pathlib import Path

from .loads import Plan, Row
from .records import record, table
from .single import disk, eviction, growth, redis, values
from .steady import steady

PARTS = {part.__name__: part for part in (redis, disk, values, eviction, growth, steady)}


def main() -> None:
    parser = argparse.ArgumentParser(prog="make bench WHAT=sizes", description=__doc__)
    parser.add_argument("--raftnode", type=Path, default=Path(".build/release/raftnode"), help="the executable")
    parser.add_argument("--only", nargs="+", choices=PARTS, default=list(PARTS), help="the parts to run")
    parser.add_argument("--keys", type=int, default=3_000_000, help="the size; other counts follow from it")
    parser.add_argument("--seconds", type=float, default=600, help="the steady load; other times follow from it")
    parser.add_argument("--output", type=Path, default=Path(".build/sizes"), help="the folder for tables and chart")
    parser.add_argument("--record", action="store_true", help="write the results of these parts into the manual")
    options = parser.parse_args()
    if options.record and any(getattr(options, name) != parser.get_default(name) for name in ("keys", "seconds")):
        parser.error("the manual describes the full size: use --record without --keys and --seconds")
    if options.keys < 10_000 or options.seconds < 1:
        parser.error("--keys must be at least 10000, and --seconds at least 1")
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    plan = Plan(options.raftnode.resolve(), options.keys, options.seconds, options.output)
    plan.output.mkdir(parents=True, exist_ok=True)
    is_met = True
    for name in options.only:
        random.seed(1)
        rows: list[Row] = []
        for row in PARTS[name](plan):
            print(row, flush=True)
            rows.append(row)
            is_met &= row.is_met
        (plan.output / f"{name}.md").write_text(table(rows))
        if options.record:
            record(name, plan.output)
    print(f"the results are in {plan.output}")
    sys.exit(not is_met)


if __name__ == "__main__":
    main()
