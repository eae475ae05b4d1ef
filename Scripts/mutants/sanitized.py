"""Plants an overrun and a data race in a copy of the package, and checks that each fails the run of its sanitizer.

Each run must first pass with its bug switched off. Arguments are the sanitizers to try. By default, it tries both."""

import importlib
import os
import pathlib
import subprocess
import sys
from typing import NamedTuple

sys.dont_write_bytecode = True
# It has no type annotations, so a plain import would fail the type check.
planting = importlib.import_module("planting")

ROOT = pathlib.Path(__file__).resolve().parents[2]
COPY = ROOT / ".build" / "sanitized-mutants"
SWITCH = 'import RaftSystem\n\nlet plantedBug = getenv("PLANTED_BUG").flatMap { Int(String(cString: $0)) } ?? 0\n'


class Bug(NamedTuple):
    """A change to a file, and the words with which its sanitizer must report it."""

    number: int
    path: str
    old: str
    new: str
    report: str


BUGS = {
    # The buffer grows a few bytes too late.
    "address": Bug(
        1,
        "Sources/RaftKV/Redis/Shared/FlatBytes.swift",
        "bytes.count > memory.count - count {",
        "bytes.count > memory.count - count + 8 || memory.isEmpty {",
        "AddressSanitizer: heap-buffer-overflow",
    ),
    # Any thread reads a flag of the loop. That changes no reply, and it's a race only if the loop changes threads.
    "thread": Bug(
        2,
        "Sources/RaftTransport/Sockets/LoopThread.swift",
        "if mustWake, !isCurrent {",
        "if isStandingIn || mustWake && !isCurrent {",
        "ThreadSanitizer: data race",
    ),
}


def copy_with_bugs() -> None:
    """Updates the copy. Unchanged files keep their times, so that they aren't compiled again."""
    listed = subprocess.check_output(["git", "ls-files", "-z", "-co", "--exclude-standard"], cwd=ROOT, text=True)
    files = {name: (ROOT / name).read_bytes() for name in listed.split("\0") if (ROOT / name).is_file()}
    for bug in BUGS.values():
        files[bug.path] = planting.plant(files[bug.path].decode(), [bug]).encode()
        files["/".join([*bug.path.split("/")[:2], "PlantedBug.swift"])] = SWITCH.encode()
    for path in COPY.glob("[!.]*/**/*.swift"):
        if str(path.relative_to(COPY)) not in files:
            path.unlink()
    for name, content in files.items():
        path = COPY / name
        if not path.exists() or path.read_bytes() != content:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
            if name.startswith("Scripts/"):
                path.chmod((ROOT / name).stat().st_mode)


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
    copy_with_bugs()
    results = [is_caught(sanitizer) for sanitizer in sys.argv[1:] or BUGS]
    sys.exit(0 if all(results) else 1)
