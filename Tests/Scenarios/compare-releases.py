"""Plays generated conversations to this version and to the previous release, and compares what the clients see.

A pipeline must give the results of its requests sent one at a time. A difference from the release must be listed in
Tests/Tools/comparison/releases/corrections.py.
"""

import argparse
import re
import shlex
import signal
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack
from pathlib import Path
from random import Random

from comparison.releases import clocks, floods, mixes
from comparison.releases.conversation import Step
from comparison.releases.judge import SINGLY, TODAY, Judge
from harness.cluster import Cluster
from harness.releases import PREVIOUS, build_release, version_of

# Kinds of conversations, each with its number in one round.
Kinds = Mapping[Callable[[Random], Iterator[Step]], int]
ON_THREE_NODES: Kinds = {
    clocks.lifetimes: 1,
    clocks.idle_scripts: 1,
    clocks.readings_in_pipelines: 1,
    mixes.redis_pipelines: 8,
    mixes.json_pipelines: 3,
    mixes.connections: 1,
    mixes.long_values: 1,
    mixes.waiting: 2,
    mixes.notifications: 2,
    mixes.failovers: 2,
    clocks.expiry_in_outages: 1,
}
ON_A_SMALL_NODE: Kinds = {
    floods.long_replies_in_transactions: 1,
    floods.long_replies_between_writes: 1,
    floods.long_json_replies: 1,
    floods.late_reader: 1,
    floods.stalled_writer: 1,
}


def three_nodes(executable: Path) -> Cluster:
    """Requests outlast any outage. Otherwise, their results would depend on the length of an election."""
    return Cluster(executable, arguments=["--request-timeout", "120", "--no-sync"])


def small_node(executable: Path) -> Cluster:
    """The node sizes its buffers for 1 GiB."""
    cluster = Cluster(executable, 1, store="memory")
    node, wrapper = cluster.nodes[0], cluster.folder / "limited"
    wrapper.write_text(f'#!/bin/sh\nulimit -d {1 << 20}\nexec {shlex.quote(str(node.executable))} "$@"\n')
    wrapper.chmod(0o755)
    node.executable = wrapper
    return cluster


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("new", type=Path, help="the executable of this version; a debug build is slow on long replies")
    parser.add_argument("--old", type=Path, help="the executable of the previous release; by default, it is built")
    parser.add_argument("--seed", type=int, default=1, help="the seed of the first round")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--only", default="", help="play the conversations whose names match this pattern")
    parser.add_argument("--context", type=int, default=0, help="the number of requests to show before a difference")
    return parser.parse_args()


def main() -> None:
    options = parse_options()
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    old = options.old or build_release(PREVIOUS)
    judge, count = Judge(options.context), 0
    for kinds, make, executables in (
        (ON_THREE_NODES, three_nodes, {TODAY: options.new, version_of(old): old, SINGLY: options.new}),
        (ON_A_SMALL_NODE, small_node, {TODAY: options.new}),
    ):
        seeds = range(options.seed, options.seed + options.rounds)
        named = {f"{kind.__name__} {seed}.{n}": kind for seed in seeds for kind in kinds for n in range(kinds[kind])}
        if not (names := [name for name in named if re.search(options.only, name)]):
            continue
        with ExitStack() as stack:
            clusters = {side: stack.enter_context(make(path)) for side, path in executables.items()}
            for name in names:
                start = time.monotonic()
                judge.hear(name, list(named[name](Random(name))), clusters)
                print(f"{time.monotonic() - start:5.1f} s  {name}", flush=True)
        count += len(names)
    for reason, times in sorted(judge.corrected.items()):
        print(f"{times:5} corrected since {reason}")
    for side, times in judge.compared.items():
        print(f"{times:5} results compared with {side}")
    print(f"{count} conversations, {judge.failures} failures")
    sys.exit(judge.failures > 0 or count == 0)


if __name__ == "__main__":
    main()
