"""What the parts have in common."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from harness.cluster import Cluster, Node
from harness.redis_server import RedisServer

from ..sizes.single import UNVERIFIED
from .catalog import WORKLOADS, Workload


@dataclass
class Plan:
    raftnode: Path
    baseline: Path | None
    store: str
    options: list[str]
    only: list[str]
    scale: float

    def workloads(self, usual: Sequence[str] = ()) -> list[Workload]:
        names = self.only or usual
        return [each.scaled(self.scale) for each in WORKLOADS if not names or each.name in names]

    def cluster(self, executable: Path, count: int, store: str = "database") -> Cluster:
        # A pipeline of slow commands must be answered late instead of failing.
        arguments = [*UNVERIFIED, "--request-timeout", "600", *self.options]
        return Cluster(executable, count, store=store, arguments=arguments)


def redis(store: str = "database") -> RedisServer:
    """Returns a Redis as durable as the store. It never rewrites its log, because a child's work isn't counted."""
    synced = "--appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0".split()
    return RedisServer("redis-server", *(synced if store == "database" else []))


def stop(node: Node) -> None:
    """Shuts a node down, which flushes its buffers."""
    if status := node.stop():
        raise RuntimeError(f"the node has ended with status {status}")


def print_row(*cells: str) -> None:
    print("|", " | ".join(cells), "|", flush=True)


def print_head(title: str, *columns: str) -> None:
    print(f"\n{title}\n")
    print_row(*columns)
    print("|---" * len(columns) + "|")
