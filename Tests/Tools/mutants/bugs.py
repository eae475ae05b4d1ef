"""Reads the lists of bugs. The comment at the top of each list describes its form."""

import os
import sys
from pathlib import Path
from typing import NamedTuple

FOLDER = Path(__file__).resolve().parent
ROOT = FOLDER.parents[2]
# The directory at which the paths of a list start, if it isn't Sources.
BASES = {"mutants.txt": "Sources/RaftCore", "machine.txt": "Sources/KeyValue/RaftKVMachine"}


class Bug(NamedTuple):
    """A change to a file, whose path starts at the root of the package."""

    number: int
    title: str
    path: str
    old: str
    new: str
    caught_by: list[str]
    reported_as: str
    not_simulated: str
    is_harmless: bool


def read(name: str) -> list[Bug]:
    """The bugs of a list, numbered from 1."""
    blocks = (FOLDER / name).read_text().split("\n== ")[1:]
    return [parse(number, block, BASES.get(name, "Sources")) for number, block in enumerate(blocks, start=1)]


def parse(number: int, block: str, base: str) -> Bug:
    title, file, *lines = block.split("\n")

    def marked(mark: str) -> list[str]:
        return [line.removeprefix(mark) for line in lines if line.startswith(mark)]

    if not marked("-") or not marked("+"):
        sys.exit(f"'{title}' needs a title, a file, lines to remove and lines to insert")
    return Bug(
        number,
        title,
        os.path.normpath(f"{base}/{file}"),
        old="\n".join(marked("-")),
        new="\n".join(marked("+")),
        caught_by=marked("caught by: "),
        reported_as=" ".join(marked("reported as: ")),
        not_simulated=" ".join(marked("not simulated: ")),
        is_harmless=bool(marked("harmless: ")),
    )


def simulated_bugs() -> list[Bug]:
    """The bugs of mutants.txt and replica.txt that aren't harmless, with one sequence of numbers."""
    bugs = [bug for bug in read("mutants.txt") + read("replica.txt") if not bug.is_harmless]
    return [bug._replace(number=number) for number, bug in enumerate(bugs, start=1)]


def select(bugs: list[Bug], words: list[str]) -> list[Bug]:
    """The bugs with these numbers, in these ranges such as 77-100, or caught by these checks. Without words, all."""
    selected = []
    for word in words:
        first, dash, last = word.partition("-")
        last = last if dash else first
        if first.isdecimal() and last.isdecimal() and 1 <= int(first) <= int(last) <= len(bugs):
            selected += bugs[int(first) - 1 : int(last)]
        elif named := [bug for bug in bugs if word in bug.caught_by]:
            selected += named
        else:
            sys.exit(f"there is no bug '{word}': the bugs are numbered from 1 to {len(bugs)}")
    return selected or bugs
