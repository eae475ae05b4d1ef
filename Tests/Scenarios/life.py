"""Checks that a node's costs follow its clients' work, for as long as it runs. It needs root."""

import argparse
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

from harness.clients import Refused
from harness.cluster import NeverHappened
from living import disks, memory, shapes, space, years
from living.accounts import Trial

ROOT = Path(__file__).resolve().parents[2]


def python_with_redis() -> Path:
    """Returns the Python of the long tests, and installs redis-py there if it is missing."""
    subprocess.run([ROOT / "Scripts/install-python.sh", "python"], check=True)
    return ROOT / ".build/python/bin/python3"


def outage(trial: Trial) -> None:
    """A leader that is cut off from its peers sends its clients away."""
    command = ["unshare", "--net", "--mount", str(python_with_redis()), "-m", "living.outage", str(trial.executable)]
    done = subprocess.run(command, stdout=subprocess.PIPE, check=True, timeout=300)
    for what, seconds in json.loads(done.stdout).items():
        trial.at_most(what, seconds, 15, " s")


SCENES: list[Callable[[Trial], None]] = [
    space.writes,
    space.removals,
    space.backups,
    space.stored_log,
    memory.memory,
    disks.full_disks,
    disks.full_cache,
    disks.small_member,
    shapes.shapes,
    shapes.brief_shortage,
    shapes.removed_list,
    years.rounds,
    years.queues,
    outage,
]


def main() -> None:
    names = [scene.__name__ for scene in SCENES]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("executable", type=Path)
    parser.add_argument("--only", nargs="+", choices=names, default=names, help="the scenes to run")
    parser.add_argument("--short", action="store_true", help="64 MiB instead of 1 GiB, and no measurements of speed")
    options = parser.parse_args()
    if os.geteuid() != 0:
        parser.error("it needs root, to mount small disks and to make networks")
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    results = []
    for scene in SCENES:
        if scene.__name__ not in options.only or options.short and scene is years.queues:
            continue
        trial = Trial(options.executable.resolve(), *((64, 0.1) if options.short else (1_024, 1.0)))
        start = time.monotonic()
        try:
            scene(trial)
        except (OSError, Refused, NeverHappened, subprocess.SubprocessError) as error:
            trial.expect(False, f"the scene ends early: {error}")
        print(f"{scene.__name__}, {time.monotonic() - start:.0f} s")
        for is_met, line in trial.lines:
            print(f"  {'ok    ' if is_met else 'FAILED'} {line}", flush=True)
        results += [is_met for is_met, _ in trial.lines]
    print(f"{sum(results)} passed, {results.count(False)} failed")
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
