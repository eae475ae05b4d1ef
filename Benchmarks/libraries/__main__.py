"""Measures the library beside the two Raft libraries that Debian packages. Docs/reference/benchmarks.md has the method.

Each library has a program with the arguments MODE BYTES CALLERS DIRECTORY PORT. It runs three durable replicas of a
counter, and callers at their leader. For each empty line of its input, it prints the number of acknowledged requests.
When the input ends, it stops the callers, and succeeds only if each counter equals the number of acknowledged commands.
With the further argument `stepped`, ours instead makes as many calls for each caller as a line says, and then prints.
"""

import argparse
import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
TIMEOUT_SECONDS = 60
BEGIN, END = "<!-- libraries: written by make bench WHAT=libraries RECORD=1 -->", "<!-- end of libraries -->"
CAPTION = "Thousands of requests per second, and in parentheses the microseconds of CPU time for each:"


class Row(NamedTuple):
    title: str
    mode: str
    size: int
    callers: int


class Library(NamedTuple):
    title: str
    program: Path
    #: The program's mode for each kind of row that it runs.
    modes: dict[str, str]


class Sample(NamedTuple):
    per_second: float
    cpu_microseconds: float


ROWS = {
    "1": Row("16 bytes, 1 caller", "write", 16, 1),
    "64": Row("16 bytes, 64 callers", "write", 16, 64),
    "1024": Row("16 bytes, 1,024 callers", "write", 16, 1024),
    "long": Row("1 KiB, 1,024 callers", "write", 1024, 1024),
    "bulk": Row("16 bytes, 1,024 in one call", "bulk", 16, 1024),
    "codable": Row("16 bytes, 1,024 callers, without `hasPlainFields`", "codable", 16, 1024),
    "transfer": Row("a transfer among 100,000 rows, 1,024 callers", "transfer", 16, 1024),
    "keyed": Row("the same with idempotency keys", "keyed", 16, 1024),
    "read-1": Row("reads, 1 caller", "read", 16, 1),
    "read-64": Row("reads, 64 callers", "read", 16, 64),
}
LIBRARIES = ["typed", "bytes", "canonical", "hashicorp"]


def version_of(package: str) -> str:
    return subprocess.check_output(["dpkg-query", "-W", "-f", "${source:Upstream-Version}", package], text=True)


