#!/usr/bin/env python3
"""Starts a node from a recorded volume, snapshot or backup, and compares its data with that of the release."""

import argparse
import sys
from pathlib import Path

from recording.reopening import reopen


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("executable", type=Path)
    parser.add_argument("archive", type=Path, help="a .tar.gz below Tests/Recorded")
    options = parser.parse_args()
    if differences := reopen(options.executable.resolve(), options.archive):
        sys.exit("\n".join(differences))


if __name__ == "__main__":
    main()
