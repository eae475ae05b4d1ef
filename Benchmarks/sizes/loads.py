"""Loads on a server, and what they cost it. This needs Linux."""

import base64
import ctypes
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
    """A result and its target."""

    name: str
    value: float
    target: float
    is_minimum: bool = False

    @property
    def is_met(self) -> bool:
        return self.value >= self.target if self.is_minimum else self.value <= self.target

    def __str__(self) -> str:
        target = f"at {'least' if self.is_minimum else 'most'} {self.target:g}"
        return f"| {self.name} | {self.value:.2f} | {target} | {'met' if self.is_met else 'missed'} |"


@dataclass
class Cost:
    """The processor time of a request, and the bytes that it writes to the disk."""

    seconds: float = 0
    written: float = 0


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


def write(server: Server, numbers: Iterable[int]) -> None:
    """Sets keys in one pipeline. Unlike those of `raftnode bench`, the values differ, and compress to about half."""
    with tempfile.TemporaryFile() as requests:
        for number in numbers:
            value = base64.b64encode(random.randbytes(VALUE_BYTES * 3 // 8)).ljust(VALUE_BYTES)
            requests.write(b"*3\r\n$3\r\nSET\r\n$16\r\nkey:%012d\r\n$%d\r\n%b\r\n" % (number, VALUE_BYTES, value))
        requests.seek(0)
        line = ["redis-cli", "-h", "127.0.0.1", "-p", str(server.port), "--pipe"]
        subprocess.run(line, stdin=requests, stdout=subprocess.DEVNULL, check=True)
