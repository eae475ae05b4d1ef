"""Checks that what the manual of the previous release shows still works with the debug build.

A break passes only if the changelog names it under "Upgrading". Docs/internals/compatibility.md has the details."""

import argparse
import sys
import tempfile
from pathlib import Path

from harness.releases import PREVIOUS, ROOT, build_release

from . import interface, programs
from .modules import BUILD
from .release import extract, unannounced


def main() -> None:
    parser = argparse.ArgumentParser(prog="Scripts/python.sh -m api", description=__doc__)
    parser.add_argument(
        "--package",
        nargs=2,
        metavar=("NAME", "FOLDER"),
        help="compile only the release's package Examples/NAME; FOLDER has today's version of it, built",
    )
    package = parser.parse_args().package
    with tempfile.TemporaryDirectory(prefix="raftnode-") as folder:
        release = Path(folder)
        extract(release)
        if package:
            breaks = programs.package_breaks(release, package[0], Path(package[1], ".build/debug").resolve())
        else:
            breaks = programs.breaks(release) + interface.simulator_breaks(release, BUILD / "raftsim")
            breaks += interface.breaks(release, build_release(PREVIOUS), BUILD / "raftnode")
    if faults := unannounced(breaks, (ROOT / "CHANGELOG.md").read_text()):
        print(*faults, sep="\n", file=sys.stderr)
        sys.exit(f'This breaks what {PREVIOUS} documents. Keep it, or name it in backticks under "Upgrading".')
    for text in sorted({each.text for each in breaks}):
        print(f"announced: {text}")
    print(f"{PREVIOUS}: kept")


main()
