"""Real clients work through a switch to a standby and back, with the Sentinel and Cluster settings of the manual."""

import itertools
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from threading import Event, Thread
from typing import Any

import redis
from harness.celery_jobs import stored_jobs
from harness.cluster import Node, eventually
from harness.sites import TwoSites
from redis.backoff import NoBackoff
from redis.cluster import ClusterNode
from redis.retry import Retry

PROGRAMS = Path(__file__).resolve().parents[2] / "Tests/EndToEndTests/Programs"
# With its default number of jobs at once, each library takes over a minute for these.
JOB_COUNTS = {"celery": 200 * (os.cpu_count() or 1), "sidekiq": 2_000}


class Writer(Thread):
    """Adds numbers to a set, one after the other, and remembers which of them were acknowledged, and when."""

    def __init__(self, key: str, client: Any) -> None:
        super().__init__(daemon=True)
        self.key, self.client = key, client
        self.acknowledged: dict[int, float] = {}
        self.errors = 0
        self.ending = Event()

    def run(self) -> None:
        for number in itertools.count():
            try:
                self.client.sadd(self.key, number)
                self.acknowledged[number] = time.monotonic()
            except (redis.RedisError, redis.exceptions.RedisClusterException):
                self.errors += 1
            if self.ending.wait(0.005):
                return

    def end(self) -> None:
        self.ending.set()
        self.join()

    def longest_pause(self, since: float) -> float:
        times = list(self.acknowledged.values())
        return max(later - earlier for earlier, later in itertools.pairwise(times) if later > since)

    def lost(self) -> set[int]:
        return set(self.acknowledged) - set(map(int, self.client.smembers(self.key)))


def writers(sites: TwoSites) -> list[Writer]:
    options = {"socket_timeout": 5, "retry": Retry(NoBackoff(), 0)}
    sentinel: Any = redis.Sentinel
    cluster: Any = redis.RedisCluster
    node: Any = ClusterNode
    return [
        Writer("Sentinel", sentinel(sites.sentinels, sentinel_kwargs=options, socket_timeout=5).master_for("mymaster")),
        Writer("Cluster", cluster(startup_nodes=[node(*each) for each in sites.sentinels], socket_timeout=5)),
    ]


class JobQueue:
    """A library's worker with a backlog, in its own database. Nothing restarts it."""

    def __init__(self, name: str, database: int, sites: TwoSites, nodes: Sequence[Node] = ()) -> None:
        """With `nodes`, it knows only those."""
        self.name, self.database, self.sites, self.nodes = name, database, sites, nodes
        self.folder = sites.cluster.folder / name
        self.folder.mkdir()
        for file in ("slow", "done"):
            (self.folder / file).touch()
        self.release_jobs()
        environment = {
            **os.environ,
            "REDIS_URL": f"redis://mymaster/{database}",
            "SENTINEL_PORTS": " ".join(str(node.port) for node in nodes or sites.nodes),
            "JOB_SECONDS": "0.5",
        }
        ruby, python = PROGRAMS / "queue.rb", [sys.executable, str(PROGRAMS / "queues.py"), name]
        producer = ["ruby", str(ruby)] if name == "sidekiq" else python
        worker = ["sidekiq", "-r", str(ruby)] if name == "sidekiq" else [*python, "work"]
        subprocess.run([*producer, str(JOB_COUNTS[name])], env=environment, check=True)
        with (self.folder / "log").open("ab") as log:
            self.process = subprocess.Popen(
                worker, cwd=self.folder, env=environment, stdout=log, stderr=log, start_new_session=True
            )

    def end(self) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    @property
    def runs(self) -> list[str]:
        return (self.folder / "done").read_text().split()

    def release_jobs(self) -> None:
        """Rations the second half of the backlog, so that it outlasts a trial however long the steps take."""
        count = JOB_COUNTS[self.name]
        (self.folder / "limit").write_text(str(max(count // 2, len(self.runs) + count // 25)))
        (self.folder / "limit").replace(self.folder / "slow")

    def progress(self) -> int:
        """The number of runs. After a failover, those of some jobs are repeated."""
        self.expect_running()
        self.release_jobs()
        return len(self.runs)

    def expect_running(self) -> None:
        assert self.process.poll() is None, f"{self.name} has exited: {(self.folder / 'log').read_text()[-2_000:]}"

    def finish(self, lost_count: int = 0) -> None:
        """Waits until each job has run, or is stored for another delivery, as Celery does with prefetched ones."""
        (self.folder / "slow").unlink()
        count = JOB_COUNTS[self.name] - lost_count
        with (self.nodes[0] if self.nodes else self.sites.leader).redis() as client:
            client.insist("SELECT", self.database)

            def kept() -> int:
                self.expect_running()
                return len(stored_jobs(client) | set(self.runs))

            # A backlog may take any time, but no single job does.
            while (former := kept()) < count:
                eventually(f"{self.name} has over {former} of its {count} jobs", lambda: kept() > former)
        self.expect_running()


def data_commands(sites: TwoSites, site: str) -> int:
    """The number of writes and pops that the nodes of a site have received."""
    count = 0
    for node in sites.sites[site]:
        with node.redis() as client:
            statistics = client.insist("INFO", "commandstats").text.decode()
        count += sum(map(int, re.findall(r"cmdstat_(?:sadd|brpop):calls=(\d+)", statistics)))
    return count


def await_progress(counts: Sequence[Callable[[], int]], step: int) -> None:
    goals = [count() + step for count in counts]
    eventually("all clients work", lambda: all(count() >= goal for count, goal in zip(counts, goals, strict=True)))


def switch_and_return(sites: TwoSites, libraries: Sequence[str], rounds: int = 1) -> dict[str, list[float]]:
    """Returns each writer's longest pause at each switch. Fails if anything is lost, or a client stays behind."""
    with ExitStack() as stack:
        queues = [JobQueue(name, database, sites) for database, name in enumerate(libraries, 1)]
        clients = writers(sites)
        for queue in queues:
            stack.callback(queue.end)
        for client in clients:
            client.start()
            stack.callback(client.end)
        counts: list[Callable[[], int]] = [client.acknowledged.__len__ for client in clients]
        counts += [queue.progress for queue in queues]
        pauses: dict[str, list[float]] = {client.key: [] for client in clients}
        await_progress(counts, 5)
        for old, new in [("main", "west"), ("west", "main")] * rounds:
            sites.await_standby()
            began = time.monotonic()
            sites.switch(new)
            await_progress(counts, 12)
            left = data_commands(sites, old)
            await_progress(counts, 12)
            assert data_commands(sites, old) == left, f"a client has stayed at the site {old}"
            for client in clients:
                pauses[client.key].append(client.longest_pause(since=began))
        for client in clients:
            client.end()
            assert not client.lost(), f"the {client.key} client has lost writes"
        for queue in queues:
            queue.finish()
        return pauses
