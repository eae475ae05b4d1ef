"""Job queues with default settings work off a backlog, or are idle, while their server restarts or is away.

A real Redis is the control: if a worker survives there, it must survive on a cluster, and must not lose a single
job. All workers use the address of one node, which leads when the trial starts. As a supervisor would, the trial
starts a worker again that has exited.
"""

import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from harness.celery_jobs import stored_jobs
from harness.clients import RedisClient
from harness.cluster import Cluster, eventually
from harness.redis_server import RedisServer

PROGRAMS = Path(__file__).resolve().parents[2] / "Tests/EndToEndTests/Programs"
# The time of a job. With its default number of jobs at once, each library then takes four minutes for the backlog.
JOB_SECONDS = {"redis_py": 0.4, "celery": 0.4 * (os.cpu_count() or 1), "sidekiq": 4, "rq": 0.4, "bullmq": 0.4}
JOB_COUNT = 600
RESTART_COUNT = 10
# BullMQ takes up to a minute to repeat a job whose worker has lost its lock.
PATIENCE_SECONDS = 75

Wait = Callable[[float], None]


@dataclass(frozen=True)
class Result:
    exits: int
    # The jobs that neither have run, nor are stored for another delivery.
    lost: int
    # The last line of the worker's output before its last exit.
    last_words: str = field(default="", compare=False)

    def __str__(self) -> str:
        return f"{self.exits} exits and {self.lost} lost jobs"


class Worker:
    """A library's worker, with its own database."""

    def __init__(self, name: str, port: int, database: int, folder: Path) -> None:
        self.name, self.port, self.database, self.folder = name, port, database, folder / name
        self.folder.mkdir()
        (self.folder / "slow").touch()
        (self.folder / "done").touch()
        self.exits, self.last_words = 0, ""
        url = f"redis://127.0.0.1:{port}/{database}"
        self.environment = {**os.environ, "REDIS_URL": url, "JOB_SECONDS": str(JOB_SECONDS[name])}
        python: list[str | Path] = [sys.executable, PROGRAMS / "queues.py", name]
        ruby: list[str | Path] = ["ruby", PROGRAMS / "queue.rb"]
        self.command = ["sidekiq", "-r", ruby[1]] if name == "sidekiq" else [*python, "work"]
        self.producer = ruby if name == "sidekiq" else python
        self.process = self.start()

    def queue(self, count: int) -> None:
        subprocess.run([*self.producer, str(count)], env=self.environment, check=True)

    def start(self) -> subprocess.Popen[bytes]:
        with (self.folder / "log").open("ab") as log:
            return subprocess.Popen(
                self.command, cwd=self.folder, env=self.environment, stdout=log, stderr=log, start_new_session=True
            )

    def end(self) -> None:
        """Also ends the processes that the worker has started."""
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def supervise(self) -> None:
        if self.process.poll() is not None:
            self.end()
            self.exits += 1
            self.last_words = (self.folder / "log").read_text(errors="replace").strip().rpartition("\n")[2]
            self.process = self.start()

    @property
    def done(self) -> int:
        return len(set((self.folder / "done").read_text().split()))

    def result(self) -> Result:
        with RedisClient(self.port) as client:
            client.insist("SELECT", self.database)
            kept = stored_jobs(client) | set((self.folder / "done").read_text().split())
        return Result(self.exits, JOB_COUNT - len(kept), self.last_words)


def trial(port: int, disturb: Callable[[Wait], None], is_idle: bool) -> dict[str, Result]:
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="outages-")))
        workers: list[Worker] = []
        for database, name in enumerate(JOB_SECONDS):
            workers.append(Worker(name, port, database, folder))
            stack.callback(workers[-1].end)
            workers[-1].queue(1 if is_idle else JOB_COUNT)

        def wait(seconds: float) -> None:
            """Only the server's return starts a worker again, so one outage counts as one exit."""
            time.sleep(seconds)
            for worker in workers:
                worker.supervise()

        eventually("all workers run jobs", lambda: all(worker.done for worker in workers))
        disturb(wait)
        assert all(worker.done < JOB_COUNT for worker in workers), "a backlog has ended before the trial"
        for worker in workers:
            (worker.folder / "slow").unlink()
            if is_idle:
                worker.queue(JOB_COUNT)
        done, progress = 0, time.monotonic()
        while done < JOB_COUNT * len(workers) and time.monotonic() < progress + PATIENCE_SECONDS:
            wait(1)
            if done < (done := sum(worker.done for worker in workers)):
                progress = time.monotonic()
        return {worker.name: worker.result() for worker in workers}


def on_redis(count: int, seconds: float, is_idle: bool = False) -> dict[str, Result]:
    with RedisServer("redis-server", "--appendonly", "yes") as server:

        def disturb(wait: Wait) -> None:
            for _ in range(count):
                server.process.terminate()
                server.process.wait()
                time.sleep(seconds)
                server.process = subprocess.Popen(server.process.args)
                server.await_ready()
                wait(4)

        return trial(server.port, disturb, is_idle)


def rolling_restarts(raftnode: str, store: str) -> dict[str, Result]:
    with Cluster(raftnode, store=store) as cluster:

        def disturb(wait: Wait) -> None:
            for node in cluster.nodes * RESTART_COUNT:
                node.stop()
                node.start()
                node.await_ready()
                eventually("all nodes vote, and keep up", cluster.is_settled)
                wait(1)

        return trial(cluster.await_leader().port, disturb, is_idle=False)


def lost_majority(raftnode: str, store: str, seconds: float, is_idle: bool = False) -> dict[str, Result]:
    """The other nodes freeze, because in-memory nodes that restart together would lose the data."""
    with Cluster(raftnode, store=store) as cluster:
        leader = cluster.await_leader()
        # A busy worker may have a write in doubt.
        with leader.json() as operator:
            operator.insist({"type": "config", "name": "outage-replies", "value": "tryagain" if is_idle else "loading"})
        others = [node.process for node in cluster.nodes if node.process and node is not leader]

        def disturb(wait: Wait) -> None:
            for process in others:
                process.send_signal(signal.SIGSTOP)
            time.sleep(seconds)
            for process in others:
                process.send_signal(signal.SIGCONT)
            leader.await_ready()
            wait(4)

        return trial(leader.port, disturb, is_idle)


# Each trial on a cluster, and on Redis.
TRIALS: dict[str, tuple[Callable[[str, str], dict[str, Result]], Callable[[], dict[str, Result]]]] = {
    "rolling_restarts": (rolling_restarts, partial(on_redis, RESTART_COUNT, 1)),
    "lost_majority": (partial(lost_majority, seconds=30), partial(on_redis, 1, 30)),
    "idle_outage": (partial(lost_majority, seconds=15, is_idle=True), partial(on_redis, 1, 15, is_idle=True)),
}


def run(name: str, raftnode: str, store: str) -> str:
    """Returns the table, or raises an error with it if a library fares worse than on Redis."""
    on_cluster, on_control = TRIALS[name]
    control, found = on_control(), on_cluster(raftnode, store)
    table = "".join(f"\n  {each:8} {found[each]}; on Redis {control[each]}" for each in found)
    worse = {each: result for each, result in found.items() if not control[each].exits and result != Result(0, 0)}
    causes = "".join(f"\n  {each}: {result.last_words}" for each, result in worse.items() if result.exits)
    assert not worse, table + causes
    return table
