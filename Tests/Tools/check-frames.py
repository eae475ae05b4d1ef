#!/usr/bin/env python3
"""Checks that no `async` function of an optimized program uses more memory for its variables than its callers allocate.

The compiler can get that size wrong; see `InlineArrayOfFour`. The sanitizers' builds aren't optimized, so they don't
show it.
"""

import re
import struct
import subprocess
import sys
import tempfile
from pathlib import Path

# An access relative to the register that holds a function's variables, on x86-64 and on Arm.
ACCESS = re.compile(r"[ ,]0x([0-9a-f]+)\(%r14\)|\[x22, #(\d+)\]")
# Smaller functions can't hold a wide vector, and some of them only forward to another one.
BYTES_MIN = 300


def output(*command: str) -> str:
    return subprocess.check_output(command, text=True)


def allocated_sizes(program: str, symbols: dict[str, range]) -> dict[str, int]:
    """Returns the size in each function's record, whose name ends in `Tu`."""
    contents = Path(program).read_bytes()
    segments = re.findall(r"LOAD\s+(\S+) (\S+) \S+ (\S+)", output("readelf", "--segments", "--wide", program))
    return {
        name[:-2]: struct.unpack_from("<I", contents, int(offset, 16) + place.start - int(start, 16) + 4)[0]
        for name, place in symbols.items()
        for offset, start, length in segments
        if name.endswith("Tu") and name[:-2] in symbols and 0 <= place.start - int(start, 16) < int(length, 16)
    }


def highest_offset(program: str, code: range) -> int:
    text = output("objdump", "-d", f"--start-address={code.start}", f"--stop-address={code.stop}", program)
    return max((int(first, 16) if first else int(second) for first, second in ACCESS.findall(text)), default=0)


def main(program: str, stripped: str) -> None:
    # With the symbols, each call of objdump would first sort all of them.
    output("strip", "-o", stripped, program)
    rows = (line.split() for line in output("nm", "--print-size", "--defined-only", program).splitlines())
    symbols = {row[3]: range(int(row[0], 16), int(row[0], 16) + int(row[1], 16)) for row in rows if len(row) == 4}
    sizes = {name: size for name, size in allocated_sizes(program, symbols).items() if size >= BYTES_MIN}
    if not sizes:
        sys.exit(f"{program} has no symbols of async functions")
    for name, size in sizes.items():
        # The parts after a change of executor end in `TY` and a number.
        parts = [code for other, code in symbols.items() if other == name or other.startswith(name + "TY")]
        if (offset := max(highest_offset(stripped, code) for code in parts)) >= size:
            sys.exit(f"{output('swift', 'demangle', '--compact', name).strip()} uses byte {offset} of {size}")
    print(f"the variables of {len(sizes)} async functions fit")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        main(sys.argv[1], f"{folder}/program")
