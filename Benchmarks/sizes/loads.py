"""Loads on a server, and what they cost it. This needs Linux."""

import base64
import ctypes
import itertools
import json
import random
import subprocess
import tempfile
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from harness.clients import JSON
from harness.cluster import Node, eventually
from harness.redis_server import RedisServer

VALUE_BYTES = 300
Server = Node | RedisServer


@dataclass
class Row:
    """A result and its target. Only the output of a run shows the target and the note; the manual doesn't."""

    name: str
    value: float
    target: float
    figures: str = ""
    is_minimum: bool = False
    note: str = ""

    @property
    def is_met(self) -> bool:
        return self.value >= self.target if self.is_minimum else self.value <= self.target

    @property
    def cells(self) -> str:
        return f"| {self.name} | {self.figures} | {round(self.value, 2):g} |"

    def __str__(self) -> str:
        target = f"at {'least' if self.is_minimum else 'most'} {self.target:g}"
        verdict = "met" if self.is_met else "missed"
        return f"{self.cells} {target}: {verdict} | {self.note}".rstrip()


@dataclass
class Cost:
    """The processor time of a request, and the bytes that it writes to the disk."""

    seconds: float = 0
    written: float = 0

    def compared(self, other: "Cost", name: str, target: float) -> Row:
        figures = f"{self.seconds * 1e6:.1f} and {other.seconds * 1e6:.1f} µs"
        return Row(name, self.seconds / other.seconds, target, figures)


@dataclass
class Plan:
    raftnode: Path
    keys: int
    seconds: float
    output: Path

    def command(self, servers: Sequence[Server], *words: object) -> str:
        addresses = ",".join(f"127.0.0.1:{server.port}" for server in servers)
        line = [str(self.raftnode), *map(str, words), "--ip", addresses]
        ended = subprocess.run(line, capture_output=True, text=True, check=False)
        if ended.returncode:
            raise RuntimeError(f"{words[0]} ended with status {ended.returncode}: {ended.stdout}{ended.stderr}")
        return ended.stdout

    def bench(self, servers: Sequence[Server], **options: object) -> JSON:
        """Runs `raftnode bench`, and raises an error if a request fails."""
        # With the same seed, a run would find the keys of the last one in the cache.
        defaults = {"keys": self.keys, "value_bytes": VALUE_BYTES, "clients": 50, "seed": random.getrandbits(31)}
        words = [f"--{name.replace('_', '-')}={value}" for name, value in {**defaults, **options}.items()]
        report: JSON = json.loads(self.command(servers, "bench", "--json", "--warmup=0", *words))
        if report["failed"] or report["reconnections"]:
            raise RuntimeError(f"requests have failed: {report}")
        return report


def usage(server: Server) -> Cost:
    """Returns the totals of a process, including its threads that have ended."""
    assert server.process
    clock = ctypes.c_int()
    if ctypes.CDLL(None).clock_getcpuclockid(server.process.pid, ctypes.byref(clock)):
        raise RuntimeError("the server has ended")
    counts = dict(line.split(": ") for line in Path(f"/proc/{server.process.pid}/io").read_text().splitlines())
    return Cost(time.clock_gettime(clock.value), int(counts["write_bytes"]))


def mebibytes(file: str, field: str) -> int:
    """Returns a size from a file below /proc."""
    return int(Path("/proc", file).read_text().split(f"{field}:")[1].split()[0]) >> 10


def await_idle(server: Server) -> None:
    def is_idle() -> bool:
        before = usage(server).seconds
        time.sleep(0.5)
        return usage(server).seconds - before < 0.025

    eventually("the compactions end", is_idle, 600)


@contextmanager
def measured(server: Server, requests: int) -> Iterator[Cost]:
    """Fills in the cost at the end of the block. It includes the compactions that follow."""
    cost, before = Cost(), usage(server)
    yield cost
    await_idle(server)
    after = usage(server)
    cost.seconds = (after.seconds - before.seconds) / requests
    cost.written = (after.written - before.written) / requests


def shuffled(keys: int) -> list[int]:
    return random.sample(range(keys), keys)


def pairs(numbers: Iterable[int]) -> Iterator[bytes]:
    """Unlike the values of `raftnode bench`, these compress only to about half. They repeat too rarely to matter."""
    values = [base64.b64encode(random.randbytes(VALUE_BYTES * 3 // 8)).ljust(VALUE_BYTES) for _ in range(10_007)]
    form = b"$16\r\nkey:%%012d\r\n$%d\r\n%%b\r\n" % VALUE_BYTES
    return map(form.__mod__, zip(numbers, itertools.cycle(values)))


@contextmanager
def sending(server: Server, requests: Iterable[bytes]) -> Iterator[subprocess.Popen[bytes]]:
    """Sends one pipeline during the block. It comes from a file, so that Python doesn't set the pace."""
    with tempfile.TemporaryFile(buffering=1 << 20) as file:
        file.writelines(requests)
        file.seek(0)
        line = ["redis-cli", "-h", "127.0.0.1", "-p", str(server.port), "--pipe"]
        with subprocess.Popen(line, stdin=file, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as client:
            try:
                yield client
            finally:
                client.kill()


def send(server: Server, requests: Iterable[bytes]) -> None:
    with sending(server, requests) as client:
        errors = client.communicate()[1]
        if client.returncode:
            raise RuntimeError(f"requests have failed: {errors[:500].decode(errors='replace')}")


def sets(numbers: Iterable[int]) -> Iterator[bytes]:
    return (b"*3\r\n$3\r\nSET\r\n" + pair for pair in pairs(numbers))


def write(server: Server, numbers: Sequence[int]) -> None:
    """Sets keys. In ascending order, they need the fewest compactions."""
    for start in range(0, len(numbers), 500_000):
        send(server, sets(numbers[start : start + 500_000]))
