"""Counts a request to the library: in three durable replicas, and in its caller. They share one process."""

import io
import socket
from pathlib import Path
from typing import NamedTuple

from harness.cluster import NeverHappened

from .lockstep import ConductedInput, Conductor, Node, workplace
from .profiles import Profile

FIRST_PORT = 28100
#: A replica records the outcomes of its first 10,000 commands, and later those of 1,000 in each second.
RECORDED_COMMANDS = 10_000


class Row(NamedTuple):
    name: str
    #: The arguments of bench-library.
    mode: str
    size: int
    callers: int
    #: The number of calls that each caller makes while the count runs.
    calls: int


ROWS = [
    Row("library-lone", "write", 16, 1, 50),
    Row("library-callers", "write", 16, 1024, 20),
    Row("library-codable", "codable", 16, 1024, 20),
    Row("library-bulk", "bulk", 16, 1024, 20),
    Row("library-long", "write", 1024, 1024, 10),
    Row("library-readme", "deposit", 16, 1024, 20),
    Row("library-transfer", "transfer", 16, 1024, 20),
    Row("library-keyed", "keyed", 16, 1024, 10),
    Row("library-read", "read", 16, 64, 20),
    Row("library-remote", "remote", 16, 1024, 10),
]


def count(executable: Path, row: Row) -> Profile:
    own, other = socket.socketpair()
    words = [executable.resolve(), row.mode, row.size, row.callers, ".", FIRST_PORT, "stepped"]
    with workplace() as folder, own, other:
        node = Node([str(word) for word in words], FIRST_PORT, folder / "1", 1, other)
        try:
            conductor = Conductor([node])
            replies = io.BufferedReader(ConductedInput(conductor, own))

            def call(times: int) -> int:
                own.sendall(f"{times}\n".encode())
                if not (line := replies.readline()):
                    raise NeverHappened(f"the program of the row {row.name} has ended")
                return int(line)

            # A lone caller is slow enough to have most of its outcomes recorded.
            call(RECORDED_COMMANDS // row.callers + 2 if row.callers >= 1024 else 2)
            conductor.run()
            # Callgrind learns the callers of waiting threads only as these return.
            conductor.begin_count()
            before = call(1)
            conductor.run()
            conductor.begin_count()
            requests = call(row.calls) - before
            conductor.run()
            path, trace = next(conductor.end_count())
            return Profile(path, trace, requests)
        finally:
            node.end()
