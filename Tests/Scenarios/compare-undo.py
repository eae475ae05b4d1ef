"""Checks `raftnode import --undo` against a model, with generated writes, expiry and actions of an operator."""

import argparse
import signal
import sys
from collections import Counter
from pathlib import Path

from undoing.trial import trials


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("executable", type=Path)
    parser.add_argument("--seed", type=int, default=0, help="the first seed")
    parser.add_argument("--count", type=int, default=1_000, help="the number of seeds")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    counts: Counter[str] = Counter()
    failures = 0
    for trial in trials(options.executable.resolve(), range(options.seed, options.seed + options.count)):
        violations = trial.run()
        for violation in violations:
            print(violation, end="\n\n")
        print(f"seeds {trial.seeds[0]} to {trial.seeds[-1]}: {len(violations)} violations", flush=True)
        counts += trial.counts
        failures += len(violations)
    keys = ", ".join(f"{count} {outcome}" for outcome, count in counts.most_common())
    print(f"{options.count} seeds, {failures} violations; keys: {keys}")
    sys.exit(failures > 0)


if __name__ == "__main__":
    main()
