"""Plants bugs one at a time, and prints what catches each. Exits with status 1 if one isn't caught."""

import argparse
import signal
import sys

from . import checks
from .bugs import read, select, simulated_bugs

# The bugs of each kind of run, and its check.
KINDS: dict[str, tuple[str | None, type[checks.Check]]] = {
    "core": ("mutants.txt", checks.CoreTests),
    "simulated": (None, checks.Simulations),
    "explored": (None, checks.RequestExplorer),
    "nodes": ("nodes.txt", checks.WholeNodes),
    "overload": ("overload.txt", checks.Overload),
    "sites": ("sites.txt", checks.Sites),
    "machine": ("machine.txt", checks.NamedSuites),
    "service": ("service.txt", checks.NamedSuites),
    "sanitized": ("sanitized.txt", checks.Sanitizers),
}


def main() -> None:
    parser = argparse.ArgumentParser(prog="make mutants", description=__doc__)
    parser.add_argument("what", metavar="WHAT", choices=KINDS, help=", ".join(KINDS))
    parser.add_argument("bugs", metavar="BUGS", nargs="*", default=[], help="numbers, ranges, suites or sanitizers")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    name, kind = KINDS[options.what]
    bugs = read(name) if name else simulated_bugs()
    selected = select(bugs, options.bugs or kind.default_selection)
    check = kind(bugs)
    survivors = 0
    print("| bug | result | details |\n|---|---|---|", flush=True)
    for bug in selected:
        result, details = check.judge(bug)
        survivors += result not in (checks.CAUGHT, checks.EXCUSED)
        print(f"| {bug.number} {bug.title} | {result} | {details} |", flush=True)
    print(f"\n{len(selected)} bugs, {survivors} not caught")
    sys.exit(survivors > 0)


if __name__ == "__main__":
    main()
