"""The recorded counts, and the comparison with them."""

import json
import platform
import re
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
RECORD = ROOT / "Benchmarks/results/costs.json"
PAGE = ROOT / "Docs/reference/benchmarks.md"
BEGIN, END = "<!-- costs: written by make bench WHAT=costs RECORD=1 -->", "<!-- end of costs -->"
RISE_MAX = 0.03

Counts = dict[str, dict[str, float]]


def system() -> str:
    """Names what the counts depend on besides the sources. Valgrind shows the same processor on all that have AVX2."""

    def version(command: str) -> str:
        output = subprocess.run(command.split(), capture_output=True, text=True, check=True).stdout
        return str(re.findall(r"\d+(?:\.\d+)+", output)[0])

    processor = platform.machine() + " with AVX2" * ("avx2" in Path("/proc/cpuinfo").read_text().split())
    return (
        f"{processor}, Swift {version('swift --version')}, {' '.join(platform.libc_ver())}, "
        f"RocksDB {version('pkg-config --modversion rocksdb')} and Valgrind {version('valgrind --version')}"
    )


def read() -> tuple[str, Counts]:
    record = json.loads(RECORD.read_text())
    return record["system"], record["rows"]


def build_recorded(product: str) -> Path:
    """Returns an executable of the commit that has last changed the record."""
    commit = subprocess.check_output(["git", "log", "-1", "--format=%h", "--", RECORD], cwd=ROOT, text=True).strip()
    folder = subprocess.check_output([ROOT / "Benchmarks/build-commit.sh", commit, product], text=True).strip()
    return ROOT / folder / product


def cells(counts: dict[str, float]) -> list[str]:
    return [f"{counts['instructions']:,}", f"{counts['allocations']:.2f}", f"{counts['system calls']:.2f}"]


def write(rows: Counts) -> None:
    RECORD.write_text(json.dumps({"system": system(), "rows": rows}, indent=1) + "\n")
    lines = [BEGIN, "", f"Counted on {system()}.", ""]
    lines += ["| row | instructions | allocations | system calls |", "|---|---|---|---|"]
    lines += [f"| `{name}` | {' | '.join(cells(counts))} |" for name, counts in rows.items()]
    page = PAGE.read_text()
    PAGE.write_text(page[: page.index(BEGIN)] + "\n".join(lines) + "\n\n" + page[page.index(END) :])


def objections(rows: Counts, former: Counts) -> list[str]:
    """Returns a line for each count that has risen too far, and for each row that only one side has."""
    lines = [f"{name} is counted on one side only" for name in sorted(rows.keys() ^ former.keys())]
    for name, counts in rows.items():
        for kind, before in former.get(name, {}).items():
            if counts[kind] > before * (1 + RISE_MAX):
                lines.append(f"{name} takes {counts[kind]:,} {kind} instead of {before:,}")
    return lines


def spreads(runs: list[Counts]) -> list[str]:
    """Returns a line for each row, with the range of each count relative to its highest value."""
    lines = []
    for name, kinds in runs[0].items():
        columns = [[run[name][kind] for run in runs] for kind in kinds]
        lines.append(f"{name:24}" + "".join(f"{(max(each) - min(each)) / (max(each) or 1):14.2%}" for each in columns))
    return lines