def prepare(name: str, ours: Path) -> Library:
    """Returns a library, after building its program if that is out of date."""
    if name == "typed":
        return Library("typed commands", ours, {row.mode: row.mode for row in ROWS.values()})
    if name == "bytes":
        return Library("bytes", ours, {"write": "bytes"})
    program = ROOT / ".build/libraries" / name
    program.parent.mkdir(parents=True, exist_ok=True)
    if name == "canonical":
        title, source = f"Canonical's raft {version_of('libraft-dev')}", HERE / "canonical.c"
        command = ["cc", "-O2", "-Wall", "-D_GNU_SOURCE", "-pthread", "-o", str(program), str(source), "-lraft", "-luv"]
    else:
        title, source = f"hashicorp/raft {version_of('golang-github-hashicorp-raft-dev')}", HERE / "hashicorp.go"
        command = ["go", "build", "-o", str(program), str(source)]
    if not program.exists() or program.stat().st_mtime < source.stat().st_mtime:
        go = {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode", "CGO_ENABLED": "0"}
        subprocess.run(command, env=os.environ | go, check=True)
    # Canonical's callers always share one call, and hashicorp/raft has no call for several commands.
    bulk = {"bulk": "write"} if name == "canonical" else {}
    return Library(title, program, {"write": "write", "read": "read"} | bulk)


def count_of(process: subprocess.Popen[bytes]) -> int:
    assert process.stdin and process.stdout
    process.stdin.write(b"\n")
    line = process.stdout.readline()
    if not line:
        sys.exit(f"{process.args!r} has ended early")
    return int(line)


def cpu_seconds_of(process: subprocess.Popen[bytes]) -> float:
    fields = Path(f"/proc/{process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def measure(library: Library, row: Row, options: argparse.Namespace) -> Sample:
    with tempfile.TemporaryDirectory(dir=options.directory) as directory:
        words = [library.program, library.modes[row.mode], row.size, row.callers, directory, options.port]
        command = [str(word) for word in words]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as process:
            try:
                deadline = time.monotonic() + TIMEOUT_SECONDS
                while count_of(process) == 0:
                    if time.monotonic() > deadline:
                        sys.exit(f"{library.title} has acknowledged nothing in the row '{row.title}'")
                    time.sleep(0.01)
                time.sleep(1)
                first, cpu, start = count_of(process), cpu_seconds_of(process), time.monotonic()
                time.sleep(options.seconds)
                count, cpu, seconds = count_of(process) - first, cpu_seconds_of(process) - cpu, time.monotonic() - start
                process.communicate(timeout=TIMEOUT_SECONDS)
            finally:
                process.kill()
    if process.returncode != 0 or count == 0:
        sys.exit(f"{library.title} has failed in the row '{row.title}'")
    return Sample(count / seconds, cpu * 1e6 / count)


def figure(number: float) -> str:
    return f"{number:,.0f}" if number >= 20 else f"{number:.1f}"


def cell(samples: list[Sample]) -> str:
    if not samples:
        return ""
    rate, cpu = (statistics.median(column) for column in zip(*samples, strict=True))
    return f"{figure(rate / 1000)} ({figure(cpu)})"


def markdown(table: list[list[str]]) -> str:
    lines = ["| " + " | ".join(cells) + " |" for cells in table]
    return "\n".join([CAPTION, "", lines[0], "|---" * len(table[0]) + "|", *lines[1:]])


def replace_section(path: Path, text: str) -> None:
    before, _, rest = path.read_text().partition(BEGIN)
    path.write_text(f"{before}{BEGIN}\n\n{text}\n\n{END}{rest.split(END)[1]}")


def record(table: list[list[str]], options: argparse.Namespace) -> None:
    """Writes the table into the manual, and the writes of typed commands into the README."""
    names = [line for line in Path("/proc/cpuinfo").read_text().splitlines() if line.startswith("model name")]
    processor = names[0].partition(": ")[2] if names else os.uname().machine
    method = (
        f"Medians of {options.rounds} rounds of {options.seconds:g} s, in turns, each with a new cluster and a "
        f"second of warm-up, on {os.cpu_count()} cores ({processor}) on {time.strftime('%Y-%m-%d')}."
    )
    replace_section(ROOT / "Docs/reference/benchmarks.md", f"{markdown(table)}\n\n{method}")
    writes = [cells for cells in table if not cells[0].startswith("reads")]
    skipped = 1 + LIBRARIES.index("bytes")
    replace_section(ROOT / "README.md", markdown([cells[:skipped] + cells[skipped + 1 :] for cells in writes]))


def main() -> None:
    parser = argparse.ArgumentParser(prog="make bench WHAT=libraries ARGUMENTS=...", description=__doc__)
    parser.add_argument("--program", type=Path, default=ROOT / "Benchmarks/.build/release/bench-library")
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=list(ROWS))
    parser.add_argument("--libraries", nargs="+", choices=LIBRARIES, default=LIBRARIES)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--quick", dest="rounds", action="store_const", const=1, help="run one round")
    parser.add_argument("--seconds", type=float, default=3, help="the time to measure, after a second of warm-up")
    parser.add_argument("--directory", type=Path, default=ROOT / ".build", help="for the logs, on a real disk")
    parser.add_argument("--port", type=int, default=28000, help="the first of three ports")
    parser.add_argument("--record", action="store_true", help="write the figures into the README and the manual")
    options = parser.parse_args()
    if options.record and (options.rows != list(ROWS) or options.libraries != LIBRARIES):
        parser.error("--record needs all rows and all libraries")
    if options.rounds < 1 or options.seconds <= 0:
        parser.error("--rounds and --seconds must be positive")
    options.directory.mkdir(parents=True, exist_ok=True)
    libraries = [prepare(name, options.program) for name in options.libraries]
    table = [["requests", *(library.title for library in libraries)]]
    print(markdown(table), flush=True)
    for row in (ROWS[name] for name in options.rows):
        samples: list[list[Sample]] = [[] for _ in libraries]
        for _ in range(options.rounds):
            for library, own in zip(libraries, samples, strict=True):
                if row.mode in library.modes:
                    own.append(measure(library, row, options))
        table.append([row.title, *map(cell, samples)])
        print(markdown(table).splitlines()[-1], flush=True)
    if options.record:
        record(table, options)


if __name__ == "__main__":
    main()
