#!/usr/bin/env python3
"""Samples running processes with perf, and prints which share of their processor time each kind of work takes.

Put a load on the node first. The kernel's share needs root, and the allocator's needs the symbols of libc6-dbg.
"""

import argparse
import re
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from pathlib import Path

CATEGORIES = ["kernel", "our code", "reference counts", "type look-ups", "allocation", "RocksDB", "other"]

ALLOCATION = re.compile(
    r"malloc|calloc|realloc|memalign|^(__libc_|_int_|c)?free\b|unlink_chunk|tcache|alloc_perturb|^operator (new|delete)"
    r"|swift_(slowAlloc|slowDealloc|alloc|dealloc|task_alloc|task_dealloc)|^_swift_allocObject"
)
REFERENCE_COUNTS = re.compile(
    r"swift_\w*([rR]etain|[rR]elease|isUniquelyReferenced|weak|unowned)|RefCounts<|HeapObjectSideTableEntry"
)
TYPE_LOOK_UPS = re.compile(
    r"Metadata|GenericCache|TupleCache|^getCache|ConcurrentReadable|Demangl|[cC]onformance|tryCast|WitnessTable"
    r"|swift_(getAssociated|getTypeBy|conformsTo|dynamicCast|instantiate)"
)
# A line of `perf script`: the address, the symbol, and the file in parentheses.
SAMPLE = re.compile(r"\s*[0-9a-f]+ (.*) \(([^()]*(?: \(deleted\))?)\)$")


def category(symbol: str, file: str) -> str:
    if file.startswith("[kernel") or file.endswith(".ko"):
        return "kernel"
    if "librocksdb" in file:
        return "RocksDB"
    is_library = ".so" in Path(file).name or file.startswith("[")
    if symbol.startswith("$s"):
        # A mangled name can contain any of the words below. Those that end in "Ma" return the metadata of a type.
        return "type look-ups" if symbol.endswith("Ma") else "other" if is_library else "our code"
    if TYPE_LOOK_UPS.search(symbol):
        return "type look-ups"
    if REFERENCE_COUNTS.search(symbol):
        return "reference counts"
    if ALLOCATION.search(symbol):
        return "allocation"
    return "other" if is_library else "our code"


def samples(recording: Path) -> Counter[tuple[str, str]]:
    """Returns the number of samples for each category and symbol."""
    script = ["perf", "script", "--input", str(recording), "--fields", "ip,sym,dso", "--hide-call-graph"]
    lines = subprocess.run(script, stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()
    found = (match for line in lines if (match := SAMPLE.match(line)))
    return Counter((category(match[1], match[2]), match[1]) for match in found)


def demangled(symbols: list[str]) -> list[str]:
    if not shutil.which("swift"):
        return symbols
    command = ["swift", "demangle", "--simplified"]
    return subprocess.run(command, input="\n".join(symbols), capture_output=True, text=True).stdout.splitlines()


def show(counts: Counter[tuple[str, str]], top: int) -> None:
    total = sum(counts.values())
    for name in CATEGORIES:
        own = Counter({symbol: count for (kind, symbol), count in counts.items() if kind == name})
        print(f"{100 * sum(own.values()) / total:5.1f} %  {name}")
        hottest = own.most_common(top)
        if hottest:
            for (_, count), symbol in zip(hottest, demangled([symbol for symbol, _ in hottest]), strict=True):
                print(f"       {100 * count / total:5.1f} %  {symbol[:140]}")
    print(f"of {total:,} samples")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    source = parser.add_mutually_exclusive_group(required=True)
    source.add_argument("pids", nargs="?", help="the IDs of the processes, separated by commas")
    source.add_argument("--input", type=Path, help="an existing recording of perf, instead")
    parser.add_argument("--seconds", type=float, default=3, help="how long to sample (3)")
    parser.add_argument("--top", type=int, default=0, help="how many functions to list for each category (0)")
    options = parser.parse_args()
    if not shutil.which("perf"):
        sys.exit("perf is missing: apt install linux-perf libc6-dbg")
    with tempfile.TemporaryDirectory() as folder:
        recording = options.input or Path(folder, "perf.data")
        # The timer works in virtual machines too, which often have no hardware counters.
        record = ["perf", "record", "--quiet", "--no-buildid-cache", "--event", "cpu-clock", "--freq", "3999"]
        try:
            if not options.input:
                target = ["--output", str(recording), "--pid", options.pids, "--", "sleep", str(options.seconds)]
                subprocess.run(record + target, check=True)
            counts = samples(recording)
        except subprocess.CalledProcessError as error:
            sys.exit(f"perf {error.cmd[1]} ended with status {error.returncode}")
    if not counts:
        sys.exit("there are no samples: were the processes idle?")
    show(counts, options.top)


if __name__ == "__main__":
    main()
