#!/usr/bin/env python3
"""Checks that programs written for a release still work with the debug build of this checkout.

  check-api.py check                     compares the build with the lists in API/, and compiles the examples
  check-api.py example NAME FOLDER       compiles each release's package Examples/NAME; FOLDER has today's, built
  check-api.py record VERSION CHECKOUT   writes API/VERSION from the debug build in a checkout of that release

API/README.md describes the lists.
"""

import argparse
import concurrent.futures
import os
import pathlib
import sys

from api import changes, examples, program
from api.checkout import Checkout

ROOT = pathlib.Path(__file__).resolve().parents[1]
LISTS = ROOT / "API"


def read(path: pathlib.Path) -> set[str]:
    return set(path.read_text().splitlines())


def list_faults(release: pathlib.Path, today: Checkout, programs: set[str]) -> list[str]:
    faults = [
        f"{path.stem}: {fault}"
        for path in sorted(release.glob("Raft*.txt"))
        for fault in changes.of_module(read(path), today.visible_lines(path.stem))
    ]
    faults += [f"programs: {fault}" for fault in changes.of_program(read(release / "programs.txt"), programs)]
    exceptions = release / "exceptions.txt"
    return changes.unexcused(faults, exceptions.read_text() if exceptions.exists() else "")


def example_faults(release: pathlib.Path, today: Checkout) -> list[str]:
    commit = (release / "commit").read_text().strip()

    def faults(path: str) -> list[str]:
        return [f"{path}: {line}" for line in examples.errors(today, examples.git(ROOT, "show", f"{commit}:{path}"))]

    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        return [fault for found in pool.map(faults, examples.of_commit(today, commit)) for fault in found]


def awaited_lines(releases: list[pathlib.Path]) -> set[str]:
    """The lines that the programs must show."""
    excused = {line for release in releases for path in release.glob("exceptions.txt") for line in read(path)}
    listed = {line for release in releases for line in read(release / "programs.txt")}
    return {line for line in listed if f"programs: gone: {line}" not in excused and ": needs " not in line}


def check() -> bool:
    today = Checkout(ROOT)
    is_kept = True
    releases = sorted(path for path in LISTS.iterdir() if path.is_dir())
    programs = program.observed(today.build, awaited_lines(releases))
    for release in releases:
        faults = list_faults(release, today, programs) + example_faults(release, today)
        print(f"{release.name}: {f'{len(faults)} changes break its programs' if faults else 'kept'}")
        print("".join(f"  {fault}\n" for fault in faults), end="")
        is_kept = is_kept and not faults
    return is_kept


def check_example(name: str, package: pathlib.Path) -> bool:
    results = []
    for path in sorted(LISTS.glob("*/commit")):
        faults = examples.package_errors(ROOT, path.read_text().strip(), name, (package / ".build/debug").resolve())
        if faults is not None:
            print(f"{name} of {path.parent.name}: {'fails' if faults else 'compiles'}", *faults, sep="\n  ")
            results.append(not faults)
    if not results:
        raise SystemExit(f"no release has the package Examples/{name}")
    return all(results)


def record(version: str, release: Checkout) -> None:
    folder = LISTS / version
    if folder.exists():
        raise SystemExit(f"{folder} exists; the lists of a release never change")
    lists = {module: release.promised_lines(module) for module in release.products("library")}
    lists["programs"] = program.promised(release.build)
    commit = examples.git(release.root, "rev-parse", "HEAD")
    folder.mkdir(parents=True)
    (folder / "commit").write_text(commit)
    for name, lines in lists.items():
        (folder / f"{name}.txt").write_text("".join(f"{line}\n" for line in sorted(lines)))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("check")
    example = commands.add_parser("example")
    example.add_argument("name")
    example.add_argument("folder", type=pathlib.Path)
    recording = commands.add_parser("record")
    recording.add_argument("version")
    recording.add_argument("checkout", type=pathlib.Path)
    options = parser.parse_args()
    if options.command == "record":
        record(options.version, Checkout(options.checkout))
    elif not (check_example(options.name, options.folder) if options.command == "example" else check()):
        sys.exit(1)


if __name__ == "__main__":
    main()
