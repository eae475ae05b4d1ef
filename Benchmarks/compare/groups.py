"""The groups of rows whose sides take turns. Each yields its rows' IDs with their figures."""

import math
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import packages
import rows
import servers
import turns
from turns import Client, Figures, Workload, in_turns

Rows = Iterator[tuple[str, Figures]]

FIELDS = " ".join(f"field{number} value{number}" for number in range(8))


@contextmanager
def running(**systems: Any) -> Iterator[dict[str, Any]]:
    with ExitStack() as stack:
        for server in systems.values():
            stack.enter_context(server).await_all()
        yield systems


def idle_milliseconds(server: Any, seconds: float) -> float:
    """Returns the processor time that all nodes together use in a second without requests."""
    began, before = time.monotonic(), server.processor_seconds()
    time.sleep(seconds)
    return float(server.processor_seconds() - before) / (time.monotonic() - began) * 1e3


def proposal_rate(raftnode: str, tasks: int, seconds: float) -> float:
    """Runs the benchmark of `Replica.propose` that was built together with an executable."""
    program = Path(raftnode).with_name("raftbench-codable")
    if not program.exists():
        raise packages.Missing(f"{program} is not there: `make bench` builds it")
    # It needs three ports in a row.
    while (ports := [servers.free_port() for _ in range(3)])[2] != ports[0] + 2:
        pass
    with tempfile.TemporaryDirectory(dir=packages.BUILT) as folder:
        words = [str(word) for word in (program, "propose", folder, ports[0], math.ceil(seconds), tasks)]
        ended = subprocess.run(words, capture_output=True, text=True, timeout=60 + seconds)
    if ended.returncode or not ended.stdout.startswith(f"propose-{tasks} "):
        raise servers.Failed(f"{program} has measured no proposals: {(ended.stdout + ended.stderr).strip()[:200]}")
    return float(ended.stdout.split()[1])


@dataclass
class Groups:
    """The executables to measure, and how long to do so."""

    raftnode: str
    old: str
    loads: Any
    repeats: int
    seconds: float

    def fill(self, systems: dict[str, Any], command: str = "SET key:{n} {value}") -> None:
        """Writes every key that a row picks from. Otherwise, a faster server would have more of them."""
        load = {**rows.PIPELINED, "write-command": command, "value-bytes": turns.VALUE_BYTES}
        load |= {"distribution": "sequential", "keys": turns.KEYS, "requests": turns.KEYS}
        for server in systems.values():
            if errors := self.loads.run(server, load, "leader")["errors"]:
                raise servers.Failed(f"{server.name} answers '{command}' with errors: {errors}")
            server.await_idle()

    def rate(self, systems: dict[str, Any], workload: Workload) -> Figures:
        rates = {name: Client(server, workload, self.seconds).rate for name, server in systems.items()}
        return in_turns(self.repeats, rates)

    def user_time(self, systems: dict[str, Any], workload: Workload, length: float = 1) -> Figures:
        clients = {name: Client(server, workload, length * self.seconds) for name, server in systems.items()}
        return in_turns(self.repeats, {name: client.user_microseconds for name, client in clients.items()})

    def memory_node_and_redis(self) -> dict[str, Any]:
        return {"raftnode": servers.Raftnode(self.raftnode, "memory", count=1), "redis": servers.Redis(False)}

    def release(self) -> Rows:
        new, old = (servers.Raftnode(binary, "database") for binary in (self.raftnode, self.old))
        with running(raftnode=new, old=old) as systems:
            self.fill(systems)
            for row, workload in ("set-1", turns.SET_ALONE), ("set", turns.SET), ("set-deep", turns.SET_DEEP):
                yield f"release-{row}", self.rate(systems, workload)
            rates = {name: partial(self.put_rate, server) for name, server in systems.items()}
            yield "release-put", in_turns(self.repeats, rates)

    def put_rate(self, server: Any) -> float:
        load = {"protocol": "json", "clients": 50, "keys": turns.KEYS, "value-bytes": turns.VALUE_BYTES}
        result = self.loads.run(server, load, "leader")
        if result["errors"]:
            raise servers.Failed(f"{server.name} answers 'put' with errors: {result['errors']}")
        server.await_idle()
        return float(result["succeeded"] / result["seconds"])

    def proposals(self) -> Rows:
        sides = {"raftnode": self.raftnode, "old": self.old}
        for tasks in 1, 50:
            rates = {name: partial(proposal_rate, binary, tasks, self.seconds) for name, binary in sides.items()}
            yield f"propose-{tasks}", in_turns(self.repeats, rates)

    def rights(self) -> Rows:
        new, old = (servers.Raftnode(binary, "memory", count=1) for binary in (self.raftnode, self.old))
        with running(new=new, old=old) as systems:
            self.fill(systems)
            for row, workload in ("set", turns.SET), ("set-deep", turns.SET_DEEP), ("get-deep", turns.GET_DEEP):
                # The side in the middle is compared with both of its neighbors.
                rates = {
                    "raftnode": Client(new, workload, self.seconds).rate,
                    "all-rights": Client(new, workload, self.seconds, has_all_rights=True).rate,
                    "old": Client(old, workload, self.seconds, has_all_rights=True).rate,
                }
                yield f"rights-{row}", in_turns(self.repeats, rates)

    def commands(self) -> Rows:
        with running(**self.memory_node_and_redis()) as systems:
            self.fill(systems)
            # The kernel tells user time from its own by sampling. With one client, few samples hit Redis's code.
            yield "user-set-1", self.user_time(systems, turns.SET_ALONE, length=2)
            self.fill(systems, "INCR counter:{n}")
            yield "user-incr", self.user_time(systems, Workload("-t incr", depth=32))
            self.fill(systems, "ZADD ranking {n} member:{n}")
            yield "user-zadd", self.user_time(systems, Workload("ZADD ranking __rand_int__ member:__rand_int__", 32))
            yield "user-zrange", self.user_time(systems, Workload("ZRANGE ranking 0 99"))
            self.fill(systems, "LPUSH queue:{n} job")
            yield "user-lpush", self.user_time(systems, Workload("LPUSH queue:__rand_int__ job", depth=32))

    def synced(self) -> Rows:
        return self.beside_synced_redis({"synced-set-1": turns.SET_ALONE, "synced-set": turns.SET})

    def idle(self) -> Rows:
        new, old = (servers.Raftnode(binary, "database") for binary in (self.raftnode, self.old))
        with running(raftnode=new, old=old) as systems:
            for server in systems.values():
                server.await_rest()
            times = {name: partial(idle_milliseconds, server, self.seconds) for name, server in systems.items()}
            yield "idle", in_turns(self.repeats, times)

    def hashes(self) -> Rows:
        with running(**self.memory_node_and_redis()) as systems:
            self.fill(systems, f"HSET session:{{n}} {FIELDS}")
            yield "user-hset", self.user_time(systems, Workload(f"HSET session:__rand_int__ {FIELDS}", depth=32))
            yield "user-hgetall", self.user_time(systems, Workload("HGETALL session:__rand_int__", depth=32))

    def rates(self) -> Rows:
        return self.beside_synced_redis({"synced-set-deep": turns.SET_DEEP, "synced-get": turns.GET})

    def beside_synced_redis(self, workloads: dict[str, Workload]) -> Rows:
        with running(raftnode=servers.Raftnode(self.raftnode, "database"), redis=servers.Redis(True)) as systems:
            self.fill(systems)
            for row, workload in workloads.items():
                yield row, self.rate(systems, workload)
