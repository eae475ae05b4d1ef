"""The rows that compare raftnode with Redis. Each method yields the IDs of its rows with their figures."""

import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any

import packages
import rows
import servers
import turns
from turns import Client, Figures, Workload, in_turns

Rows = Iterator[tuple[str, Figures]]

COUNTER_TASKS = 512

SCRIPTS = {
    "lua-arithmetic": """
        local function mix(x, i) return (x * 31 + i) % 1009 end
        local t, sum = {}, 0
        for i = 1, 64 do t[i] = i end
        for i = 1, 5000 do
          local k = i % 64 + 1
          if t[k] < 500 then sum = sum + t[k] * 2 else sum = sum - 1 end
          t[k] = mix(t[k], i)
        end
        return sum
    """,
    "lua-call": """
        local value
        for i = 1, 500 do
          redis.call('SET', KEYS[1], i)
          value = redis.call('GET', KEYS[1])
        end
        return value
    """,
}


def reply(server: Any, *words: str) -> str:
    client = [packages.find("redis-cli"), "-h", "127.0.0.1", "-p", str(server.ports[server.await_leader()])]
    return subprocess.run([*client, *words], capture_output=True, text=True, timeout=30, check=True).stdout.strip()


@dataclass
class BesideRedis:
    """The programs to measure, and how long to do so."""

    raftnode: str
    embedder: str
    counting_library: str
    loads: Any
    repeats: int
    seconds: float
    is_quick: bool

    @property
    def few_repeats(self) -> int:
        """The repeats of the rows that count something, and so hardly vary."""
        return min(self.repeats, 3)

    def one_node(self, counter: str | None = None) -> Any:
        return servers.Raftnode(self.raftnode, "memory", count=1, counter=counter)

    @contextmanager
    def filled(self, **systems: Any) -> Iterator[dict[str, Any]]:
        """Starts servers, and writes every key, so that each GET finds a value and each SET replaces one."""
        with ExitStack() as stack:
            for server in systems.values():
                stack.enter_context(server).await_all()
                rows.fill(self.loads, server, turns.KEYS, value_bytes=turns.VALUE_BYTES)
            yield systems

    def user_time(self) -> Rows:
        # The kernel divides a process's time into user and system time by sampling it a few hundred times a second.
        # Without pipelines, few of those samples hit Redis's own code, so these rows need longer runs.
        workloads = [
            ("user-set", turns.SET, 1.5),
            ("user-set-deep", turns.SET_DEEP, 0.75),
            ("user-get", turns.GET, 1.5),
        ]
        with self.filled(raftnode=self.one_node(), redis=servers.Redis(False)) as systems:
            for row, workload, factor in workloads:
                clients = {name: Client(server, workload, factor * self.seconds) for name, server in systems.items()}
                times = {name: partial(client.microseconds, with_kernel=False) for name, client in clients.items()}
                yield row, in_turns(self.repeats, times)

    def allocations(self) -> Rows:
        """Counts in a process of its own, because counting takes time."""
        few, many = (2_000, 22_000) if self.is_quick else (5_000, 85_000)

        def made(server: Any, workload: Workload, requests: int) -> int:
            before = server.allocations(0)
            turns.send(server, workload, requests)
            server.await_idle()
            return int(server.allocations(0) - before)

        def per_request(server: Any, workload: Workload) -> float:
            # Both runs open and close the same connections, so the difference has only the requests.
            return max(0, made(server, workload, many) - made(server, workload, few)) / (many - few)

        with self.filled(raftnode=self.one_node(self.counting_library)) as systems:
            server = systems["raftnode"]
            for row, workload in [("allocations-set", turns.SET), ("allocations-get", turns.GET)]:
                # Buffers grow when they are first used.
                turns.send(server, workload, many // 2)
                yield row, in_turns(self.few_repeats, {"raftnode": partial(per_request, server, workload)})

    def memory(self) -> Rows:
        keys = 100_000 if self.is_quick else 1_000_000
        # {n} has twelve digits, so a key has 13 bytes.
        load = {**rows.PIPELINED, "write-command": "SET k{n} {value}", "value-bytes": 200}
        load |= {"distribution": "sequential", "keys": keys, "requests": keys}

        def per_key(server: Any) -> float:
            with server:
                memory, size = server.resident_bytes(), int(reply(server, "DBSIZE"))
                self.loads.run(server, load)
                server.await_idle()
                if (added := int(reply(server, "DBSIZE")) - size) != keys:
                    raise servers.Failed(f"{server.name} has {added:,} of {keys:,} keys")
                return float(server.resident_bytes() - memory) / keys

        measures = {"raftnode": lambda: per_key(self.one_node()), "redis": lambda: per_key(servers.Redis(False))}
        yield "memory-per-key", in_turns(self.few_repeats, measures)

    def synced(self) -> Rows:
        workloads = [
            ("synced-set-1", turns.SET_ALONE),
            ("synced-set", turns.SET),
            ("synced-set-deep", turns.SET_DEEP),
            ("synced-get", turns.GET),
        ]
        with self.filled(raftnode=servers.Raftnode(self.raftnode, "database"), redis=servers.Redis(True)) as systems:
            for row, workload in workloads:
                rates = {name: Client(server, workload, self.seconds).rate for name, server in systems.items()}
                yield row, in_turns(self.repeats, rates)

    def counter(self) -> Rows:
        with self.filled(raftnode=servers.Raftnode(self.raftnode, "database")) as systems:
            with servers.Embedder(self.embedder) as embedder:
                embedder.rate(COUNTER_TASKS, self.seconds / 5)
                pipelined = Client(systems["raftnode"], turns.SET_DEEP, self.seconds)
                rates = {"counter": lambda: embedder.rate(COUNTER_TASKS, self.seconds), "set": pipelined.rate}
                yield "counter", in_turns(self.repeats, rates)

    def lua(self) -> Rows:
        with self.one_node() as raftnode, servers.Redis(False) as redis:
            systems = {"raftnode": raftnode, "redis": redis}
            for row, script in SCRIPTS.items():
                digests = [reply(server, "SCRIPT", "LOAD", script) for server in systems.values()]
                command = ("EVALSHA", digests[0], "1", "key")
                replies = {reply(server, *command) for server in systems.values()}
                if len(replies) > 1:
                    raise servers.Failed(f"the replies to {row} differ: {sorted(replies)}")
                workload = Workload(("-c", "1", *command), pilot=50)
                clients = {name: Client(server, workload, self.seconds / 3) for name, server in systems.items()}
                times = {name: partial(client.microseconds, with_kernel=True) for name, client in clients.items()}
                yield row, in_turns(self.repeats, times)
