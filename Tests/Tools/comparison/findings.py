"""The outcome of a comparison."""

import hashlib
from collections import Counter
from collections.abc import Sequence

from . import known


class Findings:
    """Counts the differences, and prints the first ones of each name that the manual doesn't list."""

    def __init__(self, version: str, shown: int, traces: bool) -> None:
        self.version, self.shown, self.traces = version, shown, traces
        self.unknown: Counter[str] = Counter()
        self.known: Counter[str] = Counter()
        self.names: set[str] = set()
        self.course = hashlib.sha256()

    def note(self, *facts: object) -> None:
        """Adds to the course of the run."""
        self.course.update(repr(facts).encode())
        if self.traces:
            print(*facts)

    def report(self, name: str, text: str, context: Sequence[str] = ()) -> None:
        text = f"{self.version}, {text}"
        self.note("difference", name)
        if words := known.listed_as(text):
            self.known[words] += 1
            return
        self.unknown[name] += 1
        if self.unknown[name] <= self.shown:
            print(text[:8000], *(f"    after {line[:200]}" for line in context), sep="\n")
