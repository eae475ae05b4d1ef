"""Measures what applications do with each type, beside a synced Redis. This needs Linux."""

import argparse
import math
import os
import shlex
import signal
import sys
from pathlib import Path

from .catalog import WORKLOADS
from .cluster import USUAL, cluster
from .growth import growth
from .node import node
from .plan import Plan

PARTS = {part.__name__: part for part in (node, cluster, growth)}


def executable(name: str) -> Path:
    if not os.path.isfile(name) or not os.access(name, os.X_OK):
        raise argparse.ArgumentTypeError(f"{name} is not an executable")
    return Path(name).resolve()


def main() -> None:
    parser = argparse.ArgumentParser(prog="make bench WHAT=workloads", description=__doc__, allow_abbrev=False)
    add = parser.add_argument
    add("--raftnode", type=executable, default=".build/release/raftnode", metavar="FILE", help="the release build")
    add("--baseline", type=executable, metavar="FILE", help="another build to measure, in the parts node and cluster")
    add("--parts", nargs="+", choices=PARTS, default=list(PARTS), help="the parts to run")
    usual = f"by default, node runs all, and cluster runs {', '.join(USUAL)}"
    add("--only", nargs="+", choices=[each.name for each in WORKLOADS], default=[], help=f"the workloads; {usual}")
    add("--scale", type=float, default=1, help="a factor for the numbers of items and actions")
    add("--store", choices=["database", "memory"], default="database", help="the store in the part node")
    add("--options", type=shlex.split, default=[], help="more options for the nodes, such as '--cache-bytes 32MB'")
    given = parser.parse_args()
    if not 0 < given.scale < math.inf:
        parser.error("--scale must be a number above 0")
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    plan = Plan(given.raftnode, given.baseline, given.store, given.options, given.only, given.scale)
    for name in given.parts:
        PARTS[name](plan)


if __name__ == "__main__":
    main()
