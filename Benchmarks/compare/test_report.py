"""Tests of the verdicts, and of what a recording writes. They start no servers."""

import re
import shutil
import tempfile
import unittest
from pathlib import Path
from typing import Any

import bounds
import packages
import report
import stats
import turns


def results() -> dict[str, Any]:
    """Returns a full run in which no two figures are equal."""
    figures: dict[str, dict[str, Any]] = {}
    for number, target in enumerate(bounds.ALL):
        for position, side in enumerate(target.sides):
            figure = stats.summary([1_234.5 + 100 * number + 10 * position + turn for turn in range(5)])
            figures.setdefault(target.id, {})[side] = {**figure, "errors": {}}
    versions = dict.fromkeys(["raftnode", "etcd", "kernel", "system", "processor", "file_system"], "name")
    versions |= {"redis": "Redis server v=7.0", "cores": 16, "memory_gib": 8, "sync_ms": 0.2}
    meta = {"date": "2000-01-01", "repeats": 5, "seconds": 1, "quick": False, "minutes": 7, "again": []}
    return {"meta": {**meta, "versions": versions}, "figures": figures, "rows": [], "failures": []}


def outcome(row: str, ours: list[float], theirs: list[float], **errors: int) -> str:
    target = next(target for target in bounds.ALL if target.id == row)
    return report.outcome(bounds.Verdict(target, {**stats.summary(ours), "errors": errors}, stats.summary(theirs)))


class Verdicts(unittest.TestCase):
    def test_a_limit_applies_to_the_ratio_of_the_medians(self) -> None:
        self.assertEqual(outcome("release-set", [1, 100, 101], [99, 100, 900]), "met")
        self.assertEqual(outcome("release-set", [99], [100]), "**missed**")
        self.assertEqual(outcome("idle", [100], [100]), "met")
        self.assertEqual(outcome("idle", [101], [100]), "**missed**")

    def test_a_miss_says_whether_the_rounds_overlap(self) -> None:
        self.assertEqual(outcome("failover-kill", [40, 55, 60], [45, 50, 52]), "**missed**, within the spread")
        self.assertEqual(outcome("failover-kill", [53, 55, 60], [45, 50, 52]), "**missed**")

    def test_a_fast_failover_with_an_error_is_a_miss(self) -> None:
        self.assertEqual(outcome("failover-kill", [10], [50], TRYAGAIN=1), "**missed**")

    def test_the_sides_alternate(self) -> None:
        order: list[str] = []
        turns.in_turns(3, {"a": lambda: order.append("a") or 1, "b": lambda: order.append("b") or 1})
        self.assertEqual("".join(order), "abbaab")


class Recording(unittest.TestCase):
    def record(self, run: dict[str, Any]) -> list[str]:
        """Returns the generated sections of copies of the README and the manual."""
        with tempfile.TemporaryDirectory() as folder:
            copies = [Path(folder, document) for document in (report.README, report.MANUAL)]
            for copy in copies:
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(Path(packages.REPOSITORY, copy.relative_to(folder)), copy)
            report.record(run, folder)
            return [copy.read_text().split(report.BEGIN)[1].split(report.END)[0] for copy in copies]

    def test_the_readme_quotes_the_manual_and_no_target(self) -> None:
        readme, manual = self.record(results())
        number = r"\d+(?:[,.]\d+)*"
        self.assertLessEqual(set(re.findall(number, readme)), set(re.findall(number, manual)))
        self.assertNotRegex(readme, r"target|missed|deep|user time")
        self.assertIn("They get no errors", readme)
        self.assertIn("A full run", manual)

    def test_only_the_report_judges_the_figures(self) -> None:
        self.assertNotRegex(self.record(results())[1], r"target|missed|\bmet\b")
        self.assertIn("**missed**", "".join(report.targets(results())))

    def test_pauses_are_whole_milliseconds(self) -> None:
        self.assertEqual(report.figure(stats.summary([8.6, 9.41, 36.23]), "ms"), "9 ms (9 to 36)")
        self.assertEqual(report.figure(stats.summary([0.25]), "ms"), "0.25 ms")

    def test_the_readme_admits_errors(self) -> None:
        run = results()
        run["figures"]["failover-stop"]["raftnode"]["errors"] = {"TRYAGAIN": 3}
        self.assertIn("They get some errors", self.record(run)[0])

    def test_a_run_without_a_row_is_not_full(self) -> None:
        run = results()
        del run["figures"]["idle"], run["figures"]["failover-kill"], run["figures"]["write-64"]
        manual = self.record(run)[1]
        self.assertIn("A partial run", manual)
        self.assertEqual(manual.count("not measured"), 3)
