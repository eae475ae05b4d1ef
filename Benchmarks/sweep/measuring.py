"""Measures the CPU time of cases on one server."""

import itertools
import random
import re
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from harness.clients import Command, RedisClient, Refused, Word
from harness.cluster import Cluster
from harness.redis_server import RedisServer

from .cases import Case, filled
from .data import DataSet

# A pipeline shares a sync, which would otherwise hide the cost of a short command.
DEPTH = 50
PAUSE_SECONDS = 0.02


class UnknownCommand(Exception):
    """This version of Redis doesn't have a command."""


class Server:
    """A running server with one data set."""

    def __init__(self, client: RedisClient, pid: int, seconds: float) -> None:
        """A case is repeated until it has taken `seconds`, including its preparation, and some CPU time."""
        self.client = client
        self.pid = pid
        self.seconds = seconds
        self.size = 0
        self.is_text = False
        self.values: dict[str, Word] = {}
        self.numbers = itertools.count(100)
        self.random = random.Random(1)

    def run(self, commands: Iterable[Command]) -> None:
        for reply in self.client.pipeline(commands):
            if reply.is_error:
                kind = UnknownCommand if re.search(rb"(?i)unknown (redis )?command", reply.text) else Refused
                raise kind(reply.text.decode(errors="replace"))

    def load(self, data_set: DataSet, size: int) -> None:
        commands = data_set.commands(size)
        while part := list(itertools.islice(commands, 100)):
            try:
                self.run(part)
            except UnknownCommand:
                continue
        self.size, self.is_text = size, data_set.is_text
        dump = self.client.insist("DUMP", data_set.first_key).text
        self.values = {"n": size, "most": size * 2 // 3, "value": b"v" * size, "dump": dump}

    def cpu_seconds(self, awaits_rest: bool = True) -> float:
        """The time of all threads. Waiting for background work lets a command pay for the garbage that it leaves."""
        clock = ~self.pid << 3 | 2
        total = time.clock_gettime(clock)
        while awaits_rest and self.seconds > 0:
            time.sleep(PAUSE_SECONDS)
            earlier, total = total, time.clock_gettime(clock)
            awaits_rest = total - earlier > PAUSE_SECONDS / 20
        return total

    def draw(self) -> dict[str, Word]:
        position = self.random.randrange(self.size - 10)
        return {**self.values, "i": position, "j": position + 10, "u": next(self.numbers)}

    def measure(self, case: Case) -> float:
        """Returns the CPU time of one run, in seconds."""
        depth = 1 if case.is_bulk else 4 if self.is_text and self.size > 100_000 else DEPTH
        start, runs, deadline = self.cpu_seconds(), 0, time.monotonic() + self.seconds
        # The kernel charges a running thread only at its next tick, so a short run can seem to take no time at all.
        while not runs or time.monotonic() < deadline or self.cpu_seconds(False) <= start:
            draws = [self.draw() for _ in range(depth)]
            if case.preparation:
                before = self.cpu_seconds(case.is_bulk)
                self.run(filled(template, values) for values in draws for template in case.preparation)
                start += self.cpu_seconds(case.is_bulk) - before
            self.run(filled(case.command, values) for values in draws)
            runs += depth
        return (self.cpu_seconds() - start) / runs


@contextmanager
def started(store: str, executable: str, seconds: float) -> Iterator[Server]:
    """Starts a node with a store, or for `redis`, a Redis that syncs every write."""
    if store == "redis":
        options = ["--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0"]
        with RedisServer(executable, *options) as redis, redis.client() as client:
            yield Server(client, redis.process.pid, seconds)
        return
    with Cluster(executable, 1, store=store, arguments=["--verify", "off"]) as cluster:
        node = cluster.nodes[0]
        assert node.process
        with node.redis() as client:
            yield Server(client, node.process.pid, seconds)
