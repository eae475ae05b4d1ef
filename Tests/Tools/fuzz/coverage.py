#!/usr/bin/env python3
"""Measures which lines generated commands and scripts reach. instrument.sh builds the program for it."""

import argparse
import os
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
WORK = ROOT / ".build/instrumented"
PROGRAM = WORK / "debug/raftfuzz"
FOLDERS = ["RaftKVMachine/Commands", "RaftKVMachine/Types", "RaftScript/Library"]
PERCENT_MIN = 95

# Whether each line with code was reached, by its file and number.
Lines = dict[Path, dict[int, bool]]


def tool(name: str) -> Path | str:
    """Prefers the tool beside the compiler, because the format of profiles differs between versions of LLVM."""
    own = Path(shutil.which("swiftc") or "swiftc").resolve().with_name(name)
    return own if own.exists() else name


def generate(count: int, seed: int) -> Path:
    """Runs the generators, and returns the profile. The instruments are slow, so the time limit only ends a hang."""
    profile = WORK / "generated.profraw"
    command = [str(PROGRAM), *f"commands --alone --count {count} --seed {seed} --milliseconds 120000".split()]
    if subprocess.run(command, env={**os.environ, "LLVM_PROFILE_FILE": str(profile)}, check=False).returncode:
        sys.exit("A generated input has failed. To repeat it, run: raftfuzz commands --alone --count 100 --seed SEED")
    return profile


def read_lines(profile: Path, program: Path = PROGRAM) -> Lines:
    merged = profile.with_suffix(".profdata")
    subprocess.run([tool("llvm-profdata"), "merge", profile, "-o", merged], check=True)
    report = subprocess.check_output(
        [tool("llvm-cov"), "export", "--format=lcov", f"--instr-profile={merged}", program], text=True
    )
    lines: Lines = {}
    for record in report.splitlines():
        if record.startswith("SF:"):
            current = lines.setdefault(Path(record[3:]), {})
        elif record.startswith("DA:"):
            number, count = record[3:].split(",")
            current[int(number)] = count != "0"
    return lines


def list_unreached(lines: Lines, path: Path) -> None:
    with path.open("w") as listing:
        for file, reached in sorted(lines.items()):
            for number, text in enumerate(file.read_text().split("\n"), start=1):
                if not reached.get(number, True):
                    print(f"{file.relative_to(ROOT)}:{number}: {text.strip()}", file=listing)
    print(f"The lines that were never reached are in {path.relative_to(ROOT)}")


def report(lines: Lines, folder: str) -> float:
    """Prints and returns the percentage of a folder's lines that were reached."""
    reached = [is_reached for file in lines if f"/{folder}/" in str(file) for is_reached in lines[file].values()]
    if not reached:
        sys.exit(f"No line of {folder} is instrumented. If the folder has moved, update Tests/Tools/fuzz/coverage.py.")
    percent = 100 * sum(reached) / len(reached)
    print(f"{folder:24} {percent:5.1f} %  {sum(reached):5} of {len(reached):5} lines")
    return percent


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--count", type=int, default=30_000, help="the number of entries")
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    lines = read_lines(generate(options.count, options.seed))
    for module in ["RaftKVMachine", "RaftScript"]:
        report(lines, module)
    lacking = [folder for folder in FOLDERS if report(lines, folder) < PERCENT_MIN]
    list_unreached(lines, WORK / "unreached.txt")
    if lacking:
        sys.exit(f"Below {PERCENT_MIN} %: {', '.join(lacking)}. Extend the generators in Testing/RaftTwin.")


if __name__ == "__main__":
    main()
