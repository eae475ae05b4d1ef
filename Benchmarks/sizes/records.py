"""Writes results into the manual."""

import os
import shutil
from collections.abc import Sequence
from pathlib import Path

from .loads import Row, mebibytes

ROOT = Path(__file__).resolve().parents[2]
PAGE = "Docs/reference/large-data.md"
CHART = "large-data.svg"


def table(rows: Sequence[Row]) -> str:
    machine = f"{os.cpu_count()} cores and {mebibytes('meminfo', 'MemTotal') / 1024:.0f} GiB"
    return "\n".join([f"| on {machine} | measured | result |", "|---|---|---|", *(row.cells for row in rows)])


def replace_section(part: str, text: str) -> None:
    begin, end = f"<!-- {part}: written by make bench WHAT=sizes RECORD=1 -->", f"<!-- end of {part} -->"
    page = (ROOT / PAGE).read_text()
    (ROOT / PAGE).write_text(f"{page[: page.index(begin)]}{begin}\n\n{text}\n\n{page[page.index(end) :]}")


def record(part: str, output: Path) -> None:
    """Copies the results of one part from the folder of a run, and leaves those of the other parts."""
    text = (output / f"{part}.md").read_text()
    if part == "steady":
        shutil.copy(output / "steady.svg", (ROOT / PAGE).with_name(CHART))
        text += f"\n\n![The rate and the p99 of three nodes, through a backup and a verification]({CHART})"
    replace_section(part, text)
