"""Plants the bugs of machine.txt in a copy of the package, and lets the tests find them.

One build holds all bugs behind a switch. Prints a table, and succeeds if each bug fails the suites that it names,
and those pass without it. Arguments are the numbers of the bugs to try. By default, it tries all."""

import importlib
import os
import pathlib
import subprocess
import sys
from typing import NamedTuple

sys.dont_write_bytecode = True
# They are found beside this file, where the type check doesn't look.
copying = importlib.import_module("copying")
planting = importlib.import_module("planting")

ROOT = pathlib.Path(__file__).resolve().parents[2]
COPY = ROOT / ".build" / "machine-mutants"
MODULE = "Sources/RaftKVMachine"
TEST_SECONDS = 120


class Bug(NamedTuple):
    """A change to a file, and the suites or tests that must each catch it."""

    number: int
    title: str
    path: str
    old: str
    new: str
    suites: list[str]


def read_bugs() -> list[Bug]:
    """Returns the bugs, numbered from 1."""
    bugs = []
    blocks = (ROOT / "Scripts/mutants/machine.txt").read_text().split("\n== ")[1:]
    for number, block in enumerate(blocks, start=1):
        title, file, *lines = block.split("\n")
        old, new, suite = (
            "\n".join(line.removeprefix(mark) for line in lines if line.startswith(mark))
            for mark in ["-", "+", "caught by: "]
        )
        if not (old and new and suite):
            sys.exit(f"'{title}' needs a title, a file, lines to remove, lines to insert and a suite")
        bugs.append(Bug(number, title, file, old, new, suite.split("\n")))
    return bugs


def build() -> pathlib.Path:
    """Builds the tests in a copy of the package, and returns their program. Unchanged files aren't compiled again."""
    copying.update_copy(ROOT, COPY, planting.planted_files(MODULE, read_bugs()))
    subprocess.run([ROOT / "Scripts/build.sh", "--build-tests"], cwd=COPY, stdout=sys.stderr, check=True)
    return next((COPY / ".build/debug").glob("*.xctest"))


def first_failure(program: pathlib.Path, suite: str, number: int) -> str | None:
    """Runs a suite with one bug, or with none for 0. Returns the first sign of a failure, or None if it passes."""
    try:
        done = subprocess.run(
            [program, "--testing-library", "swift-testing", "--filter", rf"[./]{suite}[/(]"],
            env={**os.environ, "PLANTED_BUG": str(number), "RAFTNODE_TEST_LONG": "1"},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
            timeout=TEST_SECONDS,
            check=False,
        )
    except subprocess.TimeoutExpired:
        return "the tests do not end"
    if done.returncode == 0:
        return None
    signs = [line for line in done.stdout.splitlines() if "recorded an issue" in line or "Fatal error" in line]
    return signs[0].split(" recorded an issue")[0][:100] if signs else f"status {done.returncode}"


def judge(program: pathlib.Path, numbers: set[int]) -> bool:
    """Tries the bugs one at a time, and returns whether all were caught."""
    bugs = [bug for bug in read_bugs() if not numbers or bug.number in numbers]
    for suite in sorted({suite for bug in bugs for suite in bug.suites}):
        if sign := first_failure(program, suite, 0):
            sys.exit(f"{suite} fails without any bug: {sign}")
    survivors = 0
    for bug in bugs:
        signs = {suite: first_failure(program, suite, bug.number) for suite in bug.suites}
        survivors += None in signs.values()
        for suite, sign in signs.items():
            print(f"{bug.number:3}  {'caught' if sign else 'survived':8}  {bug.title:70}  {sign or suite}", flush=True)
    print(f"{len(bugs)} bugs, {survivors} not caught")
    return survivors == 0


if __name__ == "__main__":
    selected = {int(argument) for argument in sys.argv[1:]}
    sys.exit(0 if judge(build(), selected) else 1)
