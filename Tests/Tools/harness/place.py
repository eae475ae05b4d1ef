"""A folder for the backups of a cluster, and the commands of its operator."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from .clients import JSON
from .cluster import Cluster, Node, eventually
from .load import Violation

# Revisions count a thousand for each millisecond since this one.
FIRST_MILLISECOND = 1_735_689_600_000


class Place:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.folder = cluster.folder / "place"
        self.folder.mkdir()
        self.address = self.folder.as_uri()
        self.environment = {"TMPDIR": str(cluster.folder), "AWS_EC2_METADATA_DISABLED": "true"}

    def run(self, *words: object, status: int | tuple[int, ...] = 0) -> subprocess.CompletedProcess[str]:
        """Runs a command, which must end with `status`, or with one of several."""
        addresses = ",".join(node.address for node in self.cluster.nodes if node.is_running)
        done = subprocess.run(
            [self.cluster.nodes[0].executable, *map(str, words)],
            env={"RAFTNODE_ADDRS": addresses, **self.environment},
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode not in (status if isinstance(status, tuple) else (status,)):
            raise Violation(f"{words} has ended with {done.returncode}: {done.stdout[-2000:]}{done.stderr}")
        return done

    def state(self) -> JSON:
        def answer() -> JSON | None:
            with self.cluster.await_leader().json() as client:
                return client.ask({"type": "backup"}).get("data")

        return eventually("the leader reports on backups", answer)

    def schedule(self, *options: str) -> None:
        """Sets the schedule, and waits for its first backup."""
        former = self.state()["last"]
        self.run("backup", "schedule", self.address, *options)
        eventually("a backup is complete", lambda: self.state()["last"] != former)

    def start_archive(self, lag: str = "1s") -> None:
        """Sets a schedule with a log archive, and waits until that can be read."""
        self.schedule("--log-lag", lag)
        eventually("the log archive has begun", lambda: self.state()["log"]["from"])

    def await_stored(self) -> None:
        """Makes one more change, and waits until the log is stored through it."""
        index = self.cluster.await_leader().status()["commit"]
        self.run("put", "--namespace", "harness", "end", index)
        with self.cluster.await_leader().json() as client:
            found = client.insist({"type": "get", "namespace": "harness", "key": "end", "version": True})
        moment = FIRST_MILLISECOND + found["data"]["version"] // 1_000

        def is_stored() -> bool:
            log = self.state()["log"]
            return bool(log["index"] > index and (log["through"] or 0) >= moment)

        eventually("the log is stored", is_stored)

    @contextmanager
    def restored(self, *moment: object) -> Iterator[Node]:
        """Runs the only node of a new cluster with the state at a moment."""
        with Cluster(self.cluster.nodes[0].executable, 1, starts=False) as cluster:
            node = cluster.nodes[0]
            self.run("snapshot", "restore", self.address, *moment, "--volume", node.volume, "--ip", node.address)
            cluster.start()
            yield node

    def pieces(self) -> list[Path]:
        return sorted(self.folder.glob("*/*-*.log"))
