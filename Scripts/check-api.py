#!/usr/bin/env python3
"""Checks that programs written for a release still work with the debug build of this checkout.

  check-api.py check                     compares the build with the lists in API/, and compiles the examples
  check-api.py example NAME FOLDER       compiles each release's package Examples/NAME; FOLDER has today's, built
  check-api.py record VERSION CHECKOUT   adds a release to the lists, from the debug build in a checkout of it

API/README.md describes the lists.
"""

import argparse
import concurrent.futures
import os
import pathlib
import re
import sys

from api import changes, examples, lists, program
from api.checkout import Checkout

ROOT = pathlib.Path(__file__).resolve().parents[1]
LISTS = ROOT / "API"


def exceptions(release: lists.Release) -> str:
    path = LISTS / "exceptions" / f"{release.version}.txt"
    return path.read_text() if path.exists() else ""


def list_faults(release: lists.Release, today: Checkout, programs: set[str]) -> list[str]:
    faults = [
        f"{module}: {fault}"
        for module in sorted(release.lines.keys() - {"programs"})
        for fault in changes.of_module(release.lines[module], today.visible_lines(module))
    ]
    faults += [f"programs: {fault}" for fault in changes.of_program(release.lines["programs"], programs)]
    return changes.unexcused(faults, exceptions(release))


def example_faults(commit: str, today: Checkout) -> list[str]:
    programs = examples.of_commit(today, commit)

    def faults(program: str) -> list[str]:
        sources = {os.path.basename(path): examples.source(ROOT, commit, path) for path in programs[program]}
        return [f"{program}: {line}" for line in examples.errors(today, sources)]

    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        return [fault for found in pool.map(faults, programs) for fault in found]


def awaited_lines(releases: list[lists.Release]) -> set[str]:
    """The lines that the programs must show."""
    excused = {line for release in releases for line in exceptions(release).splitlines()}
    listed = {line for release in releases for line in release.lines["programs"]}
    return {line for line in listed if f"programs: gone: {line}" not in excused and ": needs " not in line}


def check() -> bool:
    today = Checkout(ROOT)
    is_kept = True
    releases = lists.read(LISTS)
    programs = program.observed(today.build, awaited_lines(releases))
    for release in releases:
        faults = list_faults(release, today, programs) + example_faults(release.commit, today)
        print(f"{release.version}: {f'{len(faults)} changes break its programs' if faults else 'kept'}")
        print("".join(f"  {fault}\n" for fault in faults), end="")
        is_kept = is_kept and not faults
    return is_kept


def check_example(name: str, package: pathlib.Path) -> bool:
    results = []
    for release in lists.read(LISTS):
        faults = examples.package_errors(ROOT, release.commit, name, (package / ".build/debug").resolve())
        if faults is not None:
            print(f"{name} of {release.version}: {'fails' if faults else 'compiles'}", *faults, sep="\n  ")
            results.append(not faults)
    if not results:
        raise SystemExit(f"no release has the package Examples/{name}")
    return all(results)


def record(version: str, checkout: Checkout) -> None:
    releases = lists.read(LISTS)
    if not re.fullmatch(r"\d+\.\d+\.\d+", version):
        raise SystemExit(f"{version} is not a version such as 0.6.0")
    if any(release.version == version for release in releases):
        raise SystemExit(f"{version} is already recorded; the lines of a release never change")
    lines = {module: checkout.promised_lines(module) for module in checkout.products("library")}
    lines["programs"] = program.promised(checkout.build)
    commit = examples.git(checkout.root, "rev-parse", "HEAD").strip()
    lists.write(LISTS, [*releases, lists.Release(version, commit, lines)])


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
