"""Two teams run Celery, RQ, BullMQ and django-redis on one cluster, with the same names and only the role `owner`.

Each result names the team whose worker has made it. Before and after a failover, one team shuts its workers down and
clears all that it has. The other must keep its workers and its results. JOBS is the number of jobs in each batch.
"""

import json
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

from harness.cluster import Cluster, NeverHappened, eventually

PROGRAM = Path(__file__).resolve().parents[2] / "Tests/EndToEndTests/Programs/team.py"
JOB_COUNT = int(os.environ.get("JOBS", "50"))
WORKERS = ["celery", "rq", "bullmq"]
PASSWORD = "sesame"


def end(process: subprocess.Popen[str]) -> None:
    """Kills a program with the processes that it has forked."""
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)


class Team:
    def __init__(self, name: str, cluster: Cluster, stack: ExitStack) -> None:
        self.name, self.stack = name, stack
        ports = ",".join(str(node.port) for node in cluster.nodes)
        self.environment = {**os.environ, "TEAM": name, "PASSWORD": PASSWORD, "PORTS": ports}
        self.log = cluster.folder / f"{name}.log"
        self.client = self.start("client")
        self.workers = {kind: self.start(kind) for kind in WORKERS}
        self.jobs: list[str] = []

    def start(self, kind: str) -> subprocess.Popen[str]:
        with self.log.open("a") as log:
            process = subprocess.Popen(
                [sys.executable, PROGRAM, kind],
                env=self.environment,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE if kind == "client" else log,
                stderr=log,
                text=True,
                start_new_session=True,
            )
        self.stack.enter_context(process)
        self.stack.callback(end, process)
        return process

    def call(self, *words: str) -> Any:
        assert self.client.stdin and self.client.stdout
        print(*words, file=self.client.stdin, flush=True)
        if not (line := self.client.stdout.readline()):
            raise NeverHappened(f"the client of {self.name} has ended in {words[0]}")
        return json.loads(line)

    def await_workers(self) -> None:
        """Waits until the team sees one worker of each kind. With those of the other team, it would see two."""
        counts: dict[str, int] = {}

        def are_there() -> bool:
            ended = [kind for kind, process in self.workers.items() if process.poll() is not None]
            assert not ended, f"{self.name} has lost its workers for {ended}"
            counts.update(self.call("workers"))
            return all(counts.values())

        eventually(f"the workers of {self.name} answer", are_there, 120)
        assert set(counts.values()) == {1}, f"{self.name} sees {counts}"

    def check_results(self) -> None:
        for library, found in self.call("results", *self.jobs).items():
            assert found == [self.name] * len(self.jobs), f"{library} gives {self.name} {found}"

    def work(self, batch: str) -> None:
        self.await_workers()
        names = [f"{batch}-{number}" for number in range(JOB_COUNT)]
        self.call("submit", *names)
        self.jobs += names
        eventually(f"the jobs of {self.name} are done", lambda: all(map(all, self.call("results", *names).values())))
        self.check_results()

    def wind_up(self) -> None:
        """Shuts Celery and RQ down through their control channels, and removes all data. BullMQ has no such channel."""
        self.call("shut_down")
        for kind in ("celery", "rq"):
            self.workers[kind].wait(60)
        end(self.workers["bullmq"])
        self.call("clear")
        left = self.call("results", *self.jobs)
        assert not any(map(any, left.values())), f"{self.name} still has {left}"
        self.jobs = []


def add_users(cluster: Cluster, names: list[str]) -> None:
    node = cluster.await_leader()
    environment = {"RAFTNODE_ADDRS": node.address}
    owners = [["add", name, "--role", "owner", "--namespace", name] for name in names]
    for words in (["add", "root", "--role", "admin"], *owners, ["remove", "default"]):
        command = [str(node.executable), "user", *words]
        subprocess.run(command, env=environment, input=PASSWORD.encode(), stdout=subprocess.DEVNULL, check=True)
        environment |= {"RAFTNODE_USER": "root", "RAFTNODE_PASSWORD": PASSWORD}


def play(leaving: Team, staying: Team, moment: str) -> None:
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda team: team.work(moment), (leaving, staying)))
        for each in pool.submit(leaving.wind_up), pool.submit(staying.work, f"{moment}-meanwhile"):
            each.result()
    staying.work(f"{moment}-later")


def run(raftnode: str, store: str) -> str:
    """Returns a note, or raises an error if a team notices the other."""
    with Cluster(raftnode, store=store) as cluster, ExitStack() as stack:
        leader = cluster.await_leader()
        add_users(cluster, ["shop", "blog"])
        shop, blog = Team("shop", cluster, stack), Team("blog", cluster, stack)
        try:
            play(blog, shop, "before")
            blog.workers = {kind: blog.start(kind) for kind in WORKERS}
            blog.work("again")
            # The workers wait at the leader. A queue loses a job that is under way, as with Redis, so none is.
            leader.kill()
            play(shop, blog, "after")
        except Exception:
            for team in shop, blog:
                print(f"--- the programs of {team.name}", team.log.read_text()[-4000:], sep="\n", file=sys.stderr)
            raise
        return f"({9 * JOB_COUNT} jobs for each library)"
