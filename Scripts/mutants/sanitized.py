"""Plants an overrun and a data race in a copy of the package, and checks that each fails the run of its sanitizer.

Each run must first pass with its bug switched off. Arguments are the sanitizers to try. By default, it tries both."""

import importlib
import os
import pathlib
import subprocess
import sys
from typing import NamedTuple

sys.dont_write_bytecode = True
# They are found beside this file, where the type check doesn't look.
copying = importlib.import_module("copying")
planting = importlib.import_module("planting")

ROOT = pathlib.Path(__file__).resolve().parents[2]
COPY = ROOT / ".build" / "sanitized-mutants"
SWITCH = 'import Glibc\n\nlet plantedBug = getenv("PLANTED_BUG").flatMap { Int(String(cString: $0)) } ?? 0\n'


class Bug(NamedTuple):
    """A change to a file, and the words with which its sanitizer must report it."""

    number: int
    path: str
    old: str
    new: str
    report: str


BUGS = {
    # A copy takes a few bytes too many, which are overwritten next or never read.
    "address": Bug(
        1,
        "Sources/Support/RaftSystem/ByteFiller.swift",
        "byteCount: bytes.count)",
        "byteCount: bytes.count + 8)",
        "AddressSanitizer: heap-buffer-overflow",
    ),
    # Any thread reads a flag of the loop. That changes no reply, and it's a race only if the loop changes threads.
    "thread": Bug(
        2,
        "Sources/RaftTransport/Sockets/LoopThread.swift",
        "if mustWake, isForeign {",
        "if state == .standingIn || mustWake && isForeign {",
        "ThreadSanitizer: data race",
    ),
}


def planted_files() -> dict[str, str]:
    """Returns the files that differ from the package's by their paths, with all bugs behind the switch."""
    files: dict[str, str] = {}
    for bug in BUGS.values():
        files[bug.path] = planting.plant(files.get(bug.path) or (ROOT / bug.path).read_text(), [bug])
        files["/".join([*bug.path.split("/")[:-1], "PlantedBug.swift"])] = SWITCH
    return files


def is_caught(sanitizer: str) -> bool:
    bug, command = BUGS[sanitizer], ["Scripts/test-sanitized.sh", sanitizer]
    if subprocess.run(command, cwd=COPY, check=False).returncode:
        sys.exit(f"the run under the {sanitizer} sanitizer fails without any bug")
    environment = {**os.environ, "PLANTED_BUG": str(bug.number)}
    run = subprocess.run(command, cwd=COPY, env=environment, capture_output=True, text=True, check=False)
    caught = run.returncode != 0 and bug.report in run.stdout and pathlib.Path(bug.path).name in run.stdout
    print(f"{'caught' if caught else 'survived':8}  {bug.report} in {bug.path}", flush=True)
    return caught


if __name__ == "__main__":
    copying.update_copy(ROOT, COPY, planted_files())
    results = [is_caught(sanitizer) for sanitizer in sys.argv[1:] or BUGS]
    sys.exit(0 if all(results) else 1)
