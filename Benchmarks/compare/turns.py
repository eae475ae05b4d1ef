"""Measures servers in turns, with redis-benchmark as a client that favors none of them."""

import subprocess
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

import packages
import servers
import stats

KEYS = 100_000
VALUE_BYTES = 100

# The median, minimum and maximum of the repeats.
Figure = dict[str, float]
# The figures of one row, by the name of the system.
Figures = dict[str, Figure]


@dataclass(frozen=True)
class Workload:
    """What redis-benchmark sends, and the number of requests that shows roughly how fast a server is."""

    words: tuple[str, ...]
    pilot: int


def of_keys(command: str, clients: int, depth: int = 1) -> Workload:
    words = f"-t {command} -c {clients} -P {depth} -r {KEYS} -d {VALUE_BYTES}"
    return Workload(tuple(words.split()), pilot=200 * clients * min(depth, 5))


SET_ALONE = of_keys("set", 1)
SET = of_keys("set", 50)
SET_DEEP = of_keys("set", 50, 32)
GET = of_keys("get", 50)


def send(server: Any, workload: Workload, requests: int) -> float:
    """Sends requests to the leader, and returns their rate. An error reply fails the measurement."""
    port = server.ports[server.await_leader()]
    client = [packages.find("redis-benchmark"), "-h", "127.0.0.1", "-p", str(port), "--csv", "-n", str(requests)]
    ended = subprocess.run([*client, *workload.words], capture_output=True, text=True, timeout=60)
    if ended.returncode:
        raise servers.Failed(f"redis-benchmark on {server.name}: {ended.stderr.strip()[-200:]}")
    return float(ended.stdout.splitlines()[-1].split(",")[1].strip('"'))


class Client:
    """Runs a workload for about a given time. redis-benchmark only takes a number of requests, so each run derives
    that number from the rate of the previous one."""

    def __init__(self, server: Any, workload: Workload, seconds: float) -> None:
        self.server, self.workload, self.seconds = server, workload, seconds
        self.last_rate = send(server, workload, workload.pilot)
        server.await_idle()

    def run(self) -> int:
        """Returns the number of requests, once the server has finished the work that they left behind."""
        requests = max(self.workload.pilot, round(self.last_rate * self.seconds))
        self.last_rate = send(self.server, self.workload, requests)
        self.server.await_idle()
        return requests

    def rate(self) -> float:
        self.run()
        return self.last_rate

    def microseconds(self, with_kernel: bool) -> float:
        """Returns the server's processor time per request."""
        before = self.server.processor_seconds(with_kernel)
        requests = self.run()
        return float(self.server.processor_seconds(with_kernel) - before) / requests * 1e6


def in_turns(repeats: int, measures: Mapping[str, Callable[[], float]]) -> Figures:
    """Repeats the measurements, and reverses their order each time, because a machine's speed drifts."""
    values: dict[str, list[float]] = {name: [] for name in measures}
    order = list(measures)
    for _ in range(repeats):
        for name in order:
            values[name].append(measures[name]())
        order.reverse()
    return {name: stats.summary(found) for name, found in values.items()}
