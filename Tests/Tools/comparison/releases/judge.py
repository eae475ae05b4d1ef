"""Plays each conversation to all clusters at once, and reports how their results differ from today's pipelines."""

from collections import Counter
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor

from harness.cluster import Cluster

from .conversation import Exchange, Step
from .corrections import correction
from .player import Player
from .results import Reader, Result

# The names of today's clusters. The other one is named after its release.
TODAY, SINGLY = "today", "one at a time"


class Judge:
    def __init__(self, context: int) -> None:
        self.context = context
        self.failures = 0
        self.compared: Counter[str] = Counter()
        self.corrected: Counter[str] = Counter()

    def hear(self, name: str, steps: Sequence[Step], clusters: Mapping[str, Cluster]) -> None:
        def play(side: str) -> list[Exchange]:
            return Player(clusters[side], pipelines=side != SINGLY).play(steps)

        with ThreadPoolExecutor(len(clusters)) as pool:
            plays = list(pool.map(play, clusters))
        # Generated lifetimes lie hours apart. The conversations in `clocks` look closer.
        seconds = 2 + max(each[-1].received for each in plays) - min(each[0].sent for each in plays)
        results = {side: list(Reader(1000 * seconds).results(each)) for side, each in zip(clusters, plays, strict=True)}
        today = results.pop(TODAY)
        for place, result in enumerate(today):
            if result.fault:
                others = {side: found[place] for side, found in results.items() if place < len(found)}
                self.report(name, today, place, others)
        for side, found in results.items():
            self.compare(name, today, side, found)

    def compare(self, name: str, today: list[Result], side: str, found: list[Result]) -> None:
        # Two plays differ in length only after a result that differs.
        for place, (old, new) in enumerate(zip(found, today, strict=False)):
            self.compared[side] += 1
            if new.fault or old.essence == new.essence:
                continue
            listed = None if side == SINGLY else correction(old, new, today[:place])
            if not listed:
                return self.report(name, today, place, {side: old})
            self.corrected[f"{side}: {listed.reason}"] += 1
            if listed.diverges:
                return

    def report(self, name: str, today: list[Result], place: int, others: Mapping[str, Result]) -> None:
        self.failures += 1
        print(f"FAILED {name}, result {place}: {today[place].request!r}")
        for result in today[max(0, place - self.context) : place]:
            print(f"    after {result.request!r}: {result.reply.raw[:100]!r}")
        for side, result in {TODAY: today[place], **others}.items():
            print(f"    {side}: {result}", flush=True)
