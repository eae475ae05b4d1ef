#!/usr/bin/env python3
"""Builds an instrumented raftsim, and measures which lines of the replica and its transport the simulations reach."""

import argparse
import os
import subprocess
import sys
from pathlib import Path

from fuzz.coverage import ROOT, list_unreached, read_lines, report

WORK = ROOT / ".build/simulation-coverage"
PROGRAM = WORK / "debug/raftsim"
MODULES = [
    ROOT / "Sources" / name
    for name in (
        "Library/RaftStateMachine",
        "Library/RaftTyped",
        "Library/RaftClient",
        "Library/RaftReplica",
        "Library/RaftServer",
        "RaftTransport",
    )
]
PROFILES = ["rough", "disk", "membership", "memory", "mixed"]


def build() -> None:
    options = ["--scratch-path", str(WORK), "--product", "raftsim", "--enable-code-coverage"]
    environment = {**os.environ, "WHOLE_MODULES": "1"}
    subprocess.run([ROOT / "Scripts/build.sh", *options], cwd=ROOT, env=environment, check=True)


def simulate(seeds: int) -> Path:
    """Runs every kind of simulation, and returns their common profile."""
    for old in WORK.glob("*.profraw"):
        old.unlink()
    few = max(seeds // 5, 1)
    runs = [f"nodes --from 1 --seeds {seeds}", "pipelines --seed 1"]
    runs += [f"{kind} --from 1 --seeds {few}" for kind in ["conditions", "members", "backups"]]
    runs += [f"1..{few} --ticks 2000 --checks --profile {profile}" for profile in PROFILES]
    # With %m, each run adds its counts to the same file.
    environment = {**os.environ, "LLVM_PROFILE_FILE": str(WORK / "%m.profraw")}
    for run in runs:
        print(f"raftsim {run}", flush=True)
        if subprocess.run([PROGRAM, *run.split()], env=environment, stdout=subprocess.DEVNULL, check=False).returncode:
            sys.exit("That run has failed. Repeat it to see the broken rule.")
    return next(WORK.glob("*.profraw"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=10, help="the runs of whole nodes; other kinds get a fifth")
    options = parser.parse_args()
    build()
    lines = read_lines(simulate(options.seeds), PROGRAM)
    lines = {file: reached for file, reached in lines.items() if any(map(file.is_relative_to, MODULES))}
    for directory in sorted({*MODULES, *(file.parent for file in lines)}):
        report(lines, str(directory.relative_to(ROOT / "Sources")))
    list_unreached(lines, WORK / "unreached.txt")


if __name__ == "__main__":
    main()
